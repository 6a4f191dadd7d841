#!/usr/bin/env bash
# Checks the engines for GPUs on a machine with an NVIDIA GPU, in parts of at most 8 minutes, the most telling first:
#
#   scripts/gpu-check.sh [PART [FOLDER]]      default: all parts, bench/out/gpu-check
#
#   first    xla: images/s beside PyTorch, a whole run, the tests that all engines must pass
#   steps    xla: every loss beside the CPU, the recipes beside PyTorch's recorded steps, and the GPU's bits beside the host's
#   nccl     xla: two workers with --transport nccl beside one, and its bandwidth
#   more     xla: what deterministic algorithms cost; two workers beside one; images/s when feature maps are mixed
#   recipe   xla: images/s of the paper's recipe for SOP; all GPUs of one worker (--devices) beside one GPU
#   cuda     the engine cuda: kernels, tests, whole runs, images/s beside PyTorch
#   memory   the engine cuda under NVIDIA's memory checker
#   attention   only if it is named: cuDNN's fused attention beside the usual one, in speed and gradients
#
# Each part ends with what holds and which figures to write down, and leaves that in FOLDER/PART.txt beside its logs.
# The exit code is 1 if something failed.
#
# It needs a Python with PyTorch for CUDA and XLA's plugin (PYTHON, default python3), and bin/gpu-tests: built here if there is
# Go, or brought along ('make gpu-pack'). METRIX_XLA_PLUGIN and METRIX_CUDA_LIBS name a plugin and libraries elsewhere.
# For a rehearsal without a GPU: DEVICE=cpu SIDE=32 BATCHES=8 STEPS=4 EPOCHS=2 MINUTES=60 MODES=eager GPUS=2, and the plugin for CPUs; for
# cuda and memory, the emulator's folder in LD_LIBRARY_PATH and METRIX_CUDA_LIBS, and METRIX_CUDA_EMULATED=1.
set -u -o pipefail
root=$(cd "$(dirname "$0")/.." && pwd) python=${PYTHON:-python3} parts=${1:-first steps nccl more recipe cuda memory} minutes=${MINUTES:-8}
out=${2:-$root/bench/out/gpu-check}
mkdir -p "$out" && out=$(cd "$out" && pwd) && cd "$root" || exit 2
export PYTHON=$python METRIX=$root/bin/gpu-tests/metrix

# packages prints what a Python package's folder matches.
packages() { "$python" -c "import glob, os, $1 as p; print(':'.join(glob.glob(os.path.join(list(p.__path__)[0], '$2'))))" 2>/dev/null; }
installed=$(dirname "$(readlink -f "$(command -v metrix)")")/xla # by make install-gpu
[ ! -d "$installed/jax_plugins" ] || : "${METRIX_XLA_PLUGIN:=$installed}"
: "${METRIX_XLA_PLUGIN:=$(packages jax_plugins ..)}" "${METRIX_CUDA_LIBS:=$(packages nvidia '*/lib')}"
export METRIX_XLA_PLUGIN METRIX_CUDA_LIBS

# within SECONDS COMMAND... ends a command that takes longer, or longer than the part has left.
within() {
    local left=$((began + 60 * minutes - 15 - SECONDS)) limit=$(($1 * minutes / 8))
    shift
    [ "$left" -ge 5 ] || return 124
    timeout -k 5 $((limit < left ? limit : left)) "$@"
}

# note NAME RESULT... adds a line to what the part says at its end.
note() { printf '%-8s %s\n' "$1" "${*:2}" | tee -a "$summary"; }

# why CODE LOG says how a command ended that did not end well.
why() { if [ "$1" -eq 124 ]; then echo "unfinished: no time was left ($2)"; else echo "failed: $(tail -n 1 "$2") ($2)"; fi; }

