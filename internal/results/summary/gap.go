package summary

import (
	"fmt"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

// validationGap returns a warning if the test scores far below validation. Only seen classes are compared, since the galleries of
// unseen classes differ in size.
func (s Source) validationGap() []Warning {
	const leastGap = 0.1 // A smaller gap in Recall@1 gets no warning.
	test := s.Result.TestKnown
	if test == nil && s.Result.Tested.Protocol == recipe.ProtocolKnown {
		test = s.Result.Test
	}
	validation := s.validationOnSeenClasses()
	if test == nil || validation.Queries == 0 {
		return nil
	}
	testRecall, _ := test.RecallAt(1)
	// Margin is the largest standard error that the validation's recall can have.
	noise := scoring.Jobs{Known: validation}.Margin() + test.StandardError()
	if validation.RecallAt1-testRecall <= max(leastGap, 2*noise) {
		return nil
	}
	text := fmt.Sprintf("Recall@1 is %.1f in validation, but %.1f in the test, so the test images differ from the training images.", 100*validation.RecallAt1, 100*testRecall)
	return []Warning{warn("validation_gap", text, "Train on more images like them.")}
}

// validationOnSeenClasses returns the delivered model's validation scores on seen classes. They have no queries if the run has not
// validated on such classes. The run must have been tested.
func (s Source) validationOnSeenClasses() scoring.Tally {
	tested, e := s.Result.Tested, s.Delivered()
	switch {
	case e == nil:
	// A head search has its validation scores in the chosen candidate.
	case e.Chosen() != nil:
		return e.Chosen().Known
	// The validation has both seen and unseen classes.
	case tested.Validated && e.Known != nil:
		return scoring.ScoresOf(e).Known
	// It has only seen classes.
	case tested.Validated && tested.Protocol == recipe.ProtocolKnown:
		return scoring.Tally{Queries: e.Metrics.Queries, RecallAt1: e.RecallAt1()}
	}
	return scoring.Tally{}
}
