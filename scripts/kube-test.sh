#!/usr/bin/env bash
# Does on a Kubernetes cluster what docs/guides/control-plane.md says, in a namespace of its own with a quota and restricted pods: installs
# the chart, trains, fetches the run with its report, trains on a volume, and fine-tunes that model while a pod is killed in the refit.
# Then pods fail during a long run, while the keys of the object store and
# all certificates end after minutes and are replaced. Every loss and evaluation, and the parameters, must be those of this machine.
# Prints the longest time without a step after each failure, to about a second.
#
#   scripts/kube-test.sh CONTEXT        # of kubectl; make kube-test CONTEXT=NAME
#
# NAMESPACE is made and deleted (metrix-test). COORDINATOR_IMAGE and METRIX_IMAGE name the images, if the nodes do not have
# metrix-coordinator:dev and metrix-worker:dev. A node is drained only if one has the label metrix.dev/kube-test=drain, and then
# switched off if LOSE is a command that does. NEXT is the image to which the coordinators change. SHARED_CLASS is a
# storage class with ReadWriteMany, if the default one has not.
set -euo pipefail
cd "$(dirname "$0")/.."
context=${1:-}
[ -n "$context" ] || { echo "usage: make kube-test CONTEXT=NAME; kubectl config get-contexts lists the names" >&2; exit 64; }
export METRIX_NAMESPACE=${NAMESPACE:-metrix-test}
tmp=$(mktemp -d)
say() { printf '%s  %s\n' "$(date +%T)" "$*" >&2; }
fail() { echo "kube-test: $*" >&2; exit 1; }
k() { kubectl -n "$METRIX_NAMESPACE" "$@"; }
kubectl config view --context "$context" --minify --flatten --raw >"$tmp/kubeconfig"
export KUBECONFIG=$tmp/kubeconfig # no command below can reach another cluster
k create namespace "$METRIX_NAMESPACE" >&2 || fail "delete that namespace first, or name another one with NAMESPACE"

finish() {
    code=$?
    trap '' INT TERM
    [ $code = 0 ] || k get pods,events >&2 || true
    jobs -p | xargs -r kill 2>/dev/null || true
    [ -z "${node:-}" ] || k uncordon "$node" >&2 || true
    k delete job --all --timeout=2m >&2 || true # before the namespace (docs/guides/control-plane.md)
    k delete namespace "$METRIX_NAMESPACE" --timeout=5m >&2 || true
    rm -rf "$tmp"
}
trap finish EXIT
trap 'exit 130' INT TERM

# The model is small. Its processor instructions are fixed, so that this machine can repeat what the nodes compute.
recipe=(recipes/demo.yaml --set compare=none --set train.eval_every_epochs=0 --set engine.isa=avx2 --set model.width=8
    --set data.size=24 --set data.resize=28 --set data.synth.classes=32 --set data.synth.test_classes=40 --set data.synth.side=32 --set batch.images=2)
job() { bin/metrix job "${recipe[@]}" --set "name=$1" --set "train.steps=$2" --out "s3://${3:-metrix}/runs" --workers 2 --cpu 100m --memory 512Mi "${@:4}"; }
# here NAME STEPS trains on this machine, with one worker.
here() { exec bin/metrix train "${recipe[@]}" --set "name=$1" --set "train.steps=$2" --workers 1 --out "$tmp/$1" >"$tmp/log" 2>&1; }

# fetch NAME copies a run of the cluster to this machine.
fetch() {
    bin/metrix fetch "s3://metrix/runs/$1" "$tmp/cluster-$1" >&2
    grep -q "$1" "$tmp/cluster-$1/report.html"
}

# facts FOLDER STEPS are what must be the same: each loss and evaluation up to a step. Steps that were repeated count once.
facts() {
    jq -c --argjson last "$2" 'select(.loss and .step <= $last) | [.step, .loss]' "$1/steps.jsonl" | sort -u
    jq -c --argjson last "$2" 'select(.evaluation and .step <= $last) | [.step, .evaluation.metrics]' "$1/steps.jsonl" | sort -u
}
# same NAME STEPS holds a run of the cluster against that of this machine.
same() {
    facts "$tmp/$1" "$2" >"$tmp/expected"
    facts "$tmp/cluster-$1" "$2" >"$tmp/actual"
    diff "$tmp/expected" "$tmp/actual" >&2 || fail "the run on the cluster differs from that of this machine"
    [ "$(wc -l <"$tmp/actual")" -gt "$2" ] || fail "the log of run $1 lacks steps"
    say "all $2 losses are those of this machine"
}