# tests NAME PACKAGE PATTERN [CHECKER...] runs those tests of a package, where its files lie, and notes how they ended.
tests() {
    local log=$out/$part-$1.log code=0 passed
    (cd "$root/$2" && within 480 "${@:4}" "$root/bin/gpu-tests/$(basename "$2").test" -test.v -test.run "$3") >"$log" 2>&1 || code=$?
    passed=$(grep -c -- '--- PASS' "$log")
    if [ $code -eq 124 ]; then
        note "$1" "unfinished: no time was left after $(grep -c '^=== RUN' "$log") tests were begun, with $(grep -cE ' Error:|^=+ (Invalid|Misaligned|Program hit)' "$log") errors ($log)"
    elif [ $code -ne 0 ]; then
        note "$1" "failed: $(grep -m 3 -- '--- FAIL' "$log" | tr -s '\n ' ' ' || tail -n 1 "$log") ($log)"
    elif [ "$passed" -eq 0 ]; then
        note "$1" "not run: $(grep -m 1 -B 1 -- '--- SKIP' "$log" | head -n 1 | sed 's/^ *//') ($log)"
    else
        note "$1" "holds: $passed tests passed, $(grep -c -- '--- SKIP' "$log") were skipped"
    fi
    sed -n 's/.*figure: /         figure: /p' "$log" | tee -a "$summary"
}

# speed ENGINE SECONDS measures beside PyTorch; BATCHES, LEVELS and MODES say what.
speed() {
    local folder=$out/$part-speed-$1 code=0
    ENGINE=$1 within "$2" bench/gpu.sh "$folder" >"$folder.log" 2>&1 || code=$?
    if [ $code -eq 0 ]; then note speed "holds: $1 computes the same bits twice"; else note speed "$(why $code "$folder.log")"; fi
    if [ ! -s "$folder/summary.txt" ]; then sed 's/, "phase_seconds".*//' "$folder/steps.jsonl"; else cat "$folder/summary.txt"; fi 2>/dev/null |
        sed 's/^/         figure: /' | tee -a "$summary"
}

# demo trains a recipe that a CPU trains in a few minutes, so that their scores can be compared.
demo() {
    local log=$out/$part-run.log code=0 work
    work=$(mktemp -d)
    within 400 "$METRIX" train recipes/demo.yaml --out "$work/run" --set engine.name=xla --set engine.precision=bf16 \
        ${EPOCHS:+--set train.epochs=$EPOCHS} >"$log" 2>&1 || code=$?
    if [ $code -eq 0 ]; then
        note run "holds: recipes/demo.yaml trains in bf16; compare with the scores of 'metrix train demo' on a CPU"
        grep -E -A 3 '^ +R@1 ' "$log" | sed 's/^    /         figure: /' | tee -a "$summary"
    else
        note run "$(why $code "$log")"
    fi
    rm -rf "$work"
}

first() {
    BATCHES=${BATCHES:-256} LEVELS=${LEVELS:-embed} MODES=${MODES:-compile} speed xla 270
    # Compiling takes most of the time, so these run side by side.
    demo &
    tests bf16 internal/engine/enginetest '^TestXLAInBF16$' &
    tests engine internal/engine/xla . &
    tests suite internal/engine/enginetest '^TestXLA$'
    wait
}

steps() {
    tests losses internal/train/step '^TestRandomRecipesOnAGPU$' &
    tests pytorch internal/train/step '^TestRecipesTakePyTorchsStepsOnXLA$' &
    tests mixup internal/train/step '^Test(Accelerators|AllNegativesOnSeveralDevices|CrossBatchMemoryOnTheDevice)' &
    tests fused internal/train/step '^TestAFused(LossOnXLA|StepDiverges)' &
    tests update internal/train/step '^Test(FrozenWeights|ScaledGradients|LiveHeadOnlySteps)OnXLA' &
    wait
}

