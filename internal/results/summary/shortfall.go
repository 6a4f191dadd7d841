package summary

import (
	"cmp"

	"github.com/metrixml/metrix/internal/results/scoring"
)

// Shortfall says in which way training has failed to improve on the initial model.
type Shortfall int

// The shortfalls.
const (
	NoShortfall      Shortfall = iota // Training has helped.
	TooFewToValidate                  // A head search has no validation queries, and keeps the pretrained model.
	NoBetterHead                      // No head has beaten the pretrained model in validation.
	KeptEarlierRun                    // The run began from an earlier run (--from), and keeps that run's model.
	KeptInitial                       // The run keeps its initial model.
	LastNoBetter                      // The run selects no checkpoint, and its last is no better than the initial model.
	NoneBetter                        // The selected checkpoint is no better than the initial model.
)

// Shortfall decides why training has not helped. All reports of the run word this one decision.
func (s Source) Shortfall() Shortfall {
	// Without a test score, the evaluations are of images that the initial model has seen, and show no shortfall.
	if s.Helped() || s.Result.IsTestSeen() && !s.KeepsInitial() {
		return NoShortfall
	}
	kept := cmp.Or(s.Delivered(), s.Result.Best)
	head := kept.Chosen()
	switch {
	case head != nil && head.Queries() == 0:
		return TooFewToValidate
	case head != nil:
		return NoBetterHead
	// Only an initial evaluation that stands for the model of an earlier run has a Margin.
	case kept.Margin > 0:
		return KeptEarlierRun
	case s.KeepsInitial():
		return KeptInitial
	case !s.Result.Selects(s.Recipe):
		return LastNoBetter
	}
	return NoneBetter
}

// warning returns the warning of a run whose training has not helped.
func (f Shortfall) warning() Warning {
	switch f {
	case TooFewToValidate:
		return warn("no_validation", "There are too few images to validate a head.", "Add images to each class.")
	case NoBetterHead:
		return warn("no_gain", "No head beat the pretrained model in validation.", "Add images, or fine-tune all layers with --from.")
	case LastNoBetter:
		return warn("no_gain", "The last checkpoint is no better than the initial model.",
			"Try another learning rate, or let validation select the checkpoint: "+scoring.ValidationSetting)
	case KeptEarlierRun:
		return warn("no_gain", "No checkpoint clearly beat the earlier run, whose model has not seen any images added since.",
			"Add those to its index, or train for more steps.")
	}
	return warn("no_gain", "No checkpoint clearly beat the initial model.", "Train for more steps, or with another learning rate.")
}
