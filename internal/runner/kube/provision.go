package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/clock"
)

// The Kubernetes role "edit" cannot read storage classes, and a class does not say which access modes it offers. The command therefore
// makes its claim, and learns from what happens to the claim. A claim is here a PersistentVolumeClaim, and s.claim is its name. It is
// bound once it has a volume, and empty if it has neither a volume nor a Job.
//
// Pods on several nodes can share a ReadWriteMany volume, whereas a ReadWriteOnce volume keeps all its pods on one node. ownMount is the
// path at which pods mount the claim. s.Events takes messages for the user, and has nothing to do with the events of Kubernetes.
// The type object serves for claims, pods and events alike, and getClaim returns nil for a claim that does not exist.

// classlessPolls is how often a claim without a storage class is polled. Only an existing volume can be bound to it, which is quick.
const classlessPolls = 5

// errNoClass says that a claim can never get a volume, for lack of a storage class. Its text is the remedy, which follows the reason.
var errNoClass = errors.New("name a storage class with --storage-class; 'kubectl get storageclass' lists them, or the cluster's administrator knows them")

// notSharedError is an error that says why a storage class gives no ReadWriteMany volume.
type notSharedError string

func (u notSharedError) Error() string { return string(u) }

// provideClaim makes the command's own claim, or adopts an existing one that is in use. A claim that is not in use is empty, and is
// made again with this command's flags. created says that it has set out to make the claim, and is true even if that has failed.
func (s *Submission) provideClaim(ctx context.Context) (created bool, err error) {
	found, err := s.findClaim(ctx)
	if err != nil {
		return false, err
	}
	if s.isClaimInUse(found) {
		return false, s.adoptClaim(ctx, found)
	}
	hasEmptyClaim := found != nil
	err = s.provision(ctx, hasEmptyClaim)
	// If the class cannot share a volume among nodes, the command falls back to ReadWriteOnce.
	if why, ok := errors.AsType[notSharedError](err); ok {
		s.Events.Noticef("the storage class %s gives no ReadWriteMany volume: %s", s.StorageClass, why)
		own := s.volumeOf(ownMount)
		own.OneNode = true   // createClaim takes the access mode from here. This also changes the Jobs, which share the slice of volumes.
		s.sayOneNode(*own)   // tells the user that all pods must now run on one node
		const replace = true // The empty claim is replaced by one with ReadWriteOnce.
		err = s.provision(ctx, replace)
	}
	if errors.Is(err, errNoClass) {
		err = s.discardClaim(ctx, err)
	}
	return true, err
}

// discardClaim deletes the command's empty claim, which is useless for the given reason. It returns that reason as an error.
func (s *Submission) discardClaim(ctx context.Context, reason error) error {
	err := errors.Join(cli.Usage(reason), s.removeClaim(ctx))
	s.dropBookmark(ctx) // The bookmark is the local file by which a repeated command would find the claim again.
	return err
}

// provision makes the claim, and finds out whether it gets a volume. With replace, it first deletes the existing empty claim.
// A nil error does not mean that the claim is bound, since bind may leave that to the first pod.
func (s *Submission) provision(ctx context.Context, replace bool) error {
	if replace {
		if err := s.removeClaim(ctx); err != nil {
			return err
		}
	}
	if err := s.createClaim(ctx); err != nil {
		return err
	}
	for range classlessPolls {
		claim, err := getClaim(ctx, s.Namespace, s.claim)
		switch {
		case err != nil:
			return err
		case claim == nil:
			return s.claimDeleted()
		case claim.bound():
			s.reportCapacity(claim) // tells the user the size of the volume, once
			return nil
		case claim.Spec.StorageClassName != "": // The class is the user's, or the default that the cluster has filled in.
			return s.bind(ctx)
		}
		if err := clock.Sleep(ctx, s.pollInterval()); err != nil {
			return err
		}
	}
	return fmt.Errorf("the cluster has no default storage class, so the claim %s gets no volume; %w", s.claim, errNoClass)
}

func (s *Submission) claimDeleted() error {
	return fmt.Errorf("the claim %s was deleted; repeat the command", s.claim)
}

