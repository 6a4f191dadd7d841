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
	name  string
	job   *Job // the Job from whose template the pod is made
	visit Visit

	afterFunc func(time.Duration, func()) *time.Timer // starts the watchdog of an exchange

	offGPUNodes bool // the cluster admits only pods with GPUs to the workers' nodes
}

// Visit says what a temporary pod needs.
type Visit struct {
	Writes   string // a path on the one volume that is mounted writable; empty for none
	Small    bool   // the pod uses the small object store
	Computes bool   // the pod plans or summarises runs, and does not only copy files
	Binds    bool   // the pod only gets its claim bound where a worker could run, and ends at once; no other temporary pod takes GPUs
}

// temporaryName is the name of the temporary pod for a key. A key is a hash that a repeated command computes again; see turn.go.
func temporaryName(key string) string { return "metrix-temporary-" + key }

// temporary describes the pod of a key. Pods has the settings of the workers' pods, of which it changes only its own copy.
func (p Pods) temporary(ctx context.Context, key string, v Visit) *Temporary {
	p.SelfContained = true // so it needs no certificates
	p.CPU, p.Memory = v.resources(p.CPU, p.Memory)
	name := temporaryName(key)
	j := &Job{Pods: &p, Planned: Planned{Out: v.Writes}, Run: name, CPULimit: p.CPU}
	// An idle pod takes no GPUs. Only a pod that binds a claim takes them, and not if the workers have a queue, which would not count them.
	takesGPUs := v.Binds && p.Queue == ""
	j.Idle = !takesGPUs
	j.useSmallStore(ctx, v.Small)
	return &Temporary{name: name, job: j, visit: v, afterFunc: time.AfterFunc}
}

// visit starts the temporary pod of a key, and deletes it after use. The caller must hold the key's lock; see takeTurn.
func (p Pods) visit(ctx context.Context, key string, v Visit, use func(*Temporary) error) error {
	t := p.temporary(ctx, key, v)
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
	if !oldPodIsInTheWay(err) {
		return err
	}
	if err := remove(ctx, t.job.Namespace, "pod", t.name); err != nil {
		return err
	}
	return t.submit(ctx)
}

func (t *Temporary) submit(ctx context.Context) error {
	text, err := t.manifest()
	if err != nil {
		return err
	}
	_, err = kubectl(ctx, t.job.Namespace, text, "create", "-f", "-")
	return err
}

// look returns the pod, or nil if it has ended or was deleted.
func (t *Temporary) look(ctx context.Context) (*object, error) {
	pods, err := list(ctx, t.job.Namespace, "pods", "--field-selector", "metadata.name="+t.name)
	if err != nil || len(pods) == 0 || pods[0].Status.Phase == "Failed" || pods[0].Status.Phase == "Succeeded" {
		return nil, err
	}
	return &pods[0], nil
}

// await waits until the pod runs, and says what keeps it from that.
func (t *Temporary) await(ctx context.Context) error {
	j := t.job
	why := "it is starting"
	began := time.Now()
	for j.Timeout == 0 || time.Since(began) < j.Timeout {
		next := time.Now().Add(time.Second) // A round takes at least a second, even if kubectl fails at once.
		_, err := query(ctx, j.Namespace, "wait", "--for=condition=Ready", "--timeout=10s", "pod/"+t.name)
		if err == nil {
			return nil
		}
		pod, err := t.look(ctx)
		switch {
		case err != nil:
			why = err.Error()
		case pod == nil:
			return errors.New("it has ended or was deleted; --image must name an image of metrix's workers")
		default:
			reason, _ := whyPending(pod, j.Volumes, func() []object { return obstacles(ctx, j.Namespace) })
			why = cmp.Or(reason, "it is starting")
		}
		if err := clock.Sleep(ctx, time.Until(next)); err != nil {
			return err
		}
		j.Events.Infof("%s: %s", t.name, why)
	}
	return fmt.Errorf("it has been pending for %v (--timeout): %s", j.Timeout, why)
}

// revive starts the pod again if it is known to be gone: it was evicted, or has ended while this machine slept.
func (t *Temporary) revive(ctx context.Context) error {
	pod, err := t.look(ctx)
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

// read is visit for a read-only pod whose key is p.Caller, the identity of the command. If folder is on a volume, the pod first reports its
// permissions to decide. That function may set p.Owner, the user as whom pods run. use then gets a second pod, which runs as that user.
func (p *Pods) read(ctx context.Context, folder string, v Visit, decide func(Permissions) error, use func(*Temporary) error) error {
	end, err := p.takeTurn(ctx, p.Caller)
	if err != nil {
		return err
	}
	defer end()
	err = p.visit(ctx, p.Caller, v, func(t *Temporary) error {
		if !p.Mounted(folder) {
			return use(t)
		}
		a, err := t.Ask(ctx, Question{Volume: p.volumeOf(folder), Order: Order{Out: folder}})
		// Only an older container image answers without a folder.
		if err == nil && a.Permissions.Folder == "" {
			err = errOtherVersion
		}
		if err == nil {
			err = decide(a.Permissions)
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
	return p.visit(ctx, p.Caller, v, use) // start again as Owner, since the files may be private
}
