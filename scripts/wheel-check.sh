#!/usr/bin/env bash
# Tests the newest wheel of bin/release outside the checkout, without Go or a compiler: its platform tag, its commands and the manual's first example
# in a fresh virtual environment of Python 3.14, training on glibc 2.28, and the Python package (deploy/wheel/tests, with the arguments as pytest's).
# It downloads DINOv2-S, 88 MB. EXTRA=cuda12 or cuda13 also installs that extra, about 4 GB, and checks that metrix finds its plugin.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
# shellcheck disable=SC2012
wheel=$(ls -t "$root"/bin/release/metrixml-*_x86_64.whl | head -n 1)
sysroot=$("$root/scripts/release-libraries.sh")/sysroot
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export HF_HOME=${HF_HOME:-${XDG_CACHE_HOME:-$HOME/.cache}/huggingface} PIP_DISABLE_PIP_VERSION_CHECK=1
unset PYTHONDONTWRITEBYTECODE # or each of the many interpreters compiles its imports again
fail() { echo "wheel-check: $*" >&2; exit 1; }
bare() { env -i HOME="$work" PATH=/nowhere "$@"; }

# old is the oldest supported Python, with a libstdc++ that runs on glibc 2.28. venv has only the wheel, and tests also what the tests need.
timeout 900 micromamba create -q -y -p "$work/old" --override-channels -c conda-forge --no-pyc python=3.14 pip libstdcxx
old/bin/python -m venv --without-pip venv
old/bin/pip --python venv install -q --no-compile "$wheel"
"${PYTHON:-python3}" -m venv --without-pip tests
old/bin/pip --python tests install -q --no-compile "$wheel${EXTRA:+[$EXTRA]}" -r "$root/deploy/wheel/tests/requirements.txt"
export XDG_CACHE_HOME=$work/cache

tests/bin/auditwheel show "$wheel" | tr -s '\n ' ' ' >audit.txt
needs=$(sed -nE 's/.*consistent with the following platform tag: "manylinux_2_([0-9]+)_.*/\1/p' audit.txt)
[[ $wheel = *manylinux_2_28_* && ${needs:-99} -le 28 ]] || fail "the wheel is not manylinux_2_28: $(cat audit.txt)"
for file in go/LICENSE onednn/LICENSE libgomp/GPL-3 libjpeg-turbo/LICENSE.md github.com/hashicorp/raft/raft.go github.com/prometheus/client_golang/prometheus/NOTICE; do
    ls venv/lib/*/site-packages/metrixml-*.dist-info/licenses/$file >/dev/null
done
cmp "$root/CHANGELOG.md" venv/lib/*/site-packages/metrixml/CHANGELOG.md || fail "the wheel lacks CHANGELOG.md"

version=$("$root/scripts/version.sh")
[[ $(bare venv/bin/metrix version) = "metrix $version ("* ]] || fail "metrix version does not print $version"
old/bin/pip --python venv install -q --no-index "metrixml==$version" || fail "the wheel is not version $version"
grep -qF "version: $version " <<<"$(tar -xzOf "$root/bin/release/metrix-chart-$version.tgz" metrix/Chart.yaml)" || fail "the chart is not version $version"

bare venv/bin/coordinator --help >/dev/null
bare venv/bin/worker --help >/dev/null
bare tests/bin/metrix doctor | tee doctor.txt || true # it may miss a GPU
grep -q 'on oneDNN 3\.' doctor.txt || fail "the wheel does not compute with oneDNN 3"
[ -z "${EXTRA:-}" ] || grep -q "$work/tests/.*jax_plugins" doctor.txt || fail "metrix does not find the plugin of $EXTRA"

# The same run on this machine's C library and on glibc 2.28. metrix starts its workers itself, so a copy is given the old loader.
train=(train demo --json --set engine.name=onednn --set train.epochs=2 --set compare=none --set data.decoder=turbo --set data.synth.test_classes=24)
bare venv/bin/metrix "${train[@]}" --out here >here.json
cp -r venv/lib/*/site-packages/metrixml/bin copy
cp -L old/lib/{libstdc++.so.6,libgcc_s.so.1} copy
tests/bin/patchelf --set-interpreter "$sysroot/lib64/ld-linux-x86-64.so.2" copy/metrix
bare LD_LIBRARY_PATH="$sysroot/lib64" LD_DEBUG=libs LD_DEBUG_OUTPUT="$work/loaded" copy/metrix "${train[@]}" --out there --workers 2 >there.json
! grep -h 'calling init: ' loaded.* | grep -vF -e "$work/copy/" -e "$sysroot/" || fail "these libraries are of neither the wheel nor glibc 2.28"
grep -q "calling init: $work/copy/libdnnl" loaded.* || fail "oneDNN was not loaded"
[ "$(grep -m1 parameter_hash here.json)" = "$(grep -m1 parameter_hash there.json || echo none)" ] || fail "glibc 2.28 gives other parameters"

venv/bin/metrix data synth photos --classes=6 --images=5 --side=128
cp "$(find photos -iname '*.jpg' -print -quit)" query.jpg
# The notebook's test trains DINOv2. Here, a tiny backbone takes its place.
tiny='"--set=model={arch: conv4, width: 8, head: residual, features: keep, search: auto}", "--set=data.size=16", "--set=data.resize=16", "--set=train.steps=6"'
echo "import functools, metrixml; metrixml.train = functools.partial(metrixml.train, args=[$tiny])" >example.py
{ sed -n '/^```python$/,/^```$/p' "$root/docs/README.md" | grep -v '^```'; echo 'assert hits[0]["similarity"] > 0.999'; } >>example.py
venv/bin/python example.py

PYTHONPYCACHEPREFIX=${PYTHONPYCACHEPREFIX:-$work/pyc} timeout 1800 tests/bin/python -m pytest -q -p no:cacheprovider --basetemp "$work/tmp" "$root/deploy/wheel/tests" "$@"
echo "wheel-check: passed"
