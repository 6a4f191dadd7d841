# shellcheck shell=bash
# The beginning of a test on a Kubernetes cluster, which sources this file in the checkout with its own arguments, after setting suffix.
# It makes an empty namespace with restricted pods, which is deleted at the end, and goes on in a temporary folder as a user with the role edit.
context=${1:-}
[ -n "$context" ] || { echo "usage: make kube-test CONTEXT=NAME; kubectl config get-contexts lists the names" >&2; exit 64; }
checkout=$PWD namespace=${NAMESPACE:-metrix-test}-$suffix image=${METRIX_IMAGE:-metrix-worker:dev}
unset METRIX_IMAGE METRIX_NAMESPACE
PATH=$checkout/bin:$PATH
tmp=$(mktemp -d)
say() { printf '%s  %s\n' "$(date +%T)" "$*" >&2; }
fail() { echo "kube-test: $*" >&2; exit 1; }
admin() { kubectl --kubeconfig "$tmp/admin" -n "$namespace" "$@"; }
kubectl config view --context "$context" --minify --flatten --raw >"$tmp/admin"
admin create namespace "$namespace" >&2 || fail "delete that namespace first, or name another one with NAMESPACE"

finish() {
    code=$?
    trap '' INT TERM
    [ $code = 0 ] || admin get pods,pvc,events >&2 || true
    jobs -p | xargs -r kill 2>/dev/null || true
    admin delete job --all --timeout=2m >&2 || true # before the namespace (docs/guides/control-plane.md)
    admin delete namespace "$namespace" --timeout=5m >&2 || true
    rm -rf "$tmp"
}
trap finish EXIT
trap 'exit 130' INT TERM

say "an empty namespace with restricted pods, and a user with the role edit"
admin label namespace "$namespace" pod-security.kubernetes.io/enforce=restricted >&2
admin create serviceaccount researcher >&2
admin create rolebinding researcher --clusterrole edit --serviceaccount "$namespace:researcher" >&2
cp "$tmp/admin" "$tmp/user"
export KUBECONFIG=$tmp/user # no command below can reach another cluster
kubectl config set-credentials researcher --token "$(admin create token researcher --duration 2h)" >&2
kubectl config set-context --current --user researcher --namespace "$namespace" >&2

cd "$tmp"
# same HERE THERE compares the parameters and test scores of a run of this machine and one of the cluster, and of their refits.
same() {
    local facts='[.finished, .parameter_hash, .test, .refit.parameter_hash]'
    diff <(jq "$facts" "$1/result.json") <(jq "$facts" "$2/result.json") >&2 || fail "$2 differs from the run of this machine"
    [ -s "$2/report.html" ] || fail "$2 has no report"
    say "$2 has the parameters of this machine: $(jq -r '.parameter_hash[:16]' "$2/result.json")"
}
empty() { [ -z "$(kubectl get jobs,pods,pvc -o name)" ] || fail "something is left in the cluster"; }
