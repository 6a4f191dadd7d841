package kube

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// Execute copies local inputs to the cluster, makes the Jobs or attaches to them, and follows them to their end. It then fetches the runs
// whose output is on this machine. Jobs that fail are no error: their Runs have a Failure.
func (s *Submission) Execute(ctx context.Context, out io.Writer) error {
	if s.fetches { // The output is a folder of this machine.
		if err := rundir.Make(s.Order.Out); err != nil {
			return err
		}
	}
	if len(s.Jobs) > 0 {
		s.saveBookmark(ctx)
		if err := s.train(ctx, out); err != nil {
			return err
		}
	}
	err := s.collect(ctx)
	for _, j := range s.Jobs {
		s.runOf(j).Failure = event.Parse(j.Failure).Text
		s.sayRemedy(ctx, j.Failure)
	}
	return err
}

// sayRemedy adds to the failure of a Job what its pods cannot know.
func (s *Submission) sayRemedy(ctx context.Context, failure string) {
	// A pod could not download its initial model.
	if _, missing := missingModel(failure); missing {
		s.Events.Noticef("%s.", hubRemedy)
	}
	// The pods have found another run in their output folder, which is on the command's own claim.
	if s.fetches && event.Parse(failure).Code == event.OtherRun {
		s.Events.Noticef("that run is on the claim %s, from an earlier command; %s", s.claim, s.anotherRun(ctx))
	}
}

// train copies the inputs unless all Jobs exist already, applies the Jobs, and follows them to their end.
func (s *Submission) train(ctx context.Context, out io.Writer) error {
	// renew deletes the Jobs that have ended but must run again.
	allJobsExist, err := s.renew(ctx)
	if err != nil {
		return err
	}
	// If all Jobs exist, an earlier command has copied the inputs. But its own claim, if it needs one, may be gone since: pending pods do
	// not keep their claim from being deleted.
	alreadyCopied := allJobsExist
	if allJobsExist && s.claim != "" {
		found, err := getClaim(ctx, s.Namespace, s.claim)
		if err != nil {
			return err
		}
		alreadyCopied = found != nil
	}
	if alreadyCopied {
		// The claim and the copies of the inputs exist already, and are recorded for the clean-up.
		s.claimExists = s.claim != ""
		s.inputsExist = len(s.inputs) > 0
	} else if err := s.copyIn(ctx); err != nil {
		return err
	}
	manifests, err := Manifests(s.Jobs)
	if err != nil {
		return cli.Usage(err)
	}
	f := Follower{Namespace: s.Namespace, Every: 3 * time.Second, Timeout: s.Timeout, Out: out, Shown: s.Shown, Live: s.Live, PodNotes: s.PodNotes}
	err = f.apply(ctx, manifests, s.Jobs)
	s.jobsExist = err == nil || ctx.Err() != nil // an interrupted request may have arrived
	if err != nil {
		return err
	}
	return f.Follow(ctx, s.Jobs)
}

// Summarize has a temporary pod read the results, and write the table of a sweep. It prints them as metrix job does.
func (s *Submission) Summarize(ctx context.Context, out io.Writer) error {
	visit := Visit{Small: InSmallStore(s.Order.Out), Computes: true} // what the pod needs
	pods := s.Pods                                                   // a copy of the settings from which pods are made
	pods.Volumes = nil                                               // only the output's volume is needed
	if v := s.volumeOf(s.Order.Out); v != nil {
		pods.Volumes = []Volume{*v}
	}
	if s.Order.Sweeps() {
		visit.Writes = s.Order.Out
	}
	// Caller names the temporary pod, so a second command like this one must wait for its turn.
	end, err := s.takeTurn(ctx, s.Caller)
	if err != nil {
		return err
	}
	defer end()
	return pods.withTemporary(ctx, s.Caller, visit, func(pod *Temporary) error {
		a, err := pod.Ask(ctx, Question{Order: Order{Out: s.Order.Out}, Ended: s.Runs})
		fmt.Fprint(out, a.Text)
		return err
	})
}
