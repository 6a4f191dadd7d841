package split

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

// Stage is a part of the course of a run. Which stages a run has follows from its split.
type Stage = string

// The stages.
const (
	BaselineStage Stage = "baseline" // scores the initial model
	TrainingStage Stage = "training"
	SearchStage   Stage = "head search"
	TestStage     Stage = "test"  // scores the best model
	RefitStage    Stage = "refit" // fits the best model again, with the images that were held out
)

// Stages returns what a recipe does with a dataset that is divided by a plan.
func Stages(r *recipe.Recipe, plan *Plan) []Stage {
	// A stored split has its stages. The run without mixup that a run is compared with shares the split, but has another data.refit.
	if plan.stages != nil && r.Data.Refit == plan.storedRefit {
		return slices.Clone(plan.stages)
	}
	var stages []Stage
	// A refit needs images that were held out for the test, so it mostly follows a test split that the dataset has not given.
	var refits bool
	switch {
	case plan.Unscored(): // A catalogue has no images to score on.
		return []Stage{SearchStage}
	case r.Searches():
		stages = []Stage{BaselineStage, SearchStage, TestStage}
		refits = !plan.Given && (r.Data.Refit != "no" || r.Data.Protocol == recipe.ProtocolAll)
	case r.DeliversLast(): // The run keeps its last model, and nothing is held out.
		return []Stage{BaselineStage, TrainingStage}
	default:
		stages = []Stage{BaselineStage, TrainingStage, TestStage}
		refits = r.Data.Refit != "no" && (!plan.Given || plan.Inherited)
	}
	if refits && !plan.skipsRefit(r) {
		stages = append(stages, RefitStage)
	}
	return stages
}

// HasStage reports whether Stages has a stage. Without a plan there are none.
func HasStage(stage Stage, r *recipe.Recipe, plan *Plan) bool {
	return plan != nil && slices.Contains(Stages(r, plan), stage)
}

// RefitSteps returns the number of steps of the refit of a model that was trained for the given steps. The refit has as many epochs, of
// more images.
func (p *Plan) RefitSteps(steps int64) int64 {
	// The model was trained without the test images, and if it was validated on a fold, without that fold's. The refit takes all of Final.
	trained := p.Test.Train
	if p.Folded {
		trained = p.Validation[0].Train
	}
	return int64(math.Ceil(float64(steps) * float64(len(p.Final)) / float64(len(trained))))
}

// HasRefitRun reports whether a second run follows, provided that training helps. A head search refits within its own run.
func HasRefitRun(r *recipe.Recipe, plan *Plan) bool {
	return HasStage(RefitStage, r, plan) && HasStage(TrainingStage, r, plan)
}

// NeedsRefit reports whether a refit run follows the run with this result. It does only if training has improved on the initial model.
func NeedsRefit(r *recipe.Recipe, plan *Plan, result *scoring.Result) bool {
	return HasRefitRun(r, plan) && result.Best != nil && result.Best.Step > 0
}
