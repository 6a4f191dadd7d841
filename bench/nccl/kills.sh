# shellcheck shell=bash
# The part "kills" of run.sh, in namespaces of its own. Three workers train, and one is killed after a step or, every other time, as soon
# as NCCL begins to connect. The others must go on with NCCL, and no further worker may end.
set -u
here=$(dirname "$0") metrix=$1/metrix
runs=5 kills=6 # of each run, since a replacement waits longer after every further one
cd "$1" && ip link set lo up || exit
cc -w -O1 -shared -fPIC -Wl,-Bsymbolic,-soname,libnccl.so.2 -DNCCL="\"$2\"" -o libnccl.so.2 "$here/runtime.c" "$LD_LIBRARY_PATH/libcuda.so.1" || exit
ln -s libnccl.so.2 libnvidia-ml.so.1
"$metrix" data synth images --classes 24 --test-classes 2 --images 4 --side 32 >/dev/null 2>&1
export LD_LIBRARY_PATH=$PWD:$LD_LIBRARY_PATH NCCL_DEBUG=INFO NCCL_DEBUG_FILE=$PWD/nccl.%p
export NCCL_CUMEM_ENABLE=0 NCCL_CUMEM_HOST_ENABLE=0 NCCL_NVLS_ENABLE=0 NCCL_P2P_DISABLE=1 NCCL_SHM_DISABLE=1

fail() {
    echo "$1"
    tail -n 5 train.log run/logs/*.log
    exit 1
}

# await COMMAND... repeats a command until it succeeds.
await() {
    local deadline=$((SECONDS + 300))
    until "$@"; do
        kill -0 $train && [ $SECONDS -lt $deadline ] || fail "the run has not come to: $*"
        sleep 0.02
    done
}

count() { cat nccl.[0-9]* 2>/dev/null | grep -c -- "$1"; }
trains_after() { [ "$(wc -l <run/steps.jsonl)" -gt "$1" ] && tail -n 1 run/steps.jsonl | grep -q '"workers":3'; } 2>/dev/null
connects_after() { [ "$(count 'Init START')" -gt "$1" ]; }
settled() { [ "$(count 'nranks 3 .*Init COMPLETE')" -ge $(($1 + 3)) ]; }

# kill_one ends a random one of the workers that have loaded NCCL.
kill_one() {
    local log
    for log in $(printf '%s\n' nccl.[0-9]* | shuf); do
        ! kill -9 "${log#nccl.}" 2>/dev/null || return 0
    done
    fail "no worker is left"
}

for _ in $(seq $runs); do
    rm -rf run
    "$metrix" train "$here/recipe.yaml" --data images --out run --workers 3 --transport nccl --max-restarts $kills \
        --set model.arch=conv4 --set model.width=8 --set batch.classes=6 --set batch.shards=3 >train.log 2>&1 &
    train=$!
    await trains_after 3
    for _ in $(seq $((kills / 2))); do
        begun=$(count 'Init START')
        kill_one
        await connects_after "$begun"
        kill_one
        await settled "$(count 'nranks 3 .*Init COMPLETE')"
        await trains_after $(($(wc -l <run/steps.jsonl) + 2))
    done
    ! grep -h 'and not NCCL' train.log || fail "the workers have taken the default transport"
    ! grep -hE 'NCCL (has failed|hangs)' train.log || fail "the workers have blamed NCCL for a kill"
    started=$(cat run/logs/*.log | grep -c 'worker ready')
    [ "$started" -eq $((3 + kills)) ] || fail "$started workers have started for $kills kills"
    kill $train
    wait $train
done
grep -h -m 1 'NCCL .* sums' train.log
echo "$((runs * kills)) kills survived; $(count 'Init START') ranks began to connect, $(count 'Init COMPLETE') connected, and $(count 'Abort COMPLETE') aborted"
