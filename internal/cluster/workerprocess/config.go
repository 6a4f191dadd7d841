package workerprocess

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/training/featurecache"
	"github.com/metrixml/metrix/internal/training/protocol"
	"github.com/metrixml/metrix/internal/training/trainset"
	"github.com/metrixml/metrix/internal/training/workflow"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/worker"
)

// config finds recipe, data and engine.
func (p *Process) config(ctx context.Context, client *api.Client) (*worker.Config, error) {
	r, id, err := p.findRecipe(ctx, client)
	if err != nil {
		return nil, err
	}
	if p.Data, err = trainset.Find(ctx, p.Data, r, func(text string, args ...any) { p.log.Info(fmt.Sprintf(text, args...)) }); err != nil {
		return nil, err
	}
	set, plan, err := p.open(ctx, r)
	if err != nil {
		return nil, p.unreadable(ctx, client, err)
	}
	p.log.Info(plan.Contents(set), "test", plan.String())
	set.LimitCache(p.Cache << 30)
	if text := set.LeftOut(); text != "" {
		p.log.Warn(text)
	}
	if err := engines.UseISA(r.Engine.ISA); err != nil {
		return nil, err
	}
	eng, err := engines.OpenDevices(r, p.Engine, p.Device, p.Devices, p.log)
	if err != nil {
		return nil, err
	}
	if p.Threads <= 0 {
		p.Threads = cmp.Or(r.Engine.Threads, runtime.GOMAXPROCS(0))
	}
	return &worker.Config{
		Run: id, Name: p.Name, Weight: p.Weight, Recipe: r, Data: set, Plan: plan, Engine: eng, Threads: p.Threads,
		Coordinator: client, Out: p.Out, Scratch: p.Scratch, Features: featurecache.Folder(), CheckpointEvery: p.CheckpointEvery,
	}, nil
}

// open opens the dataset with the split that is stored with the run, or makes the split if there is none yet.
func (p *Process) open(ctx context.Context, r *recipe.Recipe) (*dataset.Set, *protocol.Plan, error) {
	opener := workflow.Opener{Note: func(text string) { p.log.Warn(text) }}
	return opener.Open(progress.With(ctx, progress.Log(p.log)), workflow.Source{Data: p.Data, Stored: cmp.Or(p.splitOf, p.Out)}, r)
}

// findRecipe creates the run from --recipe, or asks the coordinator for the one of --run.
func (p *Process) findRecipe(ctx context.Context, client *api.Client) (*recipe.Recipe, run.ID, error) {
	ctx, cancel := context.WithTimeout(ctx, p.WaitForGroup)
	defer cancel()
	r := p.Recipe
	if r == nil {
		return runspec.Describe(ctx, client, run.ID(p.Run))
	}
	id := run.ID(p.Run)
	spec := api.Spec{Run: id, MinWorkers: cmp.Or(p.MinWorkers, r.Workers), Out: absolute(p.Out)}
	return r, id, runspec.Join(ctx, client, r, spec, p.File, p.Set)
}

// keepRemotely gives the worker a folder of its own if the output folder is in an object store, until release is called.
func (p *Process) keepRemotely(ctx context.Context, cfg *worker.Config) (release func() error, err error) {
	if !bucket.Is(p.Out) {
		return func() error { return nil }, nil
	}
	if cfg.Kept, err = bucket.Open(ctx, p.Out); err != nil {
		return nil, err
	}
	if cfg.Out, err = os.MkdirTemp(p.Scratch, "metrix-out-"); err != nil {
		return nil, errors.Join(err, cfg.Kept.Close())
	}
	return func() error { return errors.Join(cfg.Kept.Close(), os.RemoveAll(cfg.Out)) }, nil
}
