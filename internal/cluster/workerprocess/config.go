package workerprocess

import (
	"cmp"
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/featurecache"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/scratch"
	"github.com/metrixml/metrix/worker"
)

// config opens the engine for a job, and returns the worker's configuration.
func (p *Process) config(j *job.Job, client *api.Client) (*worker.Config, error) {
	r, set, plan := j.Recipe, j.Images, j.Split
	p.log.Info(plan.Contents(set), "test", plan.String())
	set.LimitCache(p.Cache << 30)
	if text := set.LeftOut(); text != "" {
		p.log.Warn(text)
	}
	if err := devices.CheckBF16(r, p.Engine); err != nil {
		return nil, err
	}
	if err := p.useISA(r.Engine.ISA); err != nil {
		return nil, err
	}
	// demand is the GPU memory that the run is expected to need. at says on which devices the engine was opened.
	demand, err := dryrun.GPUDemand(r, len(set.Train.Classes), p.Transport == cli.TransportNCCL)
	if err != nil {
		return nil, err
	}
	eng, at, err := devices.OpenDevices(r, p.Engine, p.Device, p.Devices, demand, p.log)
	if err != nil {
		return nil, err
	}
	at.Log(p.log)
	p.engine = eng
	p.gpus = at.GPUs
	if slow := devices.SlowPrecision(r); slow != "" && engine.Has(eng.Name(), engine.CPUOnly|engine.ComputesBF16) {
		p.log.Warn(slow)
	}
	if p.Threads <= 0 {
		p.Threads = cmp.Or(r.Engine.Threads, processors.Cores())
	}
	return &worker.Config{
		Run: j.ID, Name: p.Name, Weight: p.Weight, Recipe: r, Data: set, Plan: plan, Engine: eng, Threads: p.Threads,
		Coordinator: client, Out: p.Out, Scratch: p.Scratch, Features: featurecache.Folder(), CheckpointEvery: p.CheckpointEvery,
		ImageTimeout: cmp.Or(p.Timeout, math.MaxInt64),
	}, nil
}

// closeEngine frees the GPU memory of a stage that has succeeded, so that the next stage can use it.
func (p *Process) closeEngine() {
	if err := devices.Close(p.engine); err != nil {
		p.log.Warn("the engine cannot be closed", "reason", err)
	}
}

// keepRemotely gives the worker a folder of its own if the output folder is in an object store, until release is called.
func (p *Process) keepRemotely(ctx context.Context, cfg *worker.Config) (release func() error, err error) {
	if !bucket.Is(p.Out) {
		return func() error { return nil }, nil
	}
	if cfg.Kept, err = bucket.Open(ctx, p.Out); err != nil {
		return nil, err
	}
	temp, err := scratch.NewFolder(p.Scratch)
	if err != nil {
		return nil, errors.Join(err, cfg.Kept.Close())
	}
	cfg.Out = filepath.Join(temp.Path, "out")
	release = func() error { return errors.Join(cfg.Kept.Close(), temp.Remove()) }
	if err := os.Mkdir(cfg.Out, 0o700); err != nil {
		return nil, errors.Join(err, release())
	}
	return release, nil
}
