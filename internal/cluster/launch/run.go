package launch

import (
	"context"
	"errors"
	"runtime"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// The defaults of Settings.
const (
	Timeout         = 10 * time.Minute
	CheckpointEvery = 15 * time.Minute
)

// Settings are the flags that say how workers are run, whatever they train.
type Settings struct {
	Restarts        int    // how many workers that died are replaced
	Devices         string // of each worker, for its --devices; empty for one
	Timeout         time.Duration
	CheckpointEvery time.Duration
	Cores           int // for all workers of this process; 0 for all that it may use
}

func (s Settings) cores() int {
	if s.Cores > 0 {
		return s.Cores
	}
	return runtime.GOMAXPROCS(0)
}

// Run is one run of a Cluster.
type Run struct {
	Settings
	ID     run.ID
	Recipe *recipe.Recipe
	Data   string // folder of the images
	Out    string
	Stored *rundir.Mirror
	Steps  int64 // of the whole run
	Resume bool  // it goes on with what is in the folder
}

// Screen is told how a run goes.
type Screen interface {
	Update(s *api.RunStatus, steps int64) // s is nil if nobody knows now
	Note(text string)
}

// ErrStopped says that the workers were asked to stop, and have.
var ErrStopped = errors.New("the run was stopped")

// Train runs it to its end and returns what rank 0 reported. Once stop is closed, the workers write a checkpoint and stop.
func (t *Run) Train(ctx context.Context, stop <-chan struct{}, c *Cluster, show Screen) (*rundir.Result, error) {
	spec := api.Spec{Run: t.ID, MinWorkers: t.Recipe.Workers, Resume: t.Resume}
	if t.Resume {
		if err := t.replace(ctx, c.Client, &spec); err != nil {
			return nil, err
		}
	}
	if c.lead != nil {
		return c.lead.train(ctx, stop, t, spec, show)
	}
	if err := t.create(ctx, c, spec); err != nil {
		return nil, err
	}
	w := newWorkers(t, c, share{count: t.Recipe.Workers})
	defer w.close()
	if err := w.startAll(); err != nil {
		return nil, err
	}
	if err := w.wait(ctx, stop, show); err != nil {
		return nil, err
	}
	return rundir.ReadResult(t.Out)
}

// create tells the coordinator and the output folder of the run.
func (t *Run) create(ctx context.Context, c *Cluster, spec api.Spec) error {
	if err := runspec.CreateRun(ctx, c.Client, t.Recipe, spec); err != nil {
		return err
	}
	if err := rundir.Make(t.Out); err != nil {
		return err
	}
	if err := rundir.WriteRecipe(t.Out, t.Recipe); err != nil {
		return err
	}
	return t.Stored.Push(ctx)
}
