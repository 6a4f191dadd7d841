#!/usr/bin/env bash
# Installs the newest wheel of bin/release in a fresh virtual environment outside the checkout, and trains there with oneDNN, without
# Go or a compiler. EXTRA=cuda12 or cuda13 also installs that extra, about 4 GB, and checks that metrix finds its plugin.
set -euo pipefail
# shellcheck disable=SC2012
wheel=$(ls -t "$(cd "$(dirname "$0")/.." && pwd)"/bin/release/metrixml-*.whl | head -n 1)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
"${PYTHON:-python3}" -m venv venv
venv/bin/pip install -q --disable-pip-version-check --no-compile "$wheel${EXTRA:+[$EXTRA]}"

bare() { env -i HOME="$work" PATH=/nowhere "$@"; }
bare venv/bin/coordinator --help >/dev/null
bare venv/bin/worker --help >/dev/null
bare venv/bin/metrix doctor | tee doctor.txt || true # it may miss a GPU
[ -z "${EXTRA:-}" ] || grep -q "$work/venv/.*jax_plugins" doctor.txt || { echo "wheel-check: metrix does not find the plugin of $EXTRA" >&2; exit 1; }
bare LD_DEBUG=libs LD_DEBUG_OUTPUT="$work/loaded" venv/bin/metrix train demo --out run --set engine.name=onednn --set train.epochs=4 --set compare=none --set data.decoder=turbo --set data.synth.test_classes=24
! grep -hE 'calling init: .*lib(dnnl|gomp|metrix|turbojpeg)' loaded.* | grep -v "$work/venv/" || { echo "wheel-check: these libraries are not of the wheel" >&2; exit 1; }
grep -q "calling init: $work/venv/.*libdnnl" loaded.*
echo "wheel-check: passed"