// bind waits until the claim has a volume, if its access mode is in doubt or its location matters. Most classes make the volume only for
// the first pod, in that pod's zone or on its node. So bind starts a pod that requests a worker's GPUs, and gives them back at once.
func (s *Submission) bind(ctx context.Context) error {
	// The default class is asked only for ReadWriteOnce, so its mode is not in doubt. Its location matters only if the pod that copies
	// the inputs would bind the claim before workers that need GPUs. With a queue, no temporary pod takes GPUs, so bind would not help.
	// s.inputs are the datasets and models that must be copied from this machine, and s.Queue is the Kueue queue of the Jobs.
	modeInDoubt := s.StorageClass != ""
	locationMatters := len(s.inputs) > 0 && s.GPUs != 0 && s.Queue == ""
	if !modeInDoubt && !locationMatters {
		return nil
	}
	// The pod is named after s.key(), like the one that copies files. With Binds, it asks for a worker's GPUs and ends at once.
	binder := s.newTemporary(ctx, s.key(), Visit{Writes: ownMount, Binds: true})
	defer binder.delete(ctx)
	if err := binder.create(ctx); err != nil {
		return binder.cannotStart(err)
	}
	status := "it is being provisioned" // the latest known reason why the claim has no volume
	// A Timeout of 0 sets no limit.
	for began := time.Now(); s.Timeout == 0 || time.Since(began) < s.Timeout; {
		if err := clock.Sleep(ctx, s.pollInterval()); err != nil {
			return err
		}
		claim, err := getClaim(ctx, s.Namespace, s.claim)
		switch {
		case err != nil: // the next poll may succeed
			status = err.Error()
			continue
		case claim == nil:
			return s.claimDeleted()
		case claim.bound():
			s.reportCapacity(claim)
			return nil
		}
		pod, _ := binder.findPod(ctx) // without the pod, the events may still give the reason
		events := claimEvents(ctx, s.Namespace, *claim)
		if err := refusalOf(claim, pod, events); err != nil {
			return err
		}
		if pod != nil {
			// whyPending says what keeps the pod from starting, or is empty. It asks for the events only if it needs them.
			reason, _ := whyPending(pod, s.Volumes, func() []object { return events })
			status = cmp.Or(reason, status)
		}
		s.Events.Infof("%s: %s", s.claim, status)
	}
	return fmt.Errorf("the claim %s has had no volume for %v (--timeout): %s", s.claim, s.Timeout, status)
}

// refusalOf returns errNoClass or a notSharedError if a claim's events, or its first pod, show that waiting is useless. pod may be nil.
func refusalOf(claim, pod *object, events []object) error {
	wantsShared := slices.Contains(claim.Spec.AccessModes, "ReadWriteMany")
	for _, e := range events {
		if e.Reason != "ProvisioningFailed" {
			continue
		}
		// missingClass matches the message about an unknown class, and refusedMode those about an unsupported access mode.
		switch {
		case missingClass.MatchString(e.Message):
			return fmt.Errorf("the cluster has no storage class %s; %w", claim.Spec.StorageClassName, errNoClass)
		// The class's name is removed from the message first, so that only the provisioner's own words are matched.
		case wantsShared && refusedMode.MatchString(strings.ReplaceAll(e.Message, strconv.Quote(claim.Spec.StorageClassName), "")):
			return notSharedError(e.Message)
		}
	}
	if pod == nil || !wantsShared {
		return nil
	}
	// A class of ready-made volumes provisions nothing, so only the scheduler's message on the pod shows that none fits.
	if why, _ := pod.condition("PodScheduled", "False"); findsNoVolume(why) {
		return notSharedError("it has no free one")
	}
	return nil
}

// errUnwritable says that pods may not write to the command's own claim. Its text is the remedy.
var errUnwritable = errors.New("choose another --storage-class, or name a user who may write there in a --patch: " +
	"{spec: {securityContext: {runAsUser: UID, runAsGroup: GID}}}")

// checkVolume tells the user the size of the volume that a pod has mounted, and has the pod make the runs' folder on it.
// Only an attempt shows whether pods may write: most drivers ignore fsGroup for ReadWriteMany, and some,
// such as the EFS driver, also ignore the pod's user.
func (s *Submission) checkVolume(ctx context.Context, pod *Temporary) error {
	if s.capacity == "" { // The user has not been told the size yet.
		claim, _ := getClaim(ctx, s.Namespace, s.claim) // After an error, reportCapacity says nothing, and collect tries again later.
		s.reportCapacity(claim)
	}
	// Ask has the metrix in the pod carry out a request. A Put without files only makes the folder ownRuns, which is to hold the runs.
	answer, err := pod.Ask(ctx, Question{Put: ownRuns})
	// A failure may also mean that the pod's image has another version of metrix. Its answer then names another protocol version.
	if answer.Error != "" && answer.Protocol != copyProtocol {
		return errOtherVersion
	}
	if !deniesFileAccess(err) {
		return err
	}
	class := "its storage class"
	if s.StorageClass != "" {
		class = "the storage class " + s.StorageClass
	}
	return fmt.Errorf("pods cannot write to the claim %s (%v), because %s does not give its volumes to their fsGroup; %w", s.claim, err, class, errUnwritable)
}
