#!/usr/bin/env bash
# Does on a Kubernetes cluster what the beginning of docs/guides/kubernetes.md says, with the role edit in an empty namespace with restricted
# pods: trains on a local folder, fine-tunes that run while its leader is killed, and trains the paper's table with a tiny model.
# Every run must have the parameters of this machine, nothing may be left, and the files of a colleague must keep their owner and mode.
#
#   scripts/kube-test-empty.sh CONTEXT        # of kubectl; make kube-test CONTEXT=NAME
#
# NAMESPACE with the suffix -empty is made and deleted (metrix-test). METRIX_IMAGE names the image, if the nodes do not have
# metrix-worker:dev.
set -euo pipefail
cd "$(dirname "$0")/.."
suffix=empty
. scripts/kube-test-namespace.sh

metrix data synth sop --classes 24 --images 10 --side 32 >&2
tail -n +2 sop/Ebay_train.txt | while read -r _ class _ file; do
    mkdir -p "photos/$class"
    cp "sop/$file" "photos/$class/"
done
# A tiny model stands in for the pretrained one. The processor instructions are fixed, so that this machine can repeat what the nodes compute.
echo '{name: start, data: {size: 24, resize: 28}, model: {arch: conv4, width: 8, dim: 32, norm: group}, train: {steps: 2}}' >start.yaml
metrix train start.yaml --data sop --out start >log
isa=(--set engine.isa=avx2)
pods=(--image "$image" --cpu 500m --memory 1Gi --timeout 10m --wait)

# await PATTERN waits until the command in the background has printed it.
await() {
    local end=$((SECONDS + 600))
    until grep -Eq "$1" wait; do
        kill -0 "$waiting" && [ $SECONDS -lt $end ] || fail "no line matches '$1': $(cat wait)"
        sleep 0.2
    done
}
# kill_leader JOB deletes by force the pod that prints the steps.
kill_leader() {
    local pod
    for pod in $(kubectl get pods -l "batch.kubernetes.io/job-name=$1" -o name); do
        if kubectl logs "$pod" | grep '^  step [0-9]* of ' >/dev/null; then
            kubectl delete "$pod" --grace-period=0 --force >&2
            return
        fi
    done
    fail "the Job $1 has no leader"
}

say "a local folder becomes a local run"
head=(photos --set model.pretrained=start "${isa[@]}")
metrix job "${head[@]}" "${pods[@]}" >&2
metrix train "${head[@]}" --out here/photos >log
same here/photos runs/photos
empty

say "the command is repeated, and then on other images"
metrix job "${head[@]}" "${pods[@]}" | grep "Nothing was trained" >&2
class=$(find photos -mindepth 1 -maxdepth 1 -print -quit)
mv "$class" away
if metrix job "${head[@]}" "${pods[@]}" 2>log; then fail "the old model passed for one of other images"; fi
grep "another name" log >&2
mv away "$class"
empty

say "fine-tuning on two pods, while the command is interrupted and the leader is killed"
tune=(photos --from runs/photos --set name=tuned --set train.steps=1500 --set train.eval_every_epochs=0 --set train.patience=0
    --set optimizer.lr=3e-3 --set optimizer.trunk_lr_scale=1 --set data.refit=no "${isa[@]}")
metrix job "${tune[@]}" --workers 2 "${pods[@]}" >wait & waiting=$!
await 'on 2 pod.*step'
kill $waiting
wait $waiting || true
grep "left .*claim" wait >&2 || fail "the command has not named what it leaves: $(cat wait)"
kill_leader tuned
metrix job "${tune[@]}" --workers 2 "${pods[@]}" | tee wait >&2
grep -q "takes over" wait || fail "no pod has taken over"
metrix train "${tune[@]}" --out here/tuned >log
same here/tuned runs/tuned
empty

say "the paper's table, while the pod of one row is killed"
tiny=(paper/sop --data sop --set train.steps=2 --set model.arch=conv4 --set model.width=8 --set model.dim=16 --set model.pretrained=
    --set data.size=16 --set data.resize=18 --set data.decoder=go "${isa[@]}")
metrix job "${tiny[@]}" "${pods[@]}" >wait & waiting=$!
await 'getting ready|training on'
row=$(grep -E -m 1 'getting ready|training on' wait | cut -d: -f1)
kubectl delete pod -l "batch.kubernetes.io/job-name=$row" --grace-period=0 --force >&2
wait $waiting || fail "$(cat wait)"
cat wait >&2
grep -Eq 'contrastive.baseline.*74\.9' runs/sweep/table.md || fail "the table lacks the published scores"
metrix sweep "${tiny[@]}" --out here/sweep >log
hashes='[.rows[] | [.name, .runs[].parameter_hash, .recall]]'
diff <(jq "$hashes" here/sweep/table.json) <(jq "$hashes" runs/sweep/table.json) >&2 || fail "the table differs from that of this machine"
say "all $(jq '.rows | length' runs/sweep/table.json) rows have the parameters of this machine"
empty

say "a claim with the private files of a colleague"
kubectl apply -f - >&2 <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: team}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
END
colleague() {
    sed "s#IMAGE#$image#; s#CLAIM#team#; s/65532/1000/; $1" "$checkout/deploy/k8s/files.yaml" | kubectl apply -f - >&2
    kubectl wait --for=condition=Ready pod/files --timeout=5m >&2
    kubectl exec files -- sh -c "$2; stat -c '%n %u:%g %a' /volume /volume/private /volume/runs"
    kubectl delete pod files >&2
}
colleague 's/# fsGroup/fsGroup/' 'echo mine >/volume/private; chmod 600 /volume/private; mkdir -m 700 /volume/runs' >before
onto=(--volume team:/team --out /team/runs)
metrix job start.yaml --set data.synth.classes=16 "${onto[@]}" --image "$image" | kubectl apply --dry-run=server --warnings-as-errors -f - >&2
metrix job "${head[@]}" "${onto[@]}" "${pods[@]}" >&2
metrix fetch /team/runs/photos fetched --volume team:/team --image "$image" >&2
same here/photos fetched
colleague '' true >after
diff before after >&2 || fail "files of others have changed their owner or mode"
say "the colleague's files are as they were"
