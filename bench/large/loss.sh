#!/usr/bin/env bash
# Milliseconds of processor time for a loss and its gradients on one thread, at 512 dimensions: metrix and PyTorch.
# In a step, metrix also sums the gradients of the shards exactly.
#
#   PYTHON=~/torch/bin/python bench/large/loss.sh       COMPILE=no leaves out torch.compile, which needs a C++ compiler
set -eu
cd "$(dirname "$0")/../.."
mkdir -p bench/out && go build -o bench/out/loss ./bench/large/loss

ours() { bench/out/loss "-sums=$1" "loss.form=$form" "batch.classes=$((rows / 4))" batch.images=4 mix.level=none "${@:2}"; }
peer() { "${PYTHON:-python3}" bench/large/loss_torch.py "$form" "$rows" "$@"; }
row() { printf '%-18s %6s %8s %8s %9s %16s %21s\n' "$@"; }

row loss batch metrix PyTorch compiled 'step, one shard' 'step, default shards'
for setting in 'arcface 128' 'proxy_anchor 128' 'multi_similarity 4000'; do
    read -r form rows <<<"$setting"
    eager=- compiled=-
    if [ "$form" != proxy_anchor ]; then
        eager=$(peer)
        [ "${COMPILE:-}" = no ] || compiled=$(peer --compile)
    fi
    row "$form" "$rows" "$(ours false)" "$eager" "$compiled" "$(ours true batch.shards=1)" "$(ours true)"
done
