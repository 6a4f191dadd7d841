package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/metrixml/metrix/internal/cli"
)

// object has the fields that this package reads from a Job, a pod, a claim, an event or a Workload. One struct serves for all five kinds.
type object struct {
	Kind     string
	Metadata struct {
		Name, UID           string
		CreationTimestamp   string
		DeletionTimestamp   string
		Labels, Annotations map[string]string
	}
	Spec struct {
		AccessModes      []string // set for a claim
		StorageClassName string   // set for a claim
		Hostname         string   // set for a pod
		Active           *bool    // set for a Workload of Kueue
		Completions      int
		Template         struct {
			Metadata struct{ Labels, Annotations map[string]string }
			Spec     struct {
				Containers []struct {
					Name string
					Env  []struct{ Name, Value string }
				}
				Volumes []podVolume
			}
		}
	}
	Status struct {
		Phase, Reason     string
		Succeeded         int
		Capacity          struct{ Storage string } // set for a claim
		StartTime         time.Time
		Conditions        []struct{ Type, Status, Reason, Message string }
		ContainerStatuses []struct {
			State struct {
				Waiting    struct{ Reason, Message string }
				Terminated struct {
					Reason, Message string
					ExitCode        int
				}
			}
		}
	}

	// These fields are set for an event.
	InvolvedObject        struct{ Kind, Name, UID string }
	Type, Reason, Message string
	LastTimestamp         string
}

type podVolume struct {
	PersistentVolumeClaim struct{ ClaimName string }
}

// list returns the objects that the arguments of kubectl get select.
func list(ctx context.Context, namespace string, args ...string) ([]object, error) {
	text, err := query(ctx, namespace, slices.Concat([]string{"get"}, args, []string{"-o", "json"})...)
	var all struct{ Items []object }
	if err == nil {
		err = json.Unmarshal([]byte(text), &all)
	}
	return all.Items, err
}

// getClaim returns a PersistentVolumeClaim, or nil if there is none of that name.
func getClaim(ctx context.Context, namespace, name string) (*object, error) {
	text, err := query(ctx, namespace, "get", "pvc", name, "--ignore-not-found", "-o", "json")
	if err != nil || text == "" {
		return nil, err
	}
	o := new(object)
	return o, json.Unmarshal([]byte(text), o)
}

// condition reports whether the object has a condition with the given type and status, and returns its message.
func (o *object) condition(kind, status string) (message string, holds bool) {
	for _, c := range o.Status.Conditions {
		if c.Type == kind && c.Status == status {
			return c.Message, true
		}
	}
	return "", false
}

// outcome says whether a Job has ended, and if it has failed, why. One pod that has succeeded has written the whole result, whatever
// became of the others.
func (o *object) outcome() (ended bool, failure string) {
	_, complete := o.condition("Complete", "True")
	why, failed := o.condition("Failed", "True")
	if failed && o.Status.Succeeded == 0 {
		return true, cmp.Or(why, "the Job has failed")
	}
	return complete || failed, ""
}

// bound reports whether a claim has a volume.
func (o *object) bound() bool { return o.Status.Phase == "Bound" }

// variable is the value of an environment variable in the pods of a Job.
func (o *object) variable(name string) string {
	for _, c := range o.Spec.Template.Spec.Containers {
		for _, e := range c.Env {
			if e.Name == name {
				return e.Value
			}
		}
	}
	return ""
}

// wasStopped reports whether a pod has ended on a signal, as after a preemption. Kubernetes calls that phase Failed too.
// The kubelet also evicts a pod for using too much of its node, which is a failure.
func (o *object) wasStopped() bool {
	for _, c := range o.Status.ContainerStatuses {
		if c.State.Terminated.ExitCode == cli.ExitInterrupted {
			return o.Status.Reason != "Evicted"
		}
	}
	return false
}

// podOf reports whether the object is a pod of a Job.
func (o *object) podOf(job string) bool {
	return o.Kind == "Pod" && o.Metadata.Labels["batch.kubernetes.io/job-name"] == job
}

// mounts reports whether the pods of a Job mount a claim.
func (o *object) mounts(claim string) bool {
	return slices.ContainsFunc(o.Spec.Template.Spec.Volumes, func(v podVolume) bool { return v.PersistentVolumeClaim.ClaimName == claim })
}
