#!/usr/bin/env bash
# Kills metrix job --wait at random moments of its whole course on a Kubernetes cluster, and repeats it. Every round must end with the
# summary and the parameters of this machine, and leave nothing in the namespace, in the cache or beside the run.
#
#   scripts/kube-test-kill.sh CONTEXT [FLAGS]        # of kubectl; of metrix job, such as --workers 2 --storage-class NAME
#
# ROUNDS (20) and SEED (1) choose the moments and the signals. SIDE (32), WIDTH (8) and STEPS (20) make the images, the model and the
# training larger. NAMESPACE and METRIX_IMAGE are as in kube-test-empty.sh, with the suffix -kill.
set -euo pipefail
cd "$(dirname "$0")/.."
suffix=kill
. scripts/kube-test-namespace.sh
shift
export XDG_CACHE_HOME=$tmp/cache

metrix data synth photos --classes 24 --images 10 --side "${SIDE:-32}" >&2
cat >tiny.yaml <<END
name: tiny
data: {size: 24, resize: 28, refit: "no"}
model: {arch: conv4, width: ${WIDTH:-8}, dim: 32, norm: group}
batch: {classes: 4, images: 2, shards: 2}
train: {steps: ${STEPS:-20}, eval_every_epochs: 0}
engine: {isa: avx2}
END
metrix train tiny.yaml --data photos --set train.steps=2 --out start >log
metrix train tiny.yaml --data photos --from start --out here >log
job=(metrix job tiny.yaml --data photos --from start --image "$image" --cpu 500m --memory 1Gi --timeout 10m --wait "$@")

# complete runs the command to its end, and checks what it leaves.
complete() {
    "${job[@]}" >log 2>&1 || fail "$(cat log)"
    grep -q '^report ' log || fail "there is no summary: $(cat log)"
    same here runs/tiny
    empty
    local left
    left=$(find runs cache/metrix -mindepth 1 -maxdepth 1 ! -name tiny)
    [ -z "$left" ] || fail "something is left on this machine: $left"
    rm -r runs
}

say "an undisturbed command shows how long it takes"
began=$SECONDS
complete
cat log >&2
tenths=$((10 * (SECONDS - began)))

# Each round has its own part of that time, so that all parts are met. A closed terminal sends SIGHUP to kubectl too; kill -9 does not.
RANDOM=${SEED:-1}
rounds=${ROUNDS:-20}
set -m # the command gets a process group of its own
for ((round = 0; round < rounds; )); do
    moment=$(((round * tenths + RANDOM % tenths) / rounds))
    how=$((RANDOM % 3))
    "${job[@]}" >killed 2>&1 &
    sleep "$((moment / 10)).$((moment % 10))"
    case $how in
    0) signal=(-s KILL -- "$!") ;;
    1) signal=(-s KILL -- "-$!") ;;
    2) signal=(-s HUP -- "-$!") ;;
    esac
    last=$(tail -n 1 killed)
    if kill "${signal[@]}" 2>/dev/null; then
        wait "$!" 2>/dev/null || true
        round=$((round + 1))
        say "round $round: SIG${signal[1]} after $((moment / 10)).$((moment % 10)) s: ${last:0:100}"
    else
        say "the command was quicker than the first, so the round does not count"
        tenths=$((tenths * 9 / 10))
    fi
    complete
done
say "all $rounds repeated commands have finished the work"
