package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/metrixml/metrix/internal/clock"
)

// Temporary is an idle pod with the workers' image, identity, placement and volumes. The command execs into it (see Ask) to plan runs and
// to copy files on volumes that this machine cannot see.
type Temporary struct {
	name     string // the pod's name; see temporaryName
	job      *Job   // the Job from whose template the pod is made; it embeds the Pods, with Namespace, Timeout and Events
	podNeeds Visit

	afterFunc func(time.Duration, func()) *time.Timer // time.AfterFunc, except in tests; it starts the watchdog of an exchange with the pod

	offGPUNodes bool // the cluster admits only pods with GPUs to the workers' nodes
}

// Visit says what a temporary pod needs.
type Visit struct {
	Writes   string // a path on the one volume that is mounted writable; empty for none
	Small    bool   // the pod uses the small object store
	Computes bool   // the pod plans or summarises runs, and does not only copy files
	Binds    bool   // the pod only serves to get a new claim bound where a worker could run, and ends at once
}

// temporaryName is the name of the temporary pod for a key. A key is a hash that a repeated command computes again; see turn.go.
func temporaryName(key string) string { return "metrix-temporary-" + key }

// newTemporary describes the pod of a key, and does not create it. Pods has the settings of the workers' pods. The receiver is a
// copy, so the changes below do not reach the workers.
func (p Pods) newTemporary(ctx context.Context, key string, v Visit) *Temporary {
	p.SelfContained = true                         // The pod does not use the control plane, so it needs no certificates.
	p.CPU, p.Memory = v.resources(p.CPU, p.Memory) // These never exceed a worker's.
	name := temporaryName(key)
	// The Job is never submitted, and only fills the pod's manifest. The volume of its output folder, Out, is mounted writable.
	j := &Job{Pods: &p, Planned: Planned{Out: v.Writes}, Run: name, CPULimit: p.CPU}
	// An idle pod is placed like a worker, but takes no GPUs. Only a pod that binds a claim takes them. It does not if the workers go
	// through a queue, which would not count its GPUs.
	takesGPUs := v.Binds && p.Queue == ""
	j.Idle = !takesGPUs
	j.useSmallStore(ctx, v.Small)
	return &Temporary{name: name, job: j, podNeeds: v, afterFunc: time.AfterFunc}
}

// withTemporary starts the temporary pod of a key, calls use, and deletes the pod. The caller must hold the key's lock; see takeTurn.
func (p Pods) withTemporary(ctx context.Context, key string, v Visit, use func(*Temporary) error) error {
	t := p.newTemporary(ctx, key, v)
	defer t.delete(ctx)
	if err := t.start(ctx); err != nil {
		return err
	}
	return use(t)
}

// start makes the pod, and waits for up to Timeout: a new node may have to start, and pull the image.
func (t *Temporary) start(ctx context.Context) error {
	err := t.create(ctx)
	if err == nil {
		err = t.await(ctx)
	}
	if err != nil {
		return t.cannotStart(err)
	}
	return nil
}

// cannotStart wraps an error of start. A refusal by GKE Autopilot also gets the flag that helps.
func (t *Temporary) cannotStart(err error) error {
	return fmt.Errorf("the temporary pod cannot start in the namespace %s: %w", t.job.Namespace, withAutopilotRemedy(err))
}

// create makes the pod, in place of one that a killed command has left.
func (t *Temporary) create(ctx context.Context) error {
	err := t.submit(ctx)
	// GKE Autopilot refuses a pod that selects GPU nodes without taking a GPU, so the pod goes to other nodes.
	if t.job.Idle && breaksGPURule(err) {
		t.offGPUNodes = true
		err = t.submit(ctx)
	}
	// An old pod is in the way if the name exists, or if the quota is used up, perhaps by that pod. Success returns here too.
	if !oldPodIsInTheWay(err) {
		return err
	}
	if err := remove(ctx, t.job.Namespace, "pod", t.name); err != nil {
		return err
	}
	return t.submit(ctx)
}

// submit sends the pod's manifest to kubectl create, and does not wait for the pod.
func (t *Temporary) submit(ctx context.Context) error {
	text, err := t.manifest()
	if err != nil {
		return err
	}
	_, err = kubectl(ctx, t.job.Namespace, text, "create", "-f", "-")
	return err
}