say "a team's namespace: quota, restricted pods, the chart"
k label namespace "$METRIX_NAMESPACE" pod-security.kubernetes.io/enforce=restricted >&2
k create quota team --hard=requests.cpu=4,limits.cpu=16,requests.memory=8Gi,limits.memory=24Gi,pods=20 >&2
image=${METRIX_IMAGE:-metrix-worker:dev}
unset METRIX_IMAGE # Jobs take it from the chart
few="{requests: {cpu: 50m}, limits: {cpu: 1}}"
cat >"$tmp/values.yaml" <<END
objectStore: true
coordinator: {image: "${COORDINATOR_IMAGE:-metrix-coordinator:dev}", resources: $few}
nats: {resources: $few}
s3: {resources: $few}
worker: {image: "$image"}
END
certs() { bin/metrix certs "$tmp/certs" --kubernetes --namespace "$METRIX_NAMESPACE" "$@" | k apply -f -; }
certs >&2
helm upgrade --install metrix "$(scripts/kube-chart.sh)" --namespace "$METRIX_NAMESPACE" --values "$tmp/values.yaml" >&2
k rollout status statefulset coordinator --timeout=10m >&2

say "a run from the command to the report"
job small 200 metrix --wait >&2
fetch small
(here small 200) || fail "$(tail -n 3 "$tmp/log")"
same small 200
[ "$(jq .parameter_hash "$tmp/small/result.json")" = "$(jq .parameter_hash "$tmp/cluster-small/result.json")" ] || fail "the parameters differ"

say "the API server accepts a Job with eight GPUs"
echo '{metadata: {labels: {team: vision}}, spec: {serviceAccountName: trainer, tolerations: [{key: spot, operator: Exists}]}}' >"$tmp/pod.yaml"
k create serviceaccount trainer >&2
bin/metrix job demo --set compare=none --set batch.shards=8 --workers 1 --devices 8 --queue gpus --patch "$tmp/pod.yaml" --out s3://metrix/runs |
    k apply --dry-run=server --warnings-as-errors -o json -f - |
    jq -e '.spec.template.spec | .containers[0].resources.limits["nvidia.com/gpu"] == "8" and (.tolerations | length) == 2' >/dev/null

say "a run on a volume, with duplicate images"
bin/metrix data synth "$tmp/synth" --classes 24 --images 10 --side 32 >&2
photos=$tmp/photos
tail -n +2 "$tmp/synth/Ebay_train.txt" | while read -r _ class _ file; do
    mkdir -p "$photos/$class"
    cp "$tmp/synth/$file" "$photos/$class/"
    cp "$tmp/synth/$file" "$photos/$class/copy.${file##*.}"
done
k apply -f - >&2 <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: shared}
spec: {accessModes: [ReadWriteMany], storageClassName: ${SHARED_CLASS:-null}, resources: {requests: {storage: 1Gi}}}
END
sed "s#IMAGE#$image#; s#CLAIM#shared#; s/# fsGroup/fsGroup/" deploy/k8s/files.yaml | k apply -f - >&2
k wait --for=condition=Ready pod/files --timeout=5m >&2
k cp "$photos" files:/volume/photos
cat >"$tmp/start.yaml" <<END
name: start
data: {size: 24, resize: 28}
model: {arch: conv4, width: 8, dim: 32, norm: group}
train: {steps: 2}
engine: {isa: avx2}
END
mounted=(--volume shared:/data --patch "$tmp/pod.yaml" --cpu 300m --memory 512Mi --wait)
# delivers NAME compares the parameters and test scores of a run and its refit, and looks for them in the output of --wait.
delivers() {
    local facts='[.finished, .parameter_hash, .test, .refit.parameter_hash]'
    diff <(jq "$facts" "$tmp/$1/result.json") <(jq "$facts" "$tmp/cluster-$1/result.json") >&2 || fail "run $1 differs from that of this machine"
    grep "parameters $(jq -r '(.refit // .).parameter_hash[:16]' "$tmp/$1/result.json")" "$tmp/wait" >&2 || fail "--wait printed no summary"
}
bin/metrix train "$tmp/start.yaml" --data "$photos" --out "$tmp/start" >"$tmp/log"
bin/metrix job "$tmp/start.yaml" --data /data/photos --out /data/runs --workers 2 "${mounted[@]}" | tee "$tmp/wait" >&2
k cp files:/volume/runs/start "$tmp/cluster-start" >&2
k delete pod files >&2
delivers start

