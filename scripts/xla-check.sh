#!/usr/bin/env bash
# Tests the engine xla with XLA's real plugin for NVIDIA GPUs on a machine without any: the programs run on a stand-in driver
# (internal/standin), and the optimized HLO for an H100 must stay within its budgets of bytes and kernels. Downloads 230 MB once.
# With arguments, it runs go test with those instead, such as a benchmark.
set -eu
cd "$(dirname "$0")/.."
scripts/gpu-toolchain.sh .gpu/xla scripts/xla-plugin.txt >/dev/null
# Only the plugin and the compiler are real. The stand-in for cuDNN reports the version in the same list.
sed -nE 's/^cuda12 (.*-(pjrt|nvcc-cu12)==.*)/\1/p' deploy/gpu-packages.txt >.gpu/xla-nvidia.txt
METRIX_XLA_NVIDIA=$(scripts/gpu-toolchain.sh .gpu/xla-nvidia .gpu/xla-nvidia.txt)
export METRIX_XLA_NVIDIA
chmod +x "$METRIX_XLA_NVIDIA/nvidia/cuda_nvcc/bin/ptxas"
[ ! -f bin/libmetrix_onednn.so ] || export METRIX_ONEDNN_SHIM=$PWD/bin/libmetrix_onednn.so
[ $# -eq 0 ] || exec "${GO:-go}" test "$@"
exec scripts/gotest.sh -count=1 -timeout 30m -run NVIDIA ./internal/engine/xla ./internal/command
