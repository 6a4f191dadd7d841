package worker

import (
	"context"
	"errors"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// The best model can be missing from the output: its writer was lost before it arrived, or it was deleted or damaged. A run gets it
// back where it can, and otherwise fails at its end.

// holdsBest reports whether the best model of a step is in memory.
func (o *output) holdsBest(step int64) bool {
	return o.bestNetwork != nil && o.bestNetwork.manifest.Step == step
}

// hasBest reports whether the best model of a step is in memory or in this worker's folder, where it may wait for its upload.
func (o *output) hasBest(step int64) bool { return o.holdsBest(step) || o.cfg.folder.HasBest(step) }

// lacksBest reports whether the best model so far is neither in the output nor due from this worker.
func (o *output) lacksBest() bool {
	step := int64(o.best.BestAt)
	return o.best.Best >= 0 && !o.hasBest(step) && o.cfg.folder.LacksBest(step)
}

// returnForBest goes back to the last checkpoint if rank 0 has changed and the best model has not arrived. Workers who got their state
// from an earlier release lack that model. If one that has it is left, they get the state back when they meet. Otherwise they repeat the evaluation.
func (o *output) returnForBest(writer string) error {
	changed := o.writer != "" && o.writer != writer
	o.writer = writer
	if !changed || !o.lacksBest() {
		return nil
	}
	o.log.Warn("the best model has not reached the output folder; going back to the last checkpoint", "best step", o.best.BestAt, "step", o.step)
	return o.restore()
}

// recoverBest makes the best model due again if the output has the checkpoint of its evaluation, and reports whether it has.
func (o *output) recoverBest() bool {
	path, err := o.cfg.folder.FindCheckpoint(int64(o.best.BestAt))
	if path == "" || err != nil {
		return false
	}
	m, files, err := checkpoint.Load(path)
	if err != nil || m.Metrics == nil {
		return false
	}
	o.log.Info("the best model is missing, and is taken from the checkpoint of its step", "checkpoint", o.cfg.folder.Address(path))
	o.bestNetwork = snapshotOf(contents{m, files})
	return true
}

// secureBest writes what is due, and makes sure that the best model can be tested and delivered. The error is rundir.ErrBestLost if it cannot.
func (o *output) secureBest(ctx context.Context, g *generation) error {
	if err := o.insist(ctx, g); err != nil || o.best.Best < 0 {
		return err
	}
	_, err := o.cfg.folder.FindBest(int64(o.best.BestAt))
	if !errors.Is(err, rundir.ErrBestLost) {
		return nil // writing the result waits for an output that is out of reach
	}
	if !o.recoverBest() {
		return err
	}
	return o.insist(ctx, g)
}
