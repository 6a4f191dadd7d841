package kube

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
)

// GKE Autopilot makes a node for what a pod selects, and its admission webhook refuses pods whose selectors and requests disagree.

// machineLabel finds the labels that select a kind of machine or GPU.
var machineLabel = regexp.MustCompile(`(cloud\.google|nvidia)\.com/`)

// leaveGPUNodes removes from a pod's spec the tolerations, selectors and affinities that would put it on a node with GPUs.
func leaveGPUNodes(spec fields) {
	namesMachine := func(value any) bool { return machineLabel.MatchString(fmt.Sprint(value)) }
	if tolerations, ok := spec["tolerations"].([]any); ok {
		spec["tolerations"] = slices.DeleteFunc(tolerations, namesMachine)
	}
	selector, _ := spec["nodeSelector"].(fields)
	maps.DeleteFunc(selector, func(label string, _ any) bool { return namesMachine(label) })
	affinity, _ := spec["affinity"].(fields)
	if namesMachine(affinity["nodeAffinity"]) {
		delete(affinity, "nodeAffinity")
	}
}

// withAutopilotRemedy extends a refusal of Autopilot's webhook with the flag that helps. Other errors stay as they are.
func withAutopilotRemedy(err error) error {
	switch {
	case lacksGPUModel(err):
		return fmt.Errorf("%w; name the GPU, as in --node-selector cloud.google.com/gke-accelerator=nvidia-l4", err)
	case exceedsDiskLimit(err):
		return fmt.Errorf("%w; give --disk 10", err)
	}
	return err
}