say "fine-tuning, whose only pod is killed during the refit"
tune=(--set name=tuned --set train.steps=200 --set train.eval_every_epochs=0 --set train.checkpoint_every_steps=20
    --set optimizer.lr=3e-3 --set optimizer.trunk_lr_scale=1 --set engine.isa=avx2 --workers 1)
for pack in "$tmp/pack" s3://metrix/photos; do bin/metrix data pack "$photos" "$pack" --side 0 >&2; done
bin/metrix train "$tmp/pack" --from "$tmp/start" --out "$tmp/tuned" "${tune[@]}" >"$tmp/log"
: >"$tmp/wait"
timeout 15m bin/metrix job s3://metrix/photos --from /data/runs/start --out s3://metrix/runs "${tune[@]}" "${mounted[@]}" >"$tmp/wait" & waiting=$!
until [ "$(grep -c refitting "$tmp/wait")" -ge 2 ]; do
    kill -0 $waiting || fail "no refit was seen: $(cat "$tmp/wait")"
    sleep 0.2
done
k delete pod -l batch.kubernetes.io/job-name=tuned --grace-period=0 --force >&2
wait $waiting || fail "$(cat "$tmp/wait")"
cat "$tmp/wait" >&2
fetch tuned
delivers tuned
k exec coordinator-0 -- metrix runs --json | jq -e 'map(select(.run | startswith("tuned")).generation) | .[1] > .[0]' >/dev/null ||
    fail "the refit was not interrupted"
k exec coordinator-0 -- metrix runs remove tuned >"$tmp/runs"
if grep tuned "$tmp/runs"; then fail "the refit was not removed with its run"; fi

