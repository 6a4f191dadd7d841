package kube

import (
	"cmp"
	"context"
	"slices"
)

const claimKind = "PersistentVolumeClaim"

// obstacles returns the events of a namespace that can explain a pending pod, the most informative last: those of unbound claims, and
// then all other warnings by time. It ignores errors, which only leave less to report. The type object holds any kind of Kubernetes object.
func obstacles(ctx context.Context, namespace string) []object {
	warnings, _ := list(ctx, namespace, "events", "--field-selector", "type=Warning")
	warnings = slices.DeleteFunc(warnings, func(e object) bool { return e.InvolvedObject.Kind == claimKind })
	slices.SortStableFunc(warnings, byTime)
	claims, _ := list(ctx, namespace, "pvc")
	claims = slices.DeleteFunc(claims, func(c object) bool { return c.bound() })
	return append(claimEvents(ctx, namespace, claims...), warnings...)
}

// claimEvents returns the events that say why some claims have no volume, the most informative last.
//
// Kubernetes hands a claim to its provisioner with the Normal event ExternalProvisioning, and repeats that until there is a volume.
// If the provisioner is not installed, no other event follows.
func claimEvents(ctx context.Context, namespace string, claims ...object) []object {
	if len(claims) == 0 {
		return nil
	}
	// weight says how informative an event is. Events of weight 0 are dropped.
	weight := func(e object) int {
		if e.Type == "Warning" {
			return 3
		}
		return map[string]int{"Provisioning": 2, "ExternalProvisioning": 1}[e.Reason]
	}
	events, _ := list(ctx, namespace, "events", "--field-selector", "involvedObject.kind="+claimKind)
	events = slices.DeleteFunc(events, func(e object) bool {
		about := func(claim object) bool { return claim.Metadata.UID == e.InvolvedObject.UID } // an earlier claim may have had the same name
		return weight(e) == 0 || !slices.ContainsFunc(claims, about)
	})
	slices.SortStableFunc(events, func(a, b object) int { return cmp.Or(weight(a)-weight(b), byTime(a, b)) })
	return events
}

func byTime(a, b object) int { return cmp.Compare(a.LastTimestamp, b.LastTimestamp) }

// whyPending says what keeps a pod with some volumes from starting, and whether it has a node. The reason is empty if none is known.
// obstacles returns the events of the pod's namespace, as the function of that name does, and is called only if they are needed.
func whyPending(pod *object, volumes []Volume, obstacles func() []object) (why string, hasNode bool) {
	if pod.Status.Phase != "Pending" {
		return "", false
	}
	// The reasons are tried from the most specific on: a container that cannot start, the most informative event about the pod or about
	// a claim that it waits for, and last the scheduler's message.
	for _, c := range pod.Status.ContainerStatuses {
		if w := c.State.Waiting; w.Message != "" {
			return w.Reason + ": " + w.Message, true
		}
	}
	_, hasNode = pod.condition("PodScheduled", "True")
	for _, e := range slices.Backward(obstacles()) {
		about := e.InvolvedObject
		ofPod := about.Kind == "Pod" && about.Name == pod.Metadata.Name && e.Reason != "FailedScheduling"
		ofClaim := about.Kind == claimKind && !hasNode && slices.ContainsFunc(volumes, func(v Volume) bool { return v.Claim == about.Name })
		if ofPod || ofClaim {
			return e.Reason + ": " + e.Message, hasNode
		}
	}
	schedulerMessage, unscheduled := pod.condition("PodScheduled", "False")
	switch {
	case !unscheduled:
		return "", hasNode
	case waitsForClaim(schedulerMessage):
		return "its claim has no volume yet; a cluster without a default storage class needs --storage-class, or for a --volume a claim that names one: " + schedulerMessage, false
	}
	return "no node has room: " + schedulerMessage, false
}
