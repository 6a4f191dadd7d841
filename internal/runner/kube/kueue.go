package kube

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
)

const inQueue = "waits in its queue"

// queued is the state of a suspended Job, by its Workloads in Kueue. A Job that was resized has several.
func (f *Follower) queued(ctx context.Context, job *object) string {
	workloads, err := list(ctx, f.Namespace, "workloads.kueue.x-k8s.io", "-l", "kueue.x-k8s.io/job-uid="+job.Metadata.UID)
	if err != nil || len(workloads) == 0 { // Kueue has not seen the Job yet, or somebody else has suspended it
		return inQueue
	}
	slices.SortStableFunc(workloads, func(a, b object) int {
		return strings.Compare(b.Metadata.CreationTimestamp, a.Metadata.CreationTimestamp)
	})
	for _, w := range workloads {
		if w.whyGivenUp() != "" {
			continue
		}
		if why, waits := w.condition("QuotaReserved", "False"); waits {
			return inQueue + ": " + why
		}
		return inQueue
	}
	// Timestamps have whole seconds, so the first Workload may have been replaced by another from the same second.
	last := max(0, slices.IndexFunc(workloads, func(w object) bool { return !strings.HasPrefix(w.whyGivenUp(), "WorkloadSliceReplaced") }))
	return fmt.Sprintf("Kueue has given up on the Job (%s); delete it with '%s', and repeat this command to resume the run",
		workloads[last].whyGivenUp(), kubectlHint(ctx, f.Namespace, "delete", "job", job.Metadata.Name))
}

// whyGivenUp says why Kueue no longer tries to admit a Workload, or is empty. It has then finished or deactivated it, as after too
// many requeues.
func (o *object) whyGivenUp() string {
	inactive := o.Spec.Active != nil && !*o.Spec.Active
	var finished, evicted string
	for _, c := range o.Status.Conditions {
		text := cmp.Or(strings.Trim(c.Reason+": "+c.Message, ": "), c.Type)
		switch {
		case c.Status != "True":
		case c.Type == "Finished":
			finished = text
		case c.Type == "Evicted":
			evicted = text
		}
	}
	if inactive {
		return cmp.Or(finished, evicted, "its Workload is deactivated")
	}
	return finished
}
