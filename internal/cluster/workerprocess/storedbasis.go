package workerprocess

import (
	"context"
	"errors"
	"io/fs"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/worker"
)

// The coordinators refuse a worker whose basis (api.Basis) differs from that of the run's first member. They may have lost the run, as
// after a requeue by Slurm. So checkpoints store the parts of the basis that depend on the machine, and this file compares those.

// checkStoredBasis returns the refusal that the coordinators would give, if this worker rounds differently from the one that computed
// the newest checkpoint.
func (p *Process) checkStoredBasis(ctx context.Context, cfg *worker.Config) (refusal *api.Error, err error) {
	newest, err := newestManifest(ctx, p.Out)
	if newest == nil {
		return nil, err
	}
	ofRun := storedBasis(newest)
	if ofRun.Arithmetic == "" { // The checkpoint is of an earlier release, whose bits this one need not give.
		return nil, nil
	}
	own := &api.Basis{Engine: cfg.Engine.Description(), Arithmetic: worker.Arithmetic()}
	if devices.RoundsAs(cfg.Engine, ofRun.Engine, cfg.Recipe.Engine.Precision) {
		own.Engine = ofRun.Engine
	}
	return own.Admit(p.Name, ofRun), nil
}

// storedBasis returns the parts of a basis that a checkpoint has.
func storedBasis(m *checkpoint.Manifest) *api.Basis {
	return &api.Basis{Engine: m.Extra[checkpoint.Engine], Arithmetic: m.Extra[checkpoint.Arithmetic]}
}

// refitHasMoved reports whether the run in out has an unfinished refit, with a checkpoint of another kind of machine than the
// training's. In doubt it returns false.
func refitHasMoved(ctx context.Context, out string) bool {
	ofTraining, _ := rundir.NewestManifest(ctx, out)
	ofRefit, _ := rundir.NewestManifest(ctx, rundir.Refit(out))
	if ofTraining == nil || ofRefit == nil || *storedBasis(ofTraining) == *storedBasis(ofRefit) {
		return false
	}
	_, err := rundir.FetchResult(ctx, rundir.Refit(out)) // A finished refit may be that of an earlier, shorter run.
	return errors.Is(err, fs.ErrNotExist)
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
