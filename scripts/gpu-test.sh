#!/usr/bin/env bash
# Tests what the tag gpu adds, as far as that goes without a GPU: its code is vetted, NVIDIA's assembler takes the
# kernels, their PTX agrees with the Go code, and the engine cuda and whole runs compute on emulated libraries (internal/engine/cuda/emulator). Fetches the
# pinned toolchain if it is not there. The last line is the count.
#
#   scripts/gpu-test.sh [GO TEST FLAGS...]      with flags the engine's own tests alone, for example -run TestLostDevice
set -u -o pipefail
cd "$(dirname "$0")/.."
log=$(mktemp)
trap 'rm -f "$log"' EXIT
passed=0 failed=0 count='^[0-9]+ passed, [0-9]+ failed, [0-9]+ skipped$'

# step NAME COMMAND... counts a check.
step() {
    local name=$1
    shift
    echo "gpu: $name"
    if "$@"; then
        passed=$((passed + 1))
    else
        failed=$((failed + 1))
        echo "FAIL  gpu: $name"
    fi
}

prepare() { scripts/gpu-toolchain.sh >/dev/null && emulator=$(sh internal/engine/cuda/emulator/build.sh); }

# assemble translates the kernels for the GPUs of two generations.
assemble() {
    local card
    for card in sm_80 sm_90; do
        .gpu/toolchain/nvidia/cuda_nvcc/bin/ptxas -arch="$card" -o /dev/null internal/engine/cuda/kernels/kernels.ptx || return 1
    done
}

# emulated PACKAGES AND FLAGS... runs tests on the emulator. Their count is part of the last line.
emulated() {
    LD_LIBRARY_PATH="$emulator${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}" METRIX_CUDA_LIBS=$emulator METRIX_CUDA_EMULATED=1 \
        GO=scripts/gpu-go.sh scripts/gotest.sh -timeout 20m "$@" | tee -a "$log" | grep -vE "$count"
}

step "toolchain and emulator are there" prepare
if [ $failed -gt 0 ]; then
    :
elif [ $# -gt 0 ]; then
    emulated "$@" ./internal/engine/cuda || failed=1
else
    step "go vet with the tag gpu" scripts/gpu-go.sh vet ./internal/engine/cuda
    step "staticcheck with the tag gpu" scripts/gpu-go.sh tool staticcheck ./internal/engine/cuda
    step "the kernels can be assembled" assemble
    emulated ./internal/engine/cuda &
    emulated -run '^Test(CUDA|PTX)' ./internal/engine/enginetest ./internal/command ./internal/engine/cuda/kernels || failed=1
    wait $! || failed=1
fi
read -r p f s < <(grep -E "$count" "$log" | awk '{ p += $1; f += $3; s += $5 } END { print p + 0, f + 0, s + 0 }')
echo "$((passed + p)) passed, $((failed > f ? failed : f)) failed, $s skipped"
[ $failed -eq 0 ]
