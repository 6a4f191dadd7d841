package kube

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/message/event"
)

// Release cleans up after a successful Execute, unless a Job has failed. It deletes the Jobs on the command's own claim. It then deletes
// the claim with its files, unless the claim has other runs or Jobs.
func (s *Submission) Release(ctx context.Context) error {
	if s.claim != "" {
		if err := s.releaseClaim(ctx); err != nil {
			return fmt.Errorf("the results are safe, but cleaning up the cluster has failed: %w", err)
		}
	}
	if !s.failed() {
		s.dropBookmark(ctx)
	}
	return nil
}

// failed reports whether any Job has failed.
func (s *Submission) failed() bool {
	return slices.ContainsFunc(s.Jobs, func(j *Job) bool { return j.Failure != "" })
}

// releaseClaim deletes this command's ended Jobs on its own claim, and then the claim, unless other Jobs or unfetched runs need it.
func (s *Submission) releaseClaim(ctx context.Context) error {
	endTurn, err := s.takeTurn(ctx, s.key()) // locks out other commands with the same claim
	if err != nil {
		return err
	}
	defer endTurn()
	defer s.dismissFetcher(ctx)
	if s.failed() {
		return nil
	}
	jobs, err := list(ctx, s.Namespace, "jobs")
	if err != nil {
		return err
	}
	var endedJobs []string // of this command
	var otherJobs []object // all further Jobs that mount the claim
	for _, o := range jobs {
		if !o.mounts(s.claim) {
			continue
		}
		ended, _ := o.outcome()
		// A Job is this command's if it writes the output of one of the command's Jobs.
		if ended && slices.ContainsFunc(s.allJobs, o.writes) {
			endedJobs = append(endedJobs, o.Metadata.Name)
		} else {
			otherJobs = append(otherJobs, o)
		}
	}
	if len(endedJobs) > 0 {
		if err := remove(ctx, s.Namespace, "job", endedJobs...); err != nil {
			return err
		}
	}
	s.jobsExist = false
	s.existingJobs = otherJobs
	if !s.claimExists {
		return nil
	}
	// A stored run needs the claim if it is unfinished, or if this machine has no copy with the same parameter hash.
	claimIsNeeded := len(otherJobs) > 0
	for name, run := range s.runsOnClaim {
		claimIsNeeded = claimIsNeeded || run.Hash == "" || run.Hash != finishedHash(path.Join(s.Order.Out, name))
	}
	if claimIsNeeded {
		s.Events.Noticef("the claim %s stays, because it has runs that this command has not fetched.", s.claim)
		return nil
	}
	if err := s.emptyClaim(ctx); err != nil {
		return err
	}
	s.dismissFetcher(ctx)
	return s.removeClaim(ctx)
}

// dismissFetcher deletes the temporary pod that has fetched the runs, which would block the deletion of the claim.
func (s *Submission) dismissFetcher(ctx context.Context) {
	if s.fetcher != nil {
		s.fetcher.delete(ctx)
		s.fetcher = nil
	}
}

// objectScope says which of a command's objects are meant.
type objectScope int

const (
	madeSoFar     objectScope = iota // those that exist in the cluster
	madeOrPlanned                    // also those that the command has yet to make
)

// jobsLeft names the command's Jobs, and all others that keep its claim from being deleted.
func (s *Submission) jobsLeft(scope objectScope) (names []string) {
	for _, j := range s.Jobs {
		if scope == madeOrPlanned || s.jobsExist {
			names = append(names, "job/"+j.Name)
		}
	}
	for _, o := range s.existingJobs {
		name := "job/" + o.Metadata.Name
		if s.claimExists && o.mounts(s.claim) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// objects is jobsLeft with the command's own claim and its temporary pod.
func (s *Submission) objects(scope objectScope) []string {
	if s.claimExists || scope == madeOrPlanned && s.claim != "" {
		return append(s.jobsLeft(scope), "pvc/"+s.claim, "pod/"+temporaryName(s.key()))
	}
	return s.jobsLeft(scope)
}

// deletion returns the kubectl command line that deletes the given objects, ignoring missing ones.
func deletion(ctx context.Context, namespace string, objects []string) string {
	return kubectlHint(ctx, namespace, slices.Concat([]string{"delete"}, objects, []string{"--ignore-not-found"})...)
}

// Left names what the command has left in the cluster, and how to delete it. It is empty if there is nothing.
func (s *Submission) Left(ctx context.Context) []event.Event {
	var sentences []string
	switch jobs := len(s.jobsLeft(madeSoFar)); {
	case jobs > 0 && s.fetches:
		sentences = append(sentences, fmt.Sprintf("%d Job(s)", jobs))
	case jobs > 0:
		sentences = append(sentences, fmt.Sprintf("%d Job(s), which Kubernetes deletes a day after their end", jobs))
	}
	if s.claimExists {
		claim := s.claim
		if s.capacity != "" {
			claim += " of " + s.capacity
		}
		sentences = append(sentences, "the claim "+claim+", from which a repeated command continues")
	} else if s.claimKeptFiles {
		sentences = append(sentences, "the files of the deleted claim "+s.claim+" if its storage class keeps them, since the image is too old to delete them")
	}
	if s.inputsExist && s.claim == "" {
		sentences = append(sentences, "the copies of local files in "+s.inputFolder())
	}
	if len(sentences) == 0 {
		return nil
	}
	left := []event.Event{event.Field("left", fmt.Sprintf("in the namespace %s: %s", s.Namespace, strings.Join(sentences, "; ")))}
	if objects := s.objects(madeSoFar); len(objects) > 0 {
		left = append(left, event.Field("to delete", deletion(ctx, s.Namespace, objects)))
	}
	if s.claimExists && s.capacity != "" { // The capacity is known once the claim has a volume.
		left = append(left, event.Notice("EFS, and a class with the reclaim policy Retain, keep the files of a claim that is deleted in this way."))
	}
	return left
}