// findPod returns the pod, or nil if it has ended or was deleted.
func (t *Temporary) findPod(ctx context.Context) (*object, error) {
	pods, err := list(ctx, t.job.Namespace, "pods", "--field-selector", "metadata.name="+t.name)
	if err != nil || len(pods) == 0 || pods[0].Status.Phase == "Failed" || pods[0].Status.Phase == "Succeeded" {
		return nil, err
	}
	return &pods[0], nil
}

// await waits until the pod is ready, and reports in each round what keeps it from that. A Timeout of 0 means no limit.
func (t *Temporary) await(ctx context.Context) error {
	j := t.job
	why := "it is starting"
	began := time.Now()
	for j.Timeout == 0 || time.Since(began) < j.Timeout {
		nextRound := time.Now().Add(time.Second) // A round takes at least a second, even if kubectl fails at once.
		// query runs kubectl. Its error usually means that the 10 s are over, so the pod itself is asked for the reason.
		_, err := query(ctx, j.Namespace, "wait", "--for=condition=Ready", "--timeout=10s", "pod/"+t.name)
		if err == nil {
			return nil
		}
		pod, err := t.findPod(ctx)
		switch {
		case err != nil:
			why = err.Error()
		case pod == nil:
			return errors.New("it has ended or was deleted; --image must name an image of metrix's workers")
		default:
			// obstacles lists the namespace's events that can explain a pending pod. whyPending fetches them only if it needs them.
			reason, _ := whyPending(pod, j.Volumes, func() []object { return obstacles(ctx, j.Namespace) })
			why = cmp.Or(reason, "it is starting")
		}
		if err := clock.Sleep(ctx, time.Until(nextRound)); err != nil {
			return err
		}
		j.Events.Infof("%s: %s", t.name, why)
	}
	return fmt.Errorf("it has been pending for %v (--timeout): %s", j.Timeout, why)
}

// revive starts the pod again if it is known to be gone: it was evicted, or has ended while this machine slept.
func (t *Temporary) revive(ctx context.Context) error {
	pod, err := t.findPod(ctx)
	isAlive := pod != nil && pod.Metadata.DeletionTimestamp == ""
	if err != nil || isAlive { // After an error, nothing is known about the pod.
		return nil
	}
	t.job.Events.Infof("The temporary pod has ended; starting another.")
	return t.start(ctx)
}

// delete deletes the pod, also after ctx has ended. It waits for a moment, because workers might otherwise be pinned to its node.
func (t *Temporary) delete(ctx context.Context) {
	_, _ = query(context.WithoutCancel(ctx), t.job.Namespace, "delete", "pod", t.name, "--timeout=20s") // on an error, the repeated command deletes the pod
}

// visitAsOwner calls use with a temporary pod that can read folder. The pod's key is p.Caller, the identity of the command, whose lock
// this method takes. If folder is on a volume, a first pod reports the folder's permissions to chooseUser. That function may set
// p.Owner, the user as whom pods run, which must be nil before. If it does, use gets a second pod, which runs as that user.
// Otherwise use gets the first pod.
func (p *Pods) visitAsOwner(ctx context.Context, folder string, v Visit, chooseUser func(Permissions) error, use func(*Temporary) error) error {
	unlock, err := p.takeTurn(ctx, p.Caller)
	if err != nil {
		return err
	}
	defer unlock()
	err = p.withTemporary(ctx, p.Caller, v, func(t *Temporary) error {
		if !p.Mounted(folder) {
			return use(t)
		}
		// A Question with a Volume asks for the permissions of Order.Out on that volume.
		answer, err := t.Ask(ctx, Question{Volume: p.volumeOf(folder), Order: Order{Out: folder}})
		// Only an older container image answers without a folder.
		if err == nil && answer.Permissions.Folder == "" {
			err = errOtherVersion
		}
		if err == nil {
			err = chooseUser(answer.Permissions)
		}
		if err != nil {
			return err
		}
		if p.Owner != nil { // use is left to the second pod.
			return nil
		}
		return use(t)
	})
	if err != nil || p.Owner == nil { // The first pod has failed, or has done the work.
		return err
	}
	return p.withTemporary(ctx, p.Caller, v, use) // start again as Owner, since the files may be private
}
