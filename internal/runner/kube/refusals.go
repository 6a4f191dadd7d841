package kube

import (
	"errors"
	"regexp"
	"strings"
)

// This file has every match of the words in which kubectl and Kubernetes report a failure. They give no codes.

// immutable matches kubectl's error for an existing Job that cannot be changed as asked. The wording differs for one Job and for several.
var immutable = regexp.MustCompile(`(?:The Job|Job\.batch) "([^"]*)" is invalid: .*field is immutable`)

var (
	// missingClass and refusedMode match messages of the event ProvisioningFailed. Any other failure may be temporary, as on a new node
	// whose driver has not registered yet. CSI calls the access mode a volume capability.
	missingClass = regexp.MustCompile(`storageclass\.storage\.k8s\.io ".*" not found`)
	refusedMode  = regexp.MustCompile(`(?i)access.?mode|capabilit|multi.?(node|writer)|ReadWrite(Once|Many)`)
)

// gpuRule is the name of the rule for GPUs of GKE Autopilot's webhook, as its refusals quote it.
const gpuRule = "autogke-gpu-limitation"

func says(err error, words string) bool { return err != nil && strings.Contains(err.Error(), words) }

// commandFailed reports whether kubectl exec has reached the pod, in which the command has then failed.
func commandFailed(err error) bool { return says(err, "command terminated with exit code") }

// isForbidden reports whether the user's role lacks a right.
func isForbidden(err error) bool { return says(err, "(Forbidden)") }

// patchDoesNotFit reports whether the API server has rejected a JSON patch for what the object holds: a "test" operation has failed, or
// a field is immutable. The server does not name the failed test, and only calls the request invalid.
func patchDoesNotFit(err error) bool {
	var refused refusal
	if !errors.As(err, &refused) {
		return false
	}
	return strings.Contains(string(refused), "The request is invalid") || immutable.MatchString(string(refused))
}

// deniesFileAccess reports whether a command in a pod may not use a file.
func deniesFileAccess(err error) bool { return says(err, "permission denied") }

// oldPodIsInTheWay reports whether a pod cannot be created since one of its name exists, which may also use up the quota.
func oldPodIsInTheWay(err error) bool {
	return says(err, "(AlreadyExists)") || says(err, "exceeded quota")
}

// breaksGPURule reports whether Autopilot refuses a pod whose selectors and requests of GPUs disagree.
func breaksGPURule(err error) bool { return says(err, gpuRule) }

// lacksGPUModel reports whether Autopilot refuses a pod that does not name its kind of GPU.
func lacksGPUModel(err error) bool { return breaksGPURule(err) && says(err, "must specify") }

// exceedsDiskLimit reports whether Autopilot refuses a pod for its ephemeral storage.
func exceedsDiskLimit(err error) bool {
	return says(err, "autogke-pod-limit-constraints") && says(err, "ephemeral-storage")
}

// isMissingLog reports whether a line of kubectl logs stands for the log of a deleted pod.
func isMissingLog(line string) bool { return strings.HasPrefix(line, "unable to retrieve") }

// waitsForClaim reports whether the scheduler's message is about a claim that is not bound.
func waitsForClaim(message string) bool {
	return strings.Contains(message, "unbound immediate PersistentVolumeClaims")
}

// findsNoVolume reports whether the scheduler's message says that no volume fits a claim.
func findsNoVolume(message string) bool {
	return strings.Contains(message, "didn't find available persistent volumes")
}

// withoutPodName returns the reason in the message of the event FailedCreate, whose pod has a new name in each attempt.
func withoutPodName(message string) string {
	if _, reason, named := strings.Cut(message, " is forbidden: "); named {
		return reason
	}
	return message
}
