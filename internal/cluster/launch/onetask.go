package launch

import (
	"context"
	"errors"
	"os"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// oneTask is the job of a run on this machine: the leader is its only task.
type oneTask struct {
	cluster *Cluster
	workers *workers // workers of the run in progress, or nil
}

func (j *oneTask) tasks(_ context.Context, t *Run) []claim.Holder {
	host, _ := os.Hostname() // the host appears only in messages
	me := claim.Holder{Host: host, Workers: t.Recipe.Workers, GPUs: t.GPUs, Cards: t.cards}
	if j.workers != nil {
		j.workers.describe(&me)
	}
	return []claim.Holder{me}
}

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
// If the run is not complete, it tells the user how many steps are lost.
func (j *oneTask) dismiss(ctx context.Context, t *Run, why error, show Screen) error {
	w := j.workers
	j.workers = nil
	if why != nil && !errors.Is(why, ErrFailed) { // those of a failed run end by themselves, and say whose fault it is
		w.stop()
	}
	<-w.done
	switch {
	case ctx.Err() != nil && t.Stored != nil: // no time for the object store
		return interrupted(ctx)
	case ctx.Err() != nil:
		why = interrupted(ctx)
	case w.err != nil:
		why = w.err
	}
	if err := t.Stored.Pull(ctx); err != nil {
		return errors.Join(why, err)
	}
	// The run was stopped, or this machine's hardware does not fit it. Neither matters if the run already has its result.
	isHarmlessIfFinished := errors.Is(why, ErrStopped) || w.hardwareMismatch != ""
	if why == nil || isHarmlessIfFinished && rundir.Finished(t.Out) {
		return nil
	}
	if text := t.lostSteps(ctx, w.unsavedStep); text != "" {
		show.Note(event.About("stopped", text))
	}
	return why
}
