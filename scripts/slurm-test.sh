#!/usr/bin/env bash
# Trains with bin/metrix on a real Slurm of three nodes, while jobs are requeued and workers and nodes are lost. Every run must have the
# parameter hash of a local one. The cluster lives in namespaces of its own and ends with this script. It needs root, and Debian's
# slurmctld, slurmd, slurm-client, munge, iproute2 and procps. Arguments name the checks to run; the default is all.
set -euo pipefail
checks=${*:-whole wrong_input missing_task killed_worker requeue time_limit killed_task sweep first_node}
steps=${STEPS:-1500}

if [ $$ != 1 ]; then
    [ "$(id -u)" = 0 ] || { echo "slurm-test: run it as root, which can create namespaces" >&2; exit 1; }
    for tool in slurmctld slurmd srun munged ip pgrep; do
        command -v $tool >/dev/null ||
            { echo "slurm-test: $tool is missing; apt-get install --no-install-recommends slurmctld slurmd slurm-client munge iproute2 procps" >&2; exit 1; }
    done
    exec unshare --pid --fork --kill-child --mount-proc --net --uts --ipc "$0" "$@"
fi

PATH=$(cd "$(dirname "$0")/../bin" && pwd):$PATH
work=$(mktemp -d)
cd "$work"
export SLURM_CONF=$work/slurm.conf XDG_CACHE_HOME=$work/cache
trap 'echo "slurm-test: FAILED; the logs are in $work" >&2' EXIT

fail() { echo "slurm-test: $*" >&2; exit 1; }

# await WHAT COMMAND... repeats a command until it succeeds.
await() {
    local what=$1 deadline=$((SECONDS + ${PATIENCE:-300}))
    shift
    until "$@" 2>/dev/null; do
        ((SECONDS < deadline)) || fail "waited in vain for $what"
        sleep 0.2
    done
}

start_cluster() {
    mount -t tmpfs run /run
    mkdir /run/munge state
    printf '%s\n' '127.0.0.1 localhost' '192.0.2.100 control' 192.0.2.{1\ node1,2\ node2,3\ node3} >hosts
    mount --bind hosts /etc/hosts
    hostname control
    ip link set lo up
    ip link add switch type bridge
    ip address add 192.0.2.100/24 dev switch
    ip link set switch up
    (umask 077 && head -c 128 /dev/urandom >munge.key)
    munged --force --key-file "$work/munge.key" --log-file "$work/munge.log" --seed-file /run/munge/seed
    printf '%s\n' ClusterName=test SlurmctldHost=control SlurmUser=root "StateSaveLocation=$work/state" "SlurmdSpoolDir=$work/state/%n" \
        SlurmdPidFile=/run/%n.pid ProctrackType=proctrack/linuxproc SelectType=select/cons_tres SelectTypeParameters=CR_CPU \
        SlurmdTimeout=15 MailProg=/bin/true MpiDefault=none \
        SchedulerParameters=batch_sched_delay=0,sched_interval=1 SlurmdParameters=config_overrides 'NodeName=node[1-3] CPUs=2' \
        'PartitionName=all Nodes=ALL Default=YES' >slurm.conf
    slurmctld -D >slurmctld.log 2>&1 &
    for n in 1 2 3; do
        mkdir "state/node$n"
        ip netns add "node$n"
        ip link add "port$n" master switch up type veth peer eth0 netns "node$n"
        ip -n "node$n" -batch - <<<"link set lo up"$'\n'"link set eth0 up"$'\n'"address add 192.0.2.$n/24 dev eth0"
        nsenter "--net=/run/netns/node$n" unshare --uts --pid --fork --kill-child --mount-proc \
            sh -c "hostname node$n && mount -t tmpfs shm /dev/shm && slurmd -D; exit" >"node$n.log" 2>&1 &
        power[n]=$!
        disown
    done
    await "three idle nodes" idle
}

idle() { [ "$(sinfo -h -t idle -o %D)" = 3 ]; }
in_state() { scontrol show job "$1" | grep -Eq "JobState=($2)"; }
logged() { tail -n 1 "$1/steps.jsonl" | grep -o '"step":[0-9]*' | head -n 1 | cut -d: -f2; }
reached() { [ "$(logged "$1")" -ge "$2" ]; }
saved() { find "$1/checkpoints" -maxdepth 1 -name 'step-*' | sort | tail -n 1 | sed 's/.*step-0*//' | grep .; }
hash_of() { grep '"parameter_hash"' "$1/result.json"; }
files() { (cd "$1" && find . -path ./logs -prune -o -path ./coordinator -prune -o -type f ! -name 'events.*' ! -name notes.json -print | sort); }
says() { grep -q "$2" "$1" || fail "$1 does not say '$2'"; }
same() { [ "$(hash_of "$1")" = "$(hash_of local)" ] || fail "$1 has other parameters than the local run"; }

# process NODE PATTERN prints the id of a process on a node.
process() { pgrep -f "$2" | grep -Fxf <(ip netns pids "$1"); }

# submit OUT SRUN-OPTIONS [SBATCH-OPTION...] submits a job of three nodes, and sets job when it trains.
submit() {
    job=$(sbatch --parsable --nodes 3 --output "$1.log" --open-mode append "${@:3}" --wrap "srun $2 metrix train tiny.yaml --out $1 ${settings:-}")
    await "step 20 of $1" reached "$1" 20
}

