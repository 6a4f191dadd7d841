package kube

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/message/event"
)

// provisioner is a kubectl with one claim, the file "claim". A class binds it only once a pod exists, and after it has been looked at twice.
// $REFUSAL is what the class says of ReadWriteMany, in an event that outlasts the claim; $ROOM is what the scheduler says of the pod.
const provisioner = `
many() { grep -q ReadWriteMany claim; }
case "$1 $2" in
"create -f") cat >new; if grep -q '"kind":"Pod"' new; then cp new pod; cat new >>pods; else mv new claim; rm -f looks; fi ;;
"delete pod") rm -f pod ;;
"delete pvc") [ ! -e pod ] && rm claim ;;
"get pvc")
	[ -e claim ] || exit 0
	echo >>looks; phase=Pending; uid=once
	! many || uid=many
	if [ -e pod ] && [ $(wc -l <looks) -gt 2 ] && { [ -z "$NEVER" ] || ! many; }; then phase=Bound; fi
	sed 's/"metadata":{/&"uid":"'$uid'",/; s/}$/,"status":{"phase":"'$phase'"}}/' claim ;;
"get pods") echo '{"items": [{"status": {"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False", "message": "'"$ROOM"'"}]}}]}' ;;
"get events") [ -z "$REFUSAL" ] || printf '{"items": [{"type": "Warning", "reason": "ProvisioningFailed", "message": %s, "involvedObject": {"uid": "many"}}]}' "$REFUSAL" ;;
esac`

func TestTheClaimIsSharedIfItsClassAllowsThat(t *testing.T) {
	for name, test := range map[string]struct {
		class, refusal, room string
		never                bool // a ReadWriteMany claim gets no volume
		mode, says           string
	}{
		"a shared class":       {class: "nfs", mode: "ReadWriteMany"},
		"a slow one":           {class: "nfs", refusal: "rpc error: code = DeadlineExceeded", mode: "ReadWriteMany"},
		"a new node":           {class: "multi-node", refusal: `failed to provision volume with StorageClass "multi-node": no topology key found`, mode: "ReadWriteMany"},
		"a class of GCE disks": {class: "pd", refusal: "specified multi writer with mount access type", never: true, mode: "ReadWriteOnce"},
		"a class of disks":     {class: "gp3", refusal: "code = InvalidArgument desc = Volume capabilities not supported", never: true, mode: "ReadWriteOnce", says: "all 2 pods run on one node"},
		"static volumes":       {class: "local", room: "2 node(s) didn't find available persistent volumes to bind", never: true, mode: "ReadWriteOnce", says: "no free one"},
		"a class that is none": {class: "x", refusal: `storageclass.storage.k8s.io "x" not found`, never: true, says: "no storage class x; name a storage class with --storage-class"},
		"no default class":     {says: "no default storage class"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			t.Setenv("XDG_CACHE_HOME", t.TempDir())
			scripted(t, provisioner)
			t.Setenv("ROOM", test.room)
			t.Setenv("REFUSAL", strings.TrimPrefix(fmt.Sprintf("%q", test.refusal), `""`))
			t.Setenv("NEVER", map[bool]string{true: "yes"}[test.never])
			var notes string
			s := Submission{StorageClass: test.class, Order: Order{Out: "runs"}, podCount: 2}
			s.GPUs, s.Timeout, s.testInterval = 1, time.Minute, time.Millisecond
			s.Events = func(e event.Event) { notes += e.Line() + "\n" }
			require.NoError(t, s.addClaim(t.Context()))
			job := Job{Pods: new(s.Pods)}

			_, err := s.provideClaim(t.Context())
			require.NoFileExists(t, "pod")
			if test.mode == "" {
				require.ErrorContains(t, err, test.says)
				require.Equal(t, cli.ExitUsage, cli.ExitCode(err))
				require.NoFileExists(t, "claim")
				require.Empty(t, s.Left(t.Context()))
				return
			}
			require.NoError(t, err)
			require.Contains(t, notes, test.says)
			require.Contains(t, contents(t, "claim"), `"accessModes":["`+test.mode+`"]`)
			require.Contains(t, contents(t, "claim"), `"storageClassName":"`+test.class+`"`)
			require.Equal(t, test.mode == "ReadWriteOnce", len(job.Pinned()) > 0)
			require.Contains(t, contents(t, "pods"), `"command":["sleep","0"]`)
			require.Contains(t, contents(t, "pods"), `"nvidia.com/gpu":"1"`)
		})
	}
}

// Of the events of claims, only those count whose claim still waits for its volume.
func TestAPendingClaimIsExplained(t *testing.T) {
	eventJSON := func(kind, reason, uid string) string {
		return fmt.Sprintf(`{"type": %q, "reason": %q, "message": "...", "involvedObject": {"kind": %q, "name": "data", "uid": %q}}`, kind, reason, claimKind, uid)
	}
	handed := eventJSON("Normal", "ExternalProvisioning", "new")
	for _, test := range []struct{ phase, events, want string }{
		{"Pending", handed, "ExternalProvisioning: ..."},
		{"Pending", eventJSON("Normal", "Provisioning", "new") + "," + handed, "Provisioning: ..."},
		{"Pending", eventJSON("Warning", "ProvisioningFailed", "new") + "," + handed, "ProvisioningFailed: ..."},
		{"Pending", eventJSON("Warning", "ProvisioningFailed", "old") + "," + eventJSON("Normal", "WaitForFirstConsumer", "new"), ""},
		{"Bound", handed, ""},
	} {
		scripted(t, fmt.Sprintf(`case $2 in pvc) echo '{"items": [{"metadata": {"uid": "new"}, "status": {"phase": %q}}]}' ;; events) echo '{"items": [%s]}' ;; esac`,
			test.phase, test.events))
		var pod object
		pod.Status.Phase = "Pending"
		why, _ := whyPending(&pod, []Volume{{Claim: "data"}}, func() []object { return obstacles(t.Context(), "team") })
		require.Equal(t, test.want, why)
	}
}

func contents(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(text)
}

func TestTheClassOfAClaimInUseCannotChange(t *testing.T) {
	scripted(t, `echo '{"spec": {"storageClassName": "nfs", "accessModes": ["ReadWriteMany"]}, "status": {"phase": "Bound"}}'`)
	same := Submission{hasCluster: true}
	require.NoError(t, same.addClaim(t.Context()))
	require.Empty(t, same.Pinned(), "the repeated command needs no flag")
	other := Submission{hasCluster: true, StorageClass: "gp3"}
	require.ErrorContains(t, other.addClaim(t.Context()), "leave out --storage-class to continue on it")
}
