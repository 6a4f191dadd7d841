package kube

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"sigs.k8s.io/yaml"
)

// This file makes the manifest of a Temporary pod, which sleeps while the command works on the cluster's volumes through it. A Visit says
// what the command needs of that pod. Both types are in temporary.go.

// idlePatch turns a Job's pod template into a pod of its own, whose name replaces %s. A null deletes a field, so the pod leaves the
// workers' queue and loses their command. Temporary.idle then gives it a sleep of 6 hours, so that the pod ends by itself if the command
// that uses it is killed and never repeated. Until then the pod must not keep its node from being removed: an autoscaler spares a pod
// without a controller, unless it is marked as safe to evict.
const idlePatch = `{apiVersion: v1, kind: Pod, metadata: {name: %s, labels: {kueue.x-k8s.io/queue-name: null},
  annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict: "true"}}, spec: {terminationGracePeriodSeconds: 1,
  containers: [{name: worker, command: null, args: null, resources: {requests: {ephemeral-storage: null}}}]}}`

// resources returns the temporary pod's cores and memory, given the workers' values from the flags. They never exceed a worker's, so a
// LimitRange that admits workers admits this pod too.
func (v Visit) resources(cpu, memory string) (string, string) {
	if v.Computes { // A pod that plans or summarises runs takes a worker's memory, and at most two cores.
		return smallestQuantity(cmp.Or(cpu, "1"), "2"), cmp.Or(memory, fmt.Sprint(leastMemoryGiB, "Gi"))
	}
	return smallestQuantity("500m", cpu), smallestQuantity("1Gi", memory)
}

// smallestQuantity returns the smallest of some Kubernetes quantities. It ignores invalid values in others.
func smallestQuantity(first string, others ...string) string {
	for _, text := range others {
		if n := parseQuantity(text); n > 0 && n < parseQuantity(first) {
			first = text
		}
	}
	return first
}

// manifest returns the temporary pod as JSON. It is derived from the pod template of a worker, so it has the same volumes, and
// the user's patch applies to it too.
func (t *Temporary) manifest() (string, error) {
	text, err := t.job.manifest()
	var job struct{ Spec struct{ Template fields } }
	var patch fields
	if err := errors.Join(err, yaml.Unmarshal(text, &job), yaml.Unmarshal(fmt.Appendf(nil, idlePatch, t.name), &patch)); err != nil {
		return "", err
	}
	pod, _ := merge(job.Spec.Template, patch).(fields)
	spec, _ := pod["spec"].(fields)
	if t.offGPUNodes {
		leaveGPUNodes(spec)
	}
	containers, _ := spec["containers"].([]any)
	for _, c := range containers {
		if worker, _ := c.(fields); nameOf(worker) == "worker" {
			t.idle(worker)
		}
	}
	text, _ = json.Marshal(pod) // the pod was decoded from JSON
	return string(text), nil
}

// idle makes the container sleep, and sets its requests equal to its limits. It gets the cores and memory of t.job, or less
// if the user's patch has given the workers less.
func (t *Temporary) idle(container fields) {
	container["command"] = []string{"sleep", "6h"}
	// A pod that only makes its claim get a volume has nothing to wait for.
	if t.podNeeds.Binds {
		container["command"] = []string{"sleep", "0"}
	}
	resources, _ := container["resources"].(fields)
	requests, _ := resources["requests"].(fields)
	limits, _ := resources["limits"].(fields)
	ownResources := fields{}
	for name, text := range map[string]string{"cpu": t.job.CPU, "memory": t.job.Memory} {
		ownResources[name] = smallestQuantity(text, fmt.Sprint(requests[name]), fmt.Sprint(limits[name]))
	}
	// With t.job.Idle, the pod takes no GPU. The names of GPUs and other extended resources have a slash, as in nvidia.com/gpu.
	if t.job.Idle {
		isDevice := func(name string, _ any) bool { return strings.Contains(name, "/") }
		maps.DeleteFunc(requests, isDevice)
		maps.DeleteFunc(limits, isDevice)
	}
	container["resources"] = fields{"requests": merge(requests, ownResources), "limits": merge(limits, ownResources)}
}