more() {
    local log=$out/$part-determinism.log code=0
    (cd internal/engine/xla && within 240 "$root/bin/gpu-tests/xla.test" -test.run '^$' -test.bench Determinism -test.benchtime 20x) >"$log" 2>&1 || code=$?
    [ $code -eq 0 ] || note cost "$(why $code "$log")"
    awk '/^BenchmarkDeterminism/ { split($1, name, "[/-]"); for (i = 3; i < NF; i += 2) v[$(i + 1)] = $i
        printf "         figure: algorithms %s: %s images/s, same bits twice: %s\n", name[2], v["images/s"], v["same-bits"] ? "yes" : "no" }' "$log" | tee -a "$summary"
    tests runs internal/command '^TestXLARuns$'
    BATCHES=${BATCHES:-512} LEVELS=${LEVELS:-feature} MODES=${MODES:-eager} speed xla 180
}

# shipped DEVICES trains the paper's recipe for SOP on the pack in $work, from random weights, and prints its images/s and parameter hash.
shipped() {
    local side=${SIDE:-224} run=$work/run-$1
    within 220 "$METRIX" train sop/multi_similarity_metrix_feature --data "$work/pack" --out "$run" --devices "$1" --json --set engine.name=xla \
        --set model.pretrained= --set data.layout=auto --set data.size="$side" --set data.resize=$((side * 8 / 7)) --set data.store=$((side * 8 / 7)) \
        --set schedule.head_only_epochs=0 --set train.steps="${STEPS:-60}" --set train.eval_every_epochs=0 --set 'eval.recall=[1]' >"$run.json" || return
    "$python" - "$run" <<'PY'
import json, sys
rates = [r["images_per_second"] for r in map(json.loads, open(sys.argv[1] + "/steps.jsonl")) if "images_per_second" in r]
print(round(rates[-1]), json.load(open(sys.argv[1] + ".json"))["parameter_hash"])
PY
}

recipe() {
    local log=$out/$part.log side=$((${SIDE:-224} * 8 / 7)) devices=${GPUS:-$(nvidia-smi -L 2>/dev/null | grep -c ^GPU)} work one several
    work=$(mktemp -d)
    if one=$({ "$METRIX" data synth "$work/images" --classes 40 --test-classes 2 --side $side >&2 &&
        "$METRIX" data pack "$work/images" "$work/pack" --side $side >&2 && shipped 1; } 2>"$log"); then
        note recipe "holds: sop/multi_similarity_metrix_feature trains"
        echo "         figure: ${one% *} images/s on one GPU; docs/reference/performance.md has the estimate" | tee -a "$summary"
    else
        note recipe "$(why $? "$log")"
    fi
    if [ "$devices" -lt 2 ] || [ -z "$one" ]; then
        note devices "not run: needs two GPUs, and the run on one"
    elif several=$(shipped $devices 2>>"$log"); then
        if [ "${one#* }" = "${several#* }" ]; then note devices "holds: several GPUs compute the bits of one"; else note devices "failed: several GPUs compute other parameters than one"; fi
        echo "         figure: ${several% *} images/s with --devices $devices; the recipe uses at most 4" | tee -a "$summary"
    else
        note devices "$(why $? "$log")"
    fi
    rm -rf "$work"
}

nccl() {
    local log=$out/$part.log workers=$out/$part-workers.log gpus=${GPUS:-$(nvidia-smi -L 2>/dev/null | grep -c ^GPU)} code=0 work one two
    [ "$gpus" -ge 2 ] || { note nccl "not run: needs two GPUs"; return; }
    work=$(mktemp -d)
    { one=$(small one --workers 1) && two=$(small two --workers 2 --transport nccl); } 2>"$log" || code=$?
    cat "$work"/two/logs/worker-*.log >"$workers" 2>/dev/null
    if [ $code -ne 0 ]; then
        note nccl "$(why $code "$log")"
    elif grep -q 'and not NCCL' "$log"; then
        note nccl "failed: $(grep -m 1 -o 'gradients take the default transport.*' "$log")"
    elif grep -q 'from GPU to GPU have failed' "$workers"; then
        note nccl "failed: a step was repeated, because $(grep -m 1 -o 'the sums from GPU to GPU have failed[^"]*' "$workers") ($workers)"
    elif [ "$one" != "$two" ]; then
        note nccl "failed: two workers compute other parameters through NCCL than one"
    else
        note nccl "holds: two workers compute the bits of one through NCCL"
        grep -h -o -m 1 "NCCL's bus bandwidth is [^\"]*" "$workers" | sed 's/^/         figure: /' | tee -a "$summary"
    fi
    rm -rf "$work"
}

