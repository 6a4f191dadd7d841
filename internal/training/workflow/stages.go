// Package workflow has what the stages of a run share: their list, the split with its stored forms, and the conclusions of the test.
// Package job executes the stages.
package workflow

import (
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/compat"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/training/protocol"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// Stage is a part of the workflow.
type Stage = string

// The stages.
const (
	Baseline   Stage = "baseline" // scores the initial model
	Training   Stage = "training"
	HeadSearch Stage = "head search"
	Test       Stage = "test"  // scores the best model
	Refitting  Stage = "refit" // fits it again, with the images that were held out
)

// Stages returns what a recipe does with a dataset that is divided by a plan.
func Stages(r *recipe.Recipe, plan *protocol.Plan) []Stage {
	stages, refits := []Stage{Baseline, Training, Test}, r.Data.Refit != "no" && (!plan.Given || plan.Inherited)
	switch {
	case r.Searches():
		stages[1], refits = HeadSearch, !plan.Given && (r.Data.Refit != "no" || r.Data.Protocol == recipe.ProtocolAll || compat.Of(r).AlwaysRefitsHead)
	case r.DeliversLast(): // nothing is held out
		return stages[:2]
	}
	if refits {
		stages = append(stages, Refitting)
	}
	return stages
}

// Has reports whether a stage is among them.
func Has(stage Stage, r *recipe.Recipe, plan *protocol.Plan) bool {
	return plan != nil && slices.Contains(Stages(r, plan), stage)
}

// Run is one run of workers.
type Run struct {
	ID     run.ID
	Recipe *recipe.Recipe
	Out    string
}

// Runs returns the runs that a recipe asks for: with compare, first its twin without mixing, which delivers no model.
func Runs(r *recipe.Recipe, out string) ([]Run, error) {
	own := Run{run.ID(r.Name), r, out}
	if r.Compare == "none" || r.Mix.Level == "none" {
		return []Run{own}, nil
	}
	plain, err := recipe.Parse(r.Name, r.Canonical(), []string{"mix.level=none", "compare=none"})
	if err != nil {
		return nil, fmt.Errorf("the recipe without mixing: %w", err)
	}
	if !plain.Searches() {
		plain.Data.Refit = "no"
	}
	return []Run{{own.ID + "-plain", plain, rundir.Twin(out)}, own}, nil
}

// needsRefit reports whether a second run follows the one that had a result.
func needsRefit(r *recipe.Recipe, plan *protocol.Plan, result *rundir.Result) bool {
	return Has(Refitting, r, plan) && Has(Training, r, plan) && result.Best != nil && result.Best.Step > 0
}

// Refit returns the run that trains the delivered model on all images but a given test split, for as many epochs as the best model of
// a run had. It is nil if there is no such stage, or if training did not help.
func (own Run) Refit(plan *protocol.Plan, result *rundir.Result) (*Run, error) {
	r, best := own.Recipe, result.Best
	if !needsRefit(r, plan, result) {
		return nil, nil
	}
	trained, images := plan.Test.Train, recipe.ProtocolAll
	if plan.Folded {
		trained = plan.Validation[0].Train
	}
	if plan.Given {
		images = recipe.ProtocolTrain
	}
	steps := int64(math.Ceil(float64(best.Step) * float64(len(plan.Final)) / float64(len(trained))))
	set := []string{
		"data.protocol=" + images, "data.validation=0", "compare=none", "eval.geometry=no",
		fmt.Sprint("train.steps=", steps), "train.eval_every_epochs=0", "train.eval_every_steps=0", "train.patience=0",
	}
	if best.Threshold != nil && r.Eval.Threshold == 0 {
		set = append(set, fmt.Sprint("eval.threshold=", max(-1, min(best.Threshold.Threshold, 1))))
	}
	all, err := recipe.Parse(r.Name, r.Canonical(), set)
	if err != nil {
		return nil, fmt.Errorf("the recipe of the refit: %w", err)
	}
	return &Run{run.ID(fmt.Sprintf("%.48s-refit-%.8s", own.ID, all.Hash())), all, rundir.Refit(own.Out)}, nil
}
