package workerprocess

import (
	"context"
	"errors"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/worker"
)

// This file keeps a worker to the CPU instruction set of its run (engine.isa). The coordinators refuse a worker that differs from the
// run's first member. They may have lost the run, as after a requeue by Slurm, so the checkpoints count too.

// chooseISA sets the instruction set with which a standalone worker would create the run of a resolved request. A run with a
// checkpoint keeps its own.
func (p *Process) chooseISA(ctx context.Context, q job.Request) error {
	if q.Begun != nil {
		newest, err := newestManifest(ctx, q.Out)
		if err != nil {
			return err
		}
		if newest != nil {
			q.Events.Send(job.KeepISA(q.Recipe, q.Begun.Engine.ISA)...)
			return nil
		}
	}
	q.Events.Send(event.Advice("").Each(devices.SettleISA(q.Recipe, p.Engine))...)
	return nil
}

// useISA is devices.UseISA, except inside another program. There, job.Prepare has limited the libraries already, as far as it could.
// A further limit would only mislead the program's later runs about the instruction set in use.
func (p *Process) useISA(level string) error {
	if p.inHostProgram {
		return nil
	}
	return devices.UseISA(level)
}

// checkISA refuses a worker that would continue a checkpoint with another instruction set than has computed it, as the coordinators
// would. It must precede the join, by which the worker could become the first member.
func (p *Process) checkISA(ctx context.Context, cfg *worker.Config) error {
	newest, err := newestManifest(ctx, p.Out)
	if newest == nil {
		return err
	}
	own, ofRun := cfg.Engine.Description(), newest.Extra[checkpoint.Engine]
	if !devices.RoundsAtOtherLevel(own, ofRun, cfg.Recipe.Engine.Precision) {
		return nil
	}
	return (&api.Basis{Engine: own}).Admit(p.Name, &api.Basis{Engine: ofRun})
}

// newestManifest is rundir.NewestManifest, where only an unreachable object store is an error. Whoever loads the checkpoint reports
// other faults.
func newestManifest(ctx context.Context, out string) (*checkpoint.Manifest, error) {
	m, err := rundir.NewestManifest(ctx, out)
	if errors.Is(err, bucket.ErrAway) {
		return nil, err
	}
	return m, nil
}
