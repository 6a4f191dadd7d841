#!/usr/bin/env bash
# The all-reduce between machines beside gloo: 25 million gradients are summed over 2 and over 4 ranks, as a training
# step does it, and as many float32 by PyTorch's all_reduce over gloo, in turns. metrix encrypts them; gloo does not. Each rank
# is a host of its own, with a network and process numbers of its own, so that no two share memory. bench/link.py times whole steps.
#
#   bench/ring.sh [--json]     about 2 minutes on two quiet cores, and once the time to install PyTorch
#
# ROUNDS (default 3) is how often both sides take their turn; medians count. WORLDS="2 4", FLOATS=25000000.
# WIRE=short rounds gradients as recipes with train.wire=short do. SUMMED=true gives each rank the sums of several shards, as a
# worker with several devices has them. RATE=1000 limits what each host sends to so many
# Mbit/s. PYTHON is one that has PyTorch; by default the script makes bin/torch, a virtual environment.
#
# TRANSPORT=tcp switches the encryption off.
#
# The ratio is above 1 where the ring is faster. Processor seconds are those of all ranks together, the NATS
# server among them; on a busy machine, compare these. Needs root, iproute2 and util-linux.
set -eu

root=$(cd "$(dirname "$0")/.." && pwd)
json=''
[ $# -eq 0 ] || { [ $# -eq 1 ] && [ "$1" = --json ] && json=yes; } || {
    echo "usage: bench/ring.sh [--json]" >&2
    exit 2
}
[ "$(id -u)" = 0 ] || {
    echo "bench: network namespaces need root" >&2
    exit 1
}
rounds=${ROUNDS:-3} worlds=${WORLDS:-2 4} floats=${FLOATS:-25000000} rate=${RATE:-} short=false
[ "${WIRE:-exact}" = exact ] || short=true
plaintext=false
[ "${TRANSPORT:-tls}" = tls ] || plaintext=true
if [ -z "${PYTHON:-}" ]; then
    PYTHON=$root/bin/torch/bin/python
    "$PYTHON" -c 'import torch' 2>/dev/null || {
        python3 -m venv "$root/bin/torch"
        "$root/bin/torch/bin/pip" install --quiet torch numpy >&2
    }
fi

tmp=$(mktemp -d)
net=ring$$
hosts=$(echo "$worlds" | tr ' ' '\n' | sort -n | tail -n 1)
clean() {
    for ((i = 0; i < hosts; i++)); do
        ip netns pids "$net-$i" 2>/dev/null | xargs -r kill -KILL 2>/dev/null || true
        ip netns delete "$net-$i" 2>/dev/null || true
    done
    ip netns delete "$net" 2>/dev/null || true
    rm -rf "$tmp"
}
trap clean EXIT
trap 'exit 1' INT TERM

(cd "$root" && go build -o "$tmp/ring" ./bench/ring)
"$tmp/ring" -issue -certificates "$tmp/certificates"
ip netns add "$net" # the switch
ip -n "$net" link add switch type bridge
ip -n "$net" link set switch up
for ((i = 0; i < hosts; i++)); do
    ip netns add "$net-$i"
    ip -n "$net" link add "port$i" type veth peer name eth0 netns "$net-$i"
    ip -n "$net" link set "port$i" master switch up
    ip -n "$net-$i" address add "10.77.0.$((i + 1))/24" dev eth0
    ip -n "$net-$i" link set lo up
    ip -n "$net-$i" link set eth0 up
    [ -z "$rate" ] || tc -n "$net-$i" qdisc add dev eth0 root tbf rate "${rate}mbit" burst 256k latency 50ms
done

# turn WORLD SIDE COMMAND... runs the command on WORLD hosts, with the number of each for RANK, and keeps the
# seconds of rank 0 and the processor seconds of all.
turn() {
    local world=$1 side=$2 i pids=()
    shift 2
    for ((i = 0; i < world; i++)); do
        GLOO_SOCKET_IFNAME=eth0 ip netns exec "$net-$i" timeout 300 unshare --pid --fork --kill-child --mount-proc "${@//RANK/$i}" >"$tmp/$i" &
        pids+=($!)
    done
    for i in "${pids[@]}"; do
        wait "$i" || {
            echo "bench: $side fails on $world hosts, or takes more than 5 minutes" >&2
            exit 1
        }
    done
    for ((i = 0; i < world; i++)); do cat "$tmp/$i"; done |
        awk -v what="$world $side" 'NR == 1 { s = $1 } { cpu += $2 } END { print what, s, cpu }' | tee -a "$tmp/results" >&2
}

for ((round = 0; round < rounds; round++)); do
    for world in $worlds; do
        turn "$world" ring "$tmp/ring" -rank RANK -world "$world" -address 10.77.0.1 -floats "$floats" -short="$short" -summed="${SUMMED:-false}" \
            -certificates "$tmp/certificates" -plaintext="$plaintext"
        turn "$world" gloo "$PYTHON" -W ignore "$root/bench/peers/gloo.py" RANK "$world" 10.77.0.1 "$floats" 5
    done
done

sort -k1,1n -k2,2 -k3,3g "$tmp/results" | awk -v json="$json" '
    { k = $1 " " $2; n[k]++; seconds[k, n[k]] = $3; cpu[k] += $4 }
    !($1 in known) { known[$1]; worlds[++count] = $1 }
    function median(k) { return (seconds[k, int((n[k] + 1) / 2)] + seconds[k, int(n[k] / 2) + 1]) / 2 }
    END {
        if (json) printf "{\"ranks\": {"
        for (i = 1; i <= count; i++) {
            ours = worlds[i] " ring"; gloo = worlds[i] " gloo"
            if (json) format = "%s\"%d\": {\"seconds\": %.4f, \"gloo_seconds\": %.4f, \"ratio\": %.3f, \"cpu_seconds\": %.3f, \"gloo_cpu_seconds\": %.3f}"
            else format = "%s%d ranks: %.3f s, gloo %.3f s, ratio %.2f; %.2f and %.2f processor seconds\n"
            printf format, (json && i > 1 ? ", " : ""), worlds[i], median(ours), median(gloo), median(gloo) / median(ours), cpu[ours] / n[ours], cpu[gloo] / n[gloo]
        }
        if (json) print "}}"
    }'
