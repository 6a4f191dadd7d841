package app

import (
	"context"
	"fmt"
	"math"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// refitOf returns the run that trains the delivered model on all images, for as many epochs as the best model of a run that held some
// out. It is nil if nothing was held out, the run has refitted its head itself, or training did not help.
func (o *runner) refitOf(ctx context.Context, own trial, j job) (*trial, error) {
	r, best, out := own.Recipe, own.result.Best, rundir.Refit(own.Out)
	if j.plan.Given || r.DeliversLast() || r.Data.Refit == "no" || best == nil || best.Step == 0 {
		return nil, o.stored.Discard(ctx, out)
	}
	steps := int64(math.Ceil(float64(best.Step) * float64(len(j.plan.Final)) / float64(j.images)))
	set := []string{
		"data.protocol=" + recipe.ProtocolAll, "data.validation=0", "compare=none", "eval.geometry=no",
		fmt.Sprint("train.steps=", steps), "train.eval_every_epochs=0", "train.eval_every_steps=0", "train.patience=0",
	}
	if best.Threshold != nil && r.Eval.Threshold == 0 {
		set = append(set, fmt.Sprint("eval.threshold=", best.Threshold.Threshold))
	}
	all, err := recipe.Parse(r.Name, r.Canonical(), set)
	if err != nil {
		return nil, fmt.Errorf("the recipe of the refit: %w", err)
	}
	t := trial{Run: own.Run, title: fmt.Sprintf("refit on all %d images; the scores that it prints are on training images", len(j.plan.Final))}
	t.ID, t.Recipe, t.Out, t.Steps = rundir.RefitID(all), all, out, steps
	if old, _ := rundir.Begun(out); old == nil || old.Hash() != all.Hash() { // of a shorter run, which has been resumed
		return &t, o.stored.Discard(ctx, out)
	}
	return &t, nil
}
