#!/usr/bin/env bash
# Builds for NVIDIA GPUs, on a machine that needs neither CUDA nor a GPU: bin/metrix-gpu and bin/worker-gpu, or with
# 'tests' as bin/gpu-tests what scripts/gpu-check.sh runs on a GPU. All need the C library of this machine or a newer
# one, and look for NVIDIA's libraries when they start.
set -eu
cd "$(dirname "$0")/.."

command -v "${CC:-gcc}" >/dev/null || {
    echo "gpu-build: no C compiler: run 'make setup', or apt-get install gcc libc6-dev" >&2
    exit 1
}
if [ "${1:-}" != tests ]; then
    scripts/gpu-go.sh build -trimpath -ldflags=-s -o bin/metrix-gpu ./cmd/metrix
    scripts/gpu-go.sh build -trimpath -ldflags=-s -o bin/worker-gpu ./cmd/worker
    echo "gpu-build: bin/metrix-gpu and bin/worker-gpu are built"
    exit
fi
mkdir -p bin/gpu-tests
for package in internal/engine/enginetest internal/engine/cuda internal/engine/cuda/kernels internal/engine/xla internal/train/step internal/command; do
    scripts/gpu-go.sh test -c -ldflags=-s -o "bin/gpu-tests/$(basename "$package").test" "./$package"
done
# The tests of whole runs start themselves as metrix, and so does this: a program less to carry.
cat >bin/gpu-tests/metrix <<'SH'
#!/bin/sh
METRIX_TEST_PROGRAM=metrix exec "$(dirname "$0")/command.test" "$@"
SH
chmod +x bin/gpu-tests/metrix
git describe --always --dirty >bin/gpu-tests/commit
echo "gpu-build: bin/gpu-tests is built"
