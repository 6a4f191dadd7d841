package kube

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// workload was created in some second, and has conditions of the form "TYPE STATUS REASON".
func workload(second int, active bool, conditions ...string) string {
	var all []string
	for _, c := range conditions {
		words := strings.Fields(c)
		all = append(all, fmt.Sprintf(`{"type": %q, "status": %q, "reason": %q, "message": "text of %[3]s"}`, words[0], words[1], words[2]))
	}
	return fmt.Sprintf(`{"metadata": {"creationTimestamp": "2026-01-02T03:04:0%dZ"}, "spec": {"active": %t}, "status": {"conditions": [%s]}}`,
		second, active, strings.Join(all, ","))
}

func TestWhatKueueSaysOfASuspendedJob(t *testing.T) {
	const givenUp = "Kueue has given up on the Job (%s); delete it with 'kubectl -n team delete job demo', and repeat this command to resume the run"
	replaced := workload(1, true, "QuotaReserved True Reserved", "Finished True WorkloadSliceReplaced")
	for name, test := range map[string]struct {
		workloads []string
		want      string
	}{
		"not seen":            {nil, inQueue},
		"just admitted":       {[]string{workload(1, true, "QuotaReserved True Reserved")}, inQueue},
		"preempted":           {[]string{workload(1, true, "Evicted True Preempted", "QuotaReserved False Pending")}, inQueue + ": text of Pending"},
		"resized":             {[]string{replaced, workload(2, true, "QuotaReserved False Pending")}, inQueue + ": text of Pending"},
		"an older one waits":  {[]string{workload(1, true), workload(2, true, "Finished True OutOfSync")}, inQueue},
		"failed to start":     {[]string{replaced, workload(2, true, "Finished True FailedToStart")}, fmt.Sprintf(givenUp, "FailedToStart: text of FailedToStart")},
		"in the same second":  {[]string{replaced, workload(1, true, "Finished True FailedToStart")}, fmt.Sprintf(givenUp, "FailedToStart: text of FailedToStart")},
		"requeued too often":  {[]string{workload(1, false, "Evicted True Deactivated", "QuotaReserved False Pending")}, fmt.Sprintf(givenUp, "Deactivated: text of Deactivated")},
		"deactivated by hand": {[]string{workload(1, false)}, fmt.Sprintf(givenUp, "its Workload is deactivated")},
	} {
		t.Run(name, func(t *testing.T) {
			fakeCluster(t, nil, map[string]string{"get": `{"items": [` + strings.Join(test.workloads, ",") + `]}`})
			var job object
			job.Metadata.Name = "demo"
			require.Equal(t, test.want, (&Follower{Namespace: "team"}).queued(t.Context(), &job))
		})
	}
}
