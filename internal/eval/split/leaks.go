package split

import (
	"fmt"

	"github.com/metrixml/metrix/internal/results/scoring"
)

// SeenClauses returns clauses on the queries that the run does not score, because its initial model was fitted on them.
func (p *Plan) SeenClauses() (clauses []string) {
	if p.IsTestSeen() {
		clauses = append(clauses, scoring.TestSeenClause)
	}
	addClause := func(folds []Fold, name string) {
		fitted, all := 0, 0
		for _, f := range folds {
			fitted += f.Fitted
			all += len(f.Queries) + f.Copied + f.Fitted // Queries lacks the Fitted and the Copied ones.
		}
		if fitted > 0 {
			clauses = append(clauses, fmt.Sprintf("the initial model was fitted on %d of the %d %s queries, and these are not scored", fitted, all, name))
		}
	}
	addClause([]Fold{p.Test}, "test")
	addClause(p.validatedOn(p.Validation), "validation")
	return clauses
}

// SeenRemedy is the remedy for SeenClauses.
const SeenRemedy = "Add images that it has not seen, or train on all images with --protocol all."

// Leaks returns warnings if a run scores images that its initial model has seen. These may be those of a validation with too few
// others, a few queries of a published benchmark, or the queries of a run that an earlier release began.
func Leaks(seen Seen, plan *Plan) (all []string) {
	if len(plan.Validation) > 0 {
		queries := plan.Validation[0].Queries
		if n := seen.Among(pick(plan.Sums, queries)); n > 0 {
			all = append(all, fmt.Sprintf("the initial model was trained on %d of the %d validation images, so their scores and the threshold are too high", n, len(queries)))
		}
	}
	if n := seen.Among(pick(plan.Sums, plan.Test.Queries)); n > 0 && !plan.IsTestSeen() {
		all = append(all, fmt.Sprintf("the initial model was trained on %d of the %d test images, so their scores are too high", n, len(plan.Test.Queries)))
	}
	return all
}

// pick returns the content hashes of the given images, or nil if sums is nil.
func pick(sums []uint64, images []int) (picked []uint64) {
	for k := 0; k < len(images) && sums != nil; k++ {
		picked = append(picked, sums[images[k]])
	}
	return picked
}

// SameNames returns the warning for scored classes that are named like a model's training classes, although no query is identical
// to a file that the model was fitted on. Unrelated datasets often number their classes alike.
func SameNames(both, classes int, example string) string {
	return fmt.Sprintf("%d of the %d classes, such as %q, are named like training classes of the model; no scored query is identical to a training file, "+
		"but resized or re-saved copies are not recognised; if they are the same classes, unseen classes will score lower", both, classes, example)
}