say "keys and certificates that are replaced every minute"
key() { k get secret s3 -o "go-template={{.data.$1 | base64decode}}"; }
own=("$(key AWS_ACCESS_KEY_ID)" "$(key AWS_SECRET_ACCESS_KEY)")
store() { k exec s3-0 -- versitygw admin --access "${own[0]}" --secret "${own[1]}" --endpoint-url http://127.0.0.1:7070 "$@"; }
k set env statefulset s3 "ROOT_ACCESS_KEY_ID=${own[0]}" "ROOT_SECRET_ACCESS_KEY=${own[1]}" VGW_IAM_DIR=/attributes VGW_IAM_CACHE_DISABLE=true >&2
k rollout status statefulset s3 >&2
# renew N gives the store and the workers the Nth key, and ends the one before the last. All programs get certificates that end soon.
renew() {
    certs --renew 3m
    local secret=secret-$1-$RANDOM$RANDOM$RANDOM
    store create-user --access "key-$1" --secret "$secret" --role admin
    printf '[default]\naws_access_key_id = key-%s\naws_secret_access_key = %s\n' "$1" "$secret" >"$tmp/credentials"
    k create secret generic storage --from-literal=AWS_ENDPOINT_URL=http://s3:7070 --from-literal=AWS_REGION=us-east-1 \
        --from-file="$tmp/credentials" --dry-run=client -o yaml | k apply -f -
    [ "$1" -le 2 ] || store delete-user --access "key-$(($1 - 2))"
}
renew 1 >&2

say "a wrong bucket fails at once, with the reason"
if job wrong 200 nowhere --wait >"$tmp/wrong"; then fail "a bucket that does not exist was accepted"; fi
grep "failed: .*the bucket does not exist" "$tmp/wrong" >&2

for ((i = 2; ; i++)); do sleep 60; renew $i; done >"$tmp/keys" 2>&1 & keys=$!

say "a long run"
steps=100000
job faults $steps | k apply -f - >&2

# watch writes a line with the time, the step, the number of workers and the leading coordinator whenever one of the
# coordinators answers.
watch() {
    local i line='.leader as $leader | .runs[] | select(.run == "faults") | "\(now) \(.step) \(.members | length) \($leader)"'
    while sleep 0.3; do
        for i in 0 1 2; do
            k exec "coordinator-$i" --request-timeout=5s -- metrix status --json 2>/dev/null | jq -er "$line" && break
        done
    done
}
look() { read -r _ step members leader < <(tail -n 1 "$tmp/seen"; echo 0 0 0 none); }
watch >"$tmp/seen" & watcher=$!
end=$((SECONDS + 300))
until look; [ "$step" -gt 0 ]; do
    [ $SECONDS -lt $end ] || fail "no coordinator says that the run trains: $(k exec coordinator-0 -- metrix status 2>&1 | tail -n 2)"
    sleep 0.5
done

# during WORKERS FAULT COMMAND... lets a fault happen, waits until the run has gone on for a while and again has as many
# workers, and prints the longest pause.
during() {
    look
    local before=$step begin end=$((SECONDS + 300))
    say "$2"
    begin=$(date +%s.%N)
    "${@:3}" >&2
    until look; [ "$step" -ge $((before + 20)) ] && [ "$members" = "$1" ]; do
        [ $SECONDS -lt $end ] || fail "the run did not go on with $1 workers after: $2"
        sleep 0.5
    done
    awk -v begin="$begin" -v what="$2" '$2 > step { if ($1 > begin && $1 - last > most) most = $1 - last; last = $1; step = $2 }
        END { printf "| %s | %.1f s |\n", what, most }' "$tmp/seen" | tee -a "$tmp/table" >&2
}
scale() { job faults $steps metrix --workers "$1" | k apply -f -; }
during 2 "a worker killed" k delete pod -l batch.kubernetes.io/job-completion-index=0,batch.kubernetes.io/job-name=faults --grace-period=0 --force
during 2 "the leading coordinator killed" k delete pod "$leader" --grace-period=0 --force
during 2 "a NATS server killed" k delete pod nats-0 --grace-period=0 --force
during 4 "2 workers become 4" scale 4
during 2 "4 workers become 2" scale 2
node=$(k get nodes -l metrix.dev/kube-test=drain -o name | head -n 1 | cut -d/ -f2)
if [ -n "$node" ]; then
    during 2 "a node drained" k drain "$node" --pod-selector=app.kubernetes.io/name=metrix --delete-emptydir-data --timeout=5m
    k uncordon "$node" >&2
fi
restart() {
    if [ -n "${NEXT:-}" ]; then k set image statefulset coordinator "coordinator=$NEXT"; else k rollout restart statefulset coordinator; fi
    k rollout restart statefulset nats
    k rollout status statefulset coordinator
    k rollout status statefulset nats
}
during 2 "coordinators and NATS servers replaced" restart
again() { k delete job faults && job faults $steps | k apply -f -; }
during 2 "the Job deleted and made again" again
# A key ends with the second replacement after it. However quick the faults were, these workers outlive the one that they began with.
replaced() { grep -c secret/storage "$tmp/keys" || true; }
outlive() {
    local enough=$(($(replaced) + 2))
    until [ "$(replaced)" -ge $enough ]; do
        kill -0 $keys || fail "$(tail -n 3 "$tmp/keys")"
        sleep 1
    done
    sleep 10 # in which the store refuses it
}
during 2 "the key of the object store ended" outlive
lose() { $LOSE; k taint node "$node" node.kubernetes.io/out-of-service=nodeshutdown:NoExecute; }
[ -z "${LOSE:-}" ] || during 2 "the node lost" lose

say "the run is stopped, fetched and forgotten"
k delete job faults --cascade=foreground >&2 # the workers upload their log as they stop
kill $watcher $keys
fetch faults
last=$(jq -s 'map(.step) | max' "$tmp/cluster-faults/steps.jsonl")
[ "$last" -ge "$step" ] || fail "the log ends with step $last, but the run has done $step"
(here faults $steps) & reference=$!
until [ "$(jq -R 'fromjson? | .step' "$tmp/faults/steps.jsonl" 2>/dev/null | tail -n 1)" -gt "$last" ] 2>/dev/null; do
    kill -0 $reference || fail "$(tail -n 3 "$tmp/log")"
    sleep 1
done
kill $reference
same faults "$last"
k exec coordinator-0 -- metrix runs remove faults | tee "$tmp/runs" >&2
if grep -q faults "$tmp/runs"; then fail "the run was not removed"; fi
printf '\nTimes that keys and certificates were replaced: %s\n\n| failure | longest time without a step |\n|---|---|\n' "$(replaced)"
cat "$tmp/table"