ends_as() {
    await "the end of job $job" in_state "$job" 'COMPLETED|FAILED|TIMEOUT|CANCELLED|NODE_FAIL'
    in_state "$job" "$1" || fail "job $job is not $1: $(scontrol show job "$job" | grep JobState)"
}

check_whole() {
    srun --nodes 3 metrix train tiny.yaml --out whole >whole.log 2>&1
    same whole
    diff <(files local) <(files whole)
    [ "$(grep -c '^report' whole.log)" = 1 ] || fail "whole.log does not have one summary"
    says whole/result.json '"workers": 3'
    says whole/logs/task-2-worker-0.log 'threads=1'
    ! grep 'cannot connect to each other' whole/logs/* || fail "gradients went through the NATS server"
}

check_wrong_input() {
    # shellcheck disable=SC2016
    srun --nodes 3 sh -c 'exec metrix train tiny.yaml --out wrong --set seed=$((SLURM_PROCID == 2 ? 9 : 1))' >wrong.log 2>&1 && fail "it has succeeded"
    [ "$(grep -c 'seed is 9 instead of 1' wrong.log)" = 3 ] || fail "not all tasks have ended with the reason"
}

check_missing_task() {
    # shellcheck disable=SC2016
    srun --nodes 3 sh -c '[ $SLURM_PROCID = 1 ] || exec metrix train tiny.yaml --out missing --timeout 10s' >missing.log 2>&1 && fail "it has succeeded"
    says missing.log 'only 2 of 3 tasks'
}

check_killed_worker() {
    submit killed ""
    kill -KILL "$(process node2 'metrix worker')"
    scancel --signal USR1 "$job"
    await "the checkpoint of SIGUSR1" saved killed >/dev/null
    (($(saved killed) < steps)) || fail "SIGUSR1 has written no checkpoint"
    ends_as COMPLETED
    says killed.log 'starting a new worker'
    same killed
}

check_requeue() {
    submit requeued "" --requeue
    scontrol requeuehold "$job"
    await "the requeue" in_state "$job" PENDING
    [ "$(saved requeued)" = "$(logged requeued)" ] || fail "steps were lost"
    scontrol update job "$job" NumNodes=2-2 NumTasks=2 NumCPUs=2 StartTime=now
    scontrol release "$job"
    ends_as COMPLETED
    says requeued.log 'continuing from'
    says requeued/result.json '"workers": 2'
    same requeued
}

check_time_limit() {
    settings="--set train.steps=10000000" submit limited "" --time 10
    scontrol update job "$job" EndTime=now+1
    ends_as TIMEOUT
    await "the end of its tasks" idle
    [ "$(saved limited)" = "$(logged limited)" ] || fail "steps were lost"
}

# Slurm stops the other tasks at once, and the dead one was writing the output.
check_killed_task() {
    submit survivor --kill-on-bad-exit
    local writer
    writer=$(grep -l 'rank=0' survivor/logs/* | sed 's/.*task-\([0-9]\).*/\1/')
    # shellcheck disable=SC2046
    kill -KILL $(process "node$((writer + 1))" '^[^ ]*metrix (train|worker)')
    ends_as 'FAILED|CANCELLED'
    await "the end of its tasks" idle
    (($(saved survivor) >= 20)) || fail "the survivors have written no checkpoint"
    srun --nodes 1 metrix train tiny.yaml --out survivor >>survivor.log 2>&1
    same survivor
}

# Three tasks share four runs, and the second task is killed in its first.
check_sweep() {
    srun --nodes 3 metrix sweep tiny.yaml --seeds 4 --out sweep >sweep.log 2>&1 &
    await "step 20 of the second run" reached sweep/tiny-s2 20
    # shellcheck disable=SC2046
    kill -KILL $(process node2 '^[^ ]*metrix (sweep|worker)')
    wait $! || true
    says sweep/table.md '4 of 4'
    [ "$(grep -c '^table ' sweep.log)" = 1 ] || fail "sweep.log does not have one table"
    [ "$(grep -c '^Run [0-9] of 4' sweep.log)" = 5 ] || fail "more than the lost run was begun twice"
    same sweep/tiny-s1
    metrix train tiny.yaml --set seed=2 --out second >second.log
    [ "$(hash_of sweep/tiny-s2)" = "$(hash_of second)" ] || fail "the resumed run has other parameters than a local one"
}

# This one comes last: the node does not return. A batch script would run on it, so srun is called directly.
check_first_node() {
    srun --nodes 3 --no-kill metrix train tiny.yaml --out lost >lost.log 2>&1 &
    await "step 20 of lost" reached lost 20
    ip link set port1 down
    kill -KILL "${power[1]}"
    local began=$SECONDS
    await "steps without node1" reached lost $(($(logged lost) + 10))
    echo "  training continued after $((SECONDS - began)) s"
    await "the report of lost" test -e lost/report.html
    says lost.log 'takes over'
    same lost
}

cat >tiny.yaml <<YAML
name: tiny
seed: 1
data: {synth: {kind: characters, classes: 12, images: 5, side: 24}, size: 16, resize: 16}
model: {arch: conv4, width: 8, dim: 16, norm: group}
batch: {classes: 6, images: 3, shards: 3}
train: {steps: $steps, eval_every_epochs: 0}
YAML
start_cluster
metrix train tiny.yaml --out local >local.log
for check in $checks; do
    echo "slurm-test: $check"
    "check_$check"
done
trap - EXIT
umount /etc/hosts
rm -rf "$work"
echo "slurm-test: passed"