# small NAME FLAGS... trains a few fused steps into $work, and prints the parameter hash.
small() {
    within 200 "$METRIX" train recipes/demo.yaml --out "$work/$1" --json --max-restarts 0 --set engine.name=xla --set compare=none \
        --set mix.level=embed --set train.steps="${STEPS:-60}" --set train.eval_every_epochs=0 "${@:2}" >"$work/$1.json" || return
    "$python" -c 'import json, sys; print(json.load(sys.stdin)["parameter_hash"])' <"$work/$1.json"
}

attention() {
    local log=$out/$part.log code=0
    (cd internal/engine/xla && within 450 "$root/bin/gpu-tests/xla.test" -test.run '^$' -test.bench FusedAttention -test.benchtime 20x) >"$log" 2>&1 || code=$?
    if [ $code -ne 0 ]; then note fused "$(why $code "$log")"; elif ! grep -q 'cudnn.*images/s' "$log"; then note fused "not run: needs an NVIDIA GPU"; fi
    sed -n 's|^BenchmarkFusedAttention/\(.*images/s.*\)|         figure: \1|p' "$log" | tee -a "$summary"
}

cuda() {
    METRIX_CUDA_CARD=1 tests kernels internal/engine/cuda/kernels .
    tests suite internal/engine/enginetest '^TestCUDA'
    tests engine internal/engine/cuda .
    BATCHES=${BATCHES:-256} LEVELS=${LEVELS:-embed} MODES=${MODES:-compile} speed cuda 200
    tests runs internal/command '^TestCUDA'
}

memory() {
    local checker
    checker=$(command -v compute-sanitizer || ls /usr/local/cuda*/bin/compute-sanitizer 2>/dev/null | head -n 1)
    [ -n "$checker" ] || { note memory "not run: no compute-sanitizer here: it is part of the CUDA toolkit"; return; }
    tests memory internal/engine/enginetest '^TestCUDA$' "$checker" --tool memcheck --leak-check full --error-exitcode 9
    sed -n 's/^=* *\(ERROR SUMMARY.*\)/         figure: \1/p' "$out/$part-memory.log" | tee -a "$summary"
}

if command -v go >/dev/null; then
    scripts/gpu-build.sh tests || exit 1
elif [ ! -x bin/gpu-tests/metrix ]; then
    echo "gpu-check: neither Go nor bin/gpu-tests is here: run 'make gpu-pack' elsewhere and bring what it makes" >&2
    exit 1
fi
card=$(nvidia-smi --query-gpu=name,driver_version --format=csv,noheader 2>/dev/null | head -n 1)
for part in $parts; do
    [[ " first steps nccl more recipe cuda memory attention " == *" $part "* ]] || { echo "gpu-check: there is no part $part, but first, steps, nccl, more, recipe, cuda, memory and attention" >&2; exit 2; }
    began=$SECONDS summary=$out/$part.txt
    echo "$(date -u +%Y-%m-%d), commit $(cat bin/gpu-tests/commit), ${card:-no GPU that nvidia-smi sees}" | tee "$summary"
    "$METRIX" doctor --precision bf16 >"$out/$part-doctor.txt" 2>&1 || true
    "$part"
done
echo
echo "gpu-check: to write down, from $out:"
code=0
for part in $parts; do
    echo "== $part"
    cat "$out/$part.txt"
    ! grep -qE '^[a-z0-9]+ +failed' "$out/$part.txt" || code=1
done
exit $code
