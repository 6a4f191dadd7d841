package kube

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
)

const inQueue = "waits in its queue"

// queued returns the words with which the Follower shows the state of a suspended Job. Kueue keeps a Job suspended until it admits the
// Job's Workload, the object that asks for quota. A Job that was resized has several Workloads.
func (f *Follower) queued(ctx context.Context, job *object) string {
	workloads, err := list(ctx, f.Namespace, "workloads.kueue.x-k8s.io", "-l", "kueue.x-k8s.io/job-uid="+job.Metadata.UID)
	if err != nil || len(workloads) == 0 { // Kueue has not seen the Job yet, or somebody else has suspended it
		return inQueue
	}
	// The newest Workload that Kueue has not given up on describes the Job.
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
	// Kueue has given up on all Workloads, and the reason is that of the newest. Timestamps have whole seconds, so the first in the list
	// may have been replaced by another from the same second. If all were replaced, the first is taken.
	notReplaced := func(w object) bool { return !strings.HasPrefix(w.whyGivenUp(), "WorkloadSliceReplaced") }
	newest := max(0, slices.IndexFunc(workloads, notReplaced))
	return fmt.Sprintf("Kueue has given up on the Job (%s); delete it with '%s', and repeat this command to resume the run",
		workloads[newest].whyGivenUp(), kubectlHint(ctx, f.Namespace, "delete", "job", job.Metadata.Name))
}

// whyGivenUp says why Kueue no longer tries to admit a Workload, or is empty if it still does. Kueue gives up by finishing a Workload,
// or by deactivating it, as after too many requeues. An eviction alone only puts the Workload back into the queue.
func (o *object) whyGivenUp() string {
	inactive := o.Spec.Active != nil && !*o.Spec.Active
	var finished, evicted string
	for _, c := range o.Status.Conditions {
		if c.Status != "True" {
			continue
		}
		text := cmp.Or(strings.Trim(c.Reason+": "+c.Message, ": "), c.Type)
		switch c.Type {
		case "Finished":
			finished = text
		case "Evicted":
			evicted = text
		}
	}
	if inactive {
		return cmp.Or(finished, evicted, "its Workload is deactivated")
	}
	return finished
}
