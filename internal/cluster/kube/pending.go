package kube

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

// warnings returns the warning events of a namespace. Without them, only less is known.
func warnings(ctx context.Context, namespace string) []object {
	events, _ := list(ctx, namespace, "events", "--field-selector", "type=Warning")
	slices.SortStableFunc(events, func(a, b object) int { return cmp.Compare(a.LastTimestamp, b.LastTimestamp) })
	return events
}

// whyPending says what keeps a pod with some volumes from starting, and whether it has a node. The reason is empty if none is known.
func whyPending(pod *object, volumes []Volume, warnings func() []object) (why string, placed bool) {
	if pod.Status.Phase != "Pending" {
		return "", false
	}
	for _, c := range pod.Status.ContainerStatuses {
		if w := c.State.Waiting; w.Message != "" {
			return w.Reason + ": " + w.Message, true
		}
	}
	_, placed = pod.condition("PodScheduled", "True")
	for _, e := range slices.Backward(warnings()) {
		about := e.InvolvedObject
		ofPod := about.Kind == "Pod" && about.Name == pod.Metadata.Name && e.Reason != "FailedScheduling"
		ofClaim := about.Kind == "PersistentVolumeClaim" && !placed && slices.ContainsFunc(volumes, func(v Volume) bool { return v.Claim == about.Name })
		if ofPod || ofClaim {
			return e.Reason + ": " + e.Message, placed
		}
	}
	why, unscheduled := pod.condition("PodScheduled", "False")
	switch {
	case !unscheduled:
		return "", placed
	case strings.Contains(why, "unbound immediate PersistentVolumeClaims"):
		return "its claim has no volume yet; a cluster without a default storage class needs --storage-class, or for a --volume a claim that names one: " + why, false
	}
	return "no node has room: " + why, false
}
