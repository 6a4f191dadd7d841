package kube

import (
	"cmp"
	"context"
	"os"
	"strings"
)

// DefaultNamespace is the namespace of deploy/k8s.
const DefaultNamespace = "metrix"

// presence is what kubectl knows of the control plane of a namespace.
type presence int

const (
	unknown presence = iota
	installed
	absent
)

// controlPlane looks for the coordinators' StatefulSet in a namespace. The result is unknown if kubectl fails.
func controlPlane(ctx context.Context, namespace string) presence {
	names, err := query(ctx, namespace, "get", "statefulsets", "-l", "app.kubernetes.io/name=metrix,app.kubernetes.io/component=coordinator", "-o", "name")
	switch {
	case err != nil:
		return unknown
	case strings.TrimSpace(names) == "":
		return absent
	}
	return installed
}

// FindNamespace returns the namespace of a command that names none: DefaultNamespace if the user may have a control plane there, and
// otherwise the namespace of kubectl's context.
func FindNamespace(ctx context.Context) string {
	if !Configured(ctx) {
		return DefaultNamespace
	}
	switch controlPlane(ctx, DefaultNamespace) {
	case installed:
		return DefaultNamespace
	case unknown:
		answer, _ := query(ctx, DefaultNamespace, "auth", "can-i", "create", "jobs") // kubectl fails if the answer is no
		if !strings.HasPrefix(answer, "no") {
			return DefaultNamespace
		}
	}
	name, err := query(ctx, "", "config", "view", "--minify", "-o", "jsonpath={..namespace}")
	if err != nil { // in a pod, kubectl needs no context
		own, _ := os.ReadFile("/var/run/secrets/kubernetes.io/serviceaccount/namespace")
		name = string(own)
	}
	return cmp.Or(strings.TrimSpace(name), "default")
}
