package launch

import (
	"context"
	"errors"
	"os"

	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// oneTask is the job of a run on this machine: the leader is its only task. It implements the interface job (follow.go), by which the
// leader starts and ends the workers of a Run. In all methods, t is that run.
type oneTask struct {
	cluster *Cluster
	workers *workers // workers of the run in progress, or nil
}

// tasks describes this process as the only task.
func (j *oneTask) tasks(_ context.Context, t *Run) []claim.Holder {
	host, _ := os.Hostname() // the host appears only in messages
	me := claim.Holder{Host: host, Workers: t.Recipe.Workers, GPUs: t.GPUs, Cards: t.gpuPlan}
	if j.workers != nil {
		j.workers.describe(&me)
	}
	return []claim.Holder{me}
}

// assign starts the workers. ended is closed when none of them is left.
func (j *oneTask) assign(ctx context.Context, t *Run, show Screen) (ended <-chan struct{}, err error) {
	w := newWorkers(t, j.cluster, t.localShare(), show.Note)
	if err := w.begin(ctx); err != nil {
		return nil, err
	}
	j.workers = w
	return w.done, nil
}

// localShare is all workers of a run on this machine.
func (t *Run) localShare() share {
	return share{count: t.Recipe.Workers, first: t.FirstRank, shared: t.Beside}
}

// complete is false: the run is complete when the workers have ended.
func (*oneTask) complete(*Run) bool { return false }

// dismiss waits until the workers have ended, and fetches their files if the output folder is in an object store (t.Stored).
// why is the reason for the dismissal, or nil if the run is complete. dismiss returns the run's outcome: an interruption, or else
// the workers' error, or else why. If the run is not complete, it tells the user how many steps are lost.
func (j *oneTask) dismiss(ctx context.Context, t *Run, why error, show Screen) error {
	w := j.workers
	j.workers = nil
	// The workers of a complete run end by themselves. So do those of a failed run, and they say whose fault it is.
	endByThemselves := why == nil || errors.Is(why, ErrFailed)
	if !endByThemselves {
		w.stop()
	}
	<-w.done
	outcome := why
	switch {
	case ctx.Err() != nil && t.Stored != nil: // no time for the object store
		return interrupted(ctx)
	case ctx.Err() != nil:
		outcome = interrupted(ctx)
	case w.err != nil:
		outcome = w.err
	}
	if err := t.Stored.Pull(ctx); err != nil { // Pull does nothing if Stored is nil.
		return errors.Join(outcome, err)
	}
	// The run was stopped, or this machine's hardware does not fit it. Neither matters if the run already has its result.
	isHarmlessIfFinished := errors.Is(outcome, ErrStopped) || w.hardwareMismatch != ""
	if outcome == nil || (isHarmlessIfFinished && rundir.Finished(t.Out)) {
		return nil
	}
	if text := t.lostSteps(ctx, w.unsavedStep); text != "" {
		show.Note(event.About("stopped", text))
	}
	if t.Replaceable && w.hardwareMismatch != "" { // The replacement may fit, so the error must not fail the Job.
		return runspec.Misplaced(w.hardwareMismatch, nil)
	}
	return outcome
}
