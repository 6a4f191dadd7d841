#!/usr/bin/env bash
# Runs a go command with the tag gpu, with the headers of the pinned toolchain, a libcuda to link against and the
# compiled kernels, on a machine that needs neither CUDA nor a card:
#
#   scripts/gpu-go.sh test ./internal/engine/cuda
#   scripts/gpu-go.sh tool staticcheck ./internal/engine/cuda
#
# What it builds looks for the driver, libcuda.so.1, when it starts (internal/engine/cuda/driver).
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
toolchain=$("$root/scripts/gpu-toolchain.sh")
include=$toolchain/nvidia/cuda_runtime/include

lib=$root/.gpu/lib driver=$root/internal/engine/cuda/driver kernels=$root/internal/engine/cuda/kernels
exec 9>"$root/.gpu/lib.lock"
flock 9
if [ ! -e "$kernels/kernels.ptx" ] || [ -n "$(find "$kernels" "$toolchain/packages.txt" ! -name '*.go' ! -type d -newer "$kernels/kernels.ptx")" ]; then
    sh "$kernels/build.sh" "$toolchain"
fi
if [ ! "$lib/libcuda.a" -nt "$driver/driver.c" ] || [ ! "$lib/libcuda.a" -nt "$driver/entries.h" ]; then
    sh "$driver/build.sh" "$lib"
fi
exec 9>&-

# The compiler's own variables instead of CGO_CFLAGS and CGO_LDFLAGS: those would make go compile
# everything that uses cgo, and thus almost everything, once more. But where the machine has a libcuda in
# the folders that gorgonia.org/cu names, only CGO_LDFLAGS comes before them.
export CGO_ENABLED=1 CPATH="$include${CPATH:+:$CPATH}" LIBRARY_PATH="$lib${LIBRARY_PATH:+:$LIBRARY_PATH}"
for folder in /usr/local/cuda*/lib* /usr/lib/x86_64-linux-gnu /opt/cuda/lib*; do
    [ -e "$folder/libcuda.so" ] && export CGO_LDFLAGS="-L$lib"
done
export GOFLAGS="${GOFLAGS:+$GOFLAGS }-tags=gpu"
exec go "$@"
