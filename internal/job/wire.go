package job

import (
	"context"
	"fmt"

	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// train.wire is the format in which workers exchange gradients. A resume may change it, which affects only the remaining steps.
// If no step remains, the run's result belongs to the format that the run was trained with.
// In a preparation, Begun is the stored recipe of the run, or nil for a new run, and Needs is the plan with the number of steps.

// trainsOn reports whether resuming the finished run in out, with the given train settings and plan, would add a step. If the
// run's result cannot be read, it assumes so.
func trainsOn(out string, train recipe.Train, plan *dryrun.Plan) bool {
	result, err := rundir.ReadResult(out)
	if err != nil {
		return true
	}
	total := run.Step(plan.Steps)
	stoppedEarly := result.Best != nil && method.StopsEarly(train, result.Best.Step, result.Steps, run.Step(plan.PerEpoch), total)
	return result.Steps < total && !stoppedEarly
}

// differenceOfWire names the difference if the command would only get the result of a finished run with another train.wire.
// Otherwise it returns "".
func (p *preparation) differenceOfWire(ctx context.Context) string {
	askedWire, usedWire := p.layers().wire, p.Begun.Train.Wire
	if askedWire == usedWire || !rundir.Finished(p.Out) {
		return ""
	}
	// The resume is planned on a copy, so that p stays as it is.
	resumed := *p
	if err := resumed.planResume(ctx); err != nil {
		return "" // The resume itself reports the error.
	}
	if trainsOn(p.Out, resumed.Recipe.Train, resumed.Needs) {
		return ""
	}
	return fmt.Sprintf("train.wire is %s instead of %s", askedWire, usedWire)
}

// planResume sets Recipe and Needs as the resume of Begun would.
func (p *preparation) planResume(ctx context.Context) (err error) {
	p.Recipe, _, _, err = recipe.Resolve(p.File, p.settings(), p.facts(ctx))
	if err != nil {
		return err
	}
	if err := p.findData(ctx); err != nil {
		return err
	}
	if err := p.split(ctx); err != nil {
		return err
	}
	data, train, err := p.plannedData(p.Recipe)
	if err != nil {
		return err
	}
	p.Needs, err = dryrun.Of(p.Recipe, nil, data, train)
	return err
}

// keepWire resets train.wire to the stored value if the job trains no step, so that the stored recipe still says how the run was trained.
func (p *preparation) keepWire(ctx context.Context) error {
	resumesWithOtherWire := p.Purpose == Train && p.Begun != nil && p.Recipe.Train.Wire != p.Begun.Train.Wire
	if !resumesWithOtherWire || !p.trainsNoStep(ctx) {
		return nil
	}
	used := p.Begun.Train.Wire
	p.send(event.Note(""), fmt.Sprintf("train.wire stays %s, since the run has no step left. For %s, start a new run in another folder with --out.", used, p.Recipe.Train.Wire))
	p.Recipe.Train.Wire = used
	return nil
}

// trainsNoStep reports whether the job has no step left to train. That includes an unfinished run whose checkpoint has all steps,
// unless a refit follows.
func (p *preparation) trainsNoStep(ctx context.Context) bool {
	if p.Earlier.Result != nil { // The run has finished.
		return !trainsOn(p.Out, p.Recipe.Train, p.Needs)
	}
	// last is a checkpoint after step Steps-1, and so with all steps, or "" if there is none. The method estimate has
	// already reported any error.
	last, _ := p.Stored.After(ctx, p.Out, p.Needs.Steps-1)
	return last != "" && !p.Outline().Refits
}
