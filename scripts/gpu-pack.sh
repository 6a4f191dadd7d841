#!/usr/bin/env bash
# Packs all that scripts/gpu-check.sh needs on a machine with a GPU that has neither Go nor a network: bin/gpu-check.tar.xz.
set -eu -o pipefail
cd "$(dirname "$0")/.."
scripts/gpu-build.sh tests
# The test programs share most of their code, which xz finds with one block and a dictionary that spans them.
{ git ls-files; find bin/gpu-tests -type f; echo internal/engine/cuda/kernels/kernels.ptx; } |
    tar -c --owner=0 --group=0 -T - | xz -T1 --x86 --lzma2=preset=3,dict=192MiB,depth=12 >bin/gpu-check.tar.xz
size=$(du -m bin/gpu-check.tar.xz | cut -f1)
echo "gpu-pack: bin/gpu-check.tar.xz has $size MiB"
[ "$size" -lt 60 ] || { echo "gpu-pack: it should have less than 60" >&2; exit 1; }
