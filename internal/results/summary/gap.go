package summary

import (
	"fmt"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

// validationGap returns a warning if the test scores far below validation. Only seen classes are compared, since the galleries of
// unseen classes differ in size.
func (s Source) validationGap() []Warning {
	const large = 0.1
	t, test, e := s.Result.Tested, s.Result.TestKnown, s.Delivered()
	if test == nil && t.Protocol == recipe.ProtocolKnown {
		test = s.Result.Test
	}
	var validation scoring.Tally
	switch {
	case test == nil || e == nil:
	case e.Chosen() != nil:
		validation = e.Chosen().Known
	case t.Validated && e.Known != nil:
		validation = scoring.ScoresOf(e).Known
	case t.Validated && t.Protocol == recipe.ProtocolKnown:
		validation = scoring.Tally{Queries: e.Metrics.Queries, RecallAt1: e.RecallAt1()}
	}
	if validation.Queries == 0 {
		return nil
	}
	recall, _ := test.RecallAt(1)
	noise := scoring.Jobs{Known: validation}.Margin() + test.StandardError()
	if validation.RecallAt1-recall <= max(large, 2*noise) {
		return nil
	}
	return []Warning{warn("validation_gap", fmt.Sprintf("Recall@1 is %.1f in validation, but %.1f in the test, so the test images differ from the training images.", 100*validation.RecallAt1, 100*recall),
		"Train on more images like them.")}
}
