#!/usr/bin/env bash
# Tries --transport nccl with NVIDIA's plugin on the stand-in driver, which computes nothing. No gradient moves.
#
#   bench/nccl/run.sh host      a node's CPU time and traffic in a step of a ResNet-18 on two nodes, beside the default transport's
#   bench/nccl/run.sh kills     the pinned NCCL through 30 kills of workers (downloads 290 MB; x86-64 only)
#
# Sums on that driver are arbitrary, so the program is built without the comparisons of the first ones. It needs unshare and ip.
set -eu
cd "$(dirname "$0")/../.."
[[ ${1:-} == host || ${1:-} == kills ]] || { echo "usage: bench/nccl/run.sh host|kills" >&2; exit 64; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

short='return !slices.Equal(got, want)' long='trial.Right\[i\] != n'
for check in "$short" "$long"; do
    grep -q "$check" internal/train/fabric/connect.go || { echo "bench: a check has moved from internal/train/fabric/connect.go" >&2; exit 1; }
done
sed "s/$short/return len(got) != len(want)/; s/$long/len(trial.Right) <= i/" internal/train/fabric/connect.go >"$work/connect.go"
printf '{"Replace": {"%s": "%s"}}' "$PWD/internal/train/fabric/connect.go" "$work/connect.go" >"$work/overlay.json"
go build -overlay "$work/overlay.json" -ldflags=-s -o "$work/" ./cmd/metrix

library=
if [ "$1" = kills ]; then
    mkdir -p .gpu
    sed -n 's/^cuda12 \(nvidia-nccl.*\)/\1/p' deploy/gpu-packages.txt >.gpu/nccl.txt
    library=$(scripts/gpu-toolchain.sh .gpu/nccl .gpu/nccl.txt)/nvidia/nccl/lib/libnccl.so.2
fi
scripts/xla-check.sh ./internal/standin -run xxx -bench Command -timeout 0 -args \
    unshare -rnmpf --kill-child --mount-proc bash "$PWD/bench/nccl/$1.sh" "$work" "$library"
