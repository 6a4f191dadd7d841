#!/usr/bin/env bash
# Runs the tests of the given packages (default all of them). The last line is the count of everything.
#
# The tests of scripts/long-tests.txt, and slow subtests of others, run only with METRIX_TEST_ALL=yes, as in CI.
# Then the packages in which goroutines start are tested under the race detector, too, and with all
# packages also what can be tested of the GPU engines without a card (scripts/gpu-test.sh, scripts/xla-check.sh). The tests of the engine xla need a
# plugin (63 MB), which is fetched first; without it they are skipped, but with METRIX_TEST_ALL=yes that is a failure.
set -u -o pipefail
cd "$(dirname "$0")/.."
[ $# -gt 0 ] || set -- ./...
log=$(mktemp)
trap 'rm -f "$log"' EXIT
code=0 all=${METRIX_TEST_ALL:-}
[ -z "$all" ] || export METRIX_BROWSER=${METRIX_BROWSER:-chromium} # without it, the tests of pages in a browser are skipped
long='^$'
if [ -z "$all" ]; then
    long="^($(grep '^Test' scripts/long-tests.txt | paste -sd '|'))\$"
    export METRIX_TEST_QUICK=yes # internal/longtest
    export GOGC=400 # saves a fifth of the compiler's time
fi
shim=$PWD/bin/libmetrix_onednn.so # so that not every package compiles one
[ ! -f "$shim" ] || export METRIX_ONEDNN_SHIM=$shim
# Every command asks Python for XLA's plugin, and the shims of pyenv and others take ten times as long as Python itself.
if python=$(python3 -c 'import sys; print(sys.executable)' 2>/dev/null); then PATH=$(dirname "$python"):$PATH; fi

scripts/gpu-toolchain.sh .gpu/xla scripts/xla-plugin.txt >/dev/null || [ -z "$all" ] || code=1

# The ordinary tests expect a CPU. After make install-gpu, they would find the GPU plugin beside the metrix in PATH.
cpu=(env)
if [ -d "$(dirname "$(readlink -f "$(command -v metrix)")")/xla" ]; then
    mkdir -p .gpu/hidden && ln -sf "$(type -P false)" .gpu/hidden/metrix
    cpu+=("PATH=$PWD/.gpu/hidden:$PATH" CUDA_VISIBLE_DEVICES=)
fi

# run [FLAGS...] runs the tests of the packages on standard input, more at a time than there are cores: many wait for elections,
# leases or processes.
run() {
    local packages
    mapfile -t packages
    [ ${#packages[@]} -eq 0 ] || "${cpu[@]}" scripts/gotest.sh -p $(($(nproc) + 2)) -timeout 40m "$@" "${packages[@]}" | tee -a "$log"
}

# starting lists those of the given packages in which goroutines start.
starting() {
    local dir package
    go list -f '{{.Dir}} {{.ImportPath}}' "$@" | while read -r dir package; do
        ! grep -qsE '^\s*go [a-z]|parallel\.(For|Each)\(|\.Go\(' "$dir"/*.go || echo "$package"
    done
}

# The packages that take longest begin, so that none of them is left alone at the end.
# Many tests of the commands change the environment and so cannot be parallel; two processes take about half of the time each.
longest='/(engine/enginetest|step|worker)$' commands='/internal/app$' half='^Test[E-K]'
listed=$(go list "$@") || code=1
go tool gotestsum --version >/dev/null # builds it once for the three processes
sed -nE "\#$commands#p" <<<"$listed" | run -run "$half" -skip "$long" &
first=$!
sed -nE "\#$commands#p" <<<"$listed" | run -skip "$half|$long" &
second=$!
{ sed -nE "\#$longest#p" <<<"$listed" && sed -E "\#$longest|$commands#d" <<<"$listed"; } | run -skip "$long" || code=1
wait $first || code=1
wait $second || code=1
if [ -n "$all" ]; then
    # Loops of arithmetic take ten times as long under the race detector. So it watches the packages that compute in their own tests
    # alone. It does not see their atomics elsewhere: where others read what these hand over, it would report races that are none.
    module=$(go list -m)
    computes="\\#^$module/(metrix|optim|engine/gorgonia)\$#"
    race=(-race -short -gcflags={gorgonia.org/{tensor/...,vecf32},image/jpeg}=-race=false)
    starting "$@" | sed -nE "${computes}p" | run "${race[@]}" || code=1
    starting "$@" | sed -E "${computes}d" | run "${race[@]}" \
        -gcflags="$module"/{metrix,model,optim,dataset/internal/synth/product,engine/gorgonia,internal/numeric/{random,exact}}=-race=false || code=1
fi
if [ -n "$all" ] && [ "$*" = ./... ]; then
    scripts/gpu-test.sh 2>&1 | tee -a "$log" || code=1
    scripts/xla-check.sh 2>&1 | tee -a "$log" || code=1
fi
[ -n "$all" ] || echo "METRIX_TEST_ALL=yes adds the tests of scripts/long-tests.txt."
echo "Together:"
awk '/^[0-9]+ passed, [0-9]+ failed, [0-9]+ skipped$/ { passed += $1; failed += $3; skipped += $5 }
    END { print passed + 0 " passed, " failed + 0 " failed, " skipped + 0 " skipped" }' "$log"
exit $code
