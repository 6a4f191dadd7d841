package split

import (
	"slices"

	"github.com/metrixml/metrix/recipe"
)

// The initial model of a run may have been fitted on some of the run's queries. These queries are not scored, like those with an
// identical training file, and they stay in the gallery. They are left out last, so that they change no training image.
//
// If the other queries would give no score, the folds stay whole. The run then reports no test score (IsTestSeen), or warns of its
// validation (Leaks). A validation also stays whole if too few queries would be left to select a model.

// fewestToSelect is the number of validation queries that must be left, unless at least half of them are.
const fewestToSelect = 20

// withoutSeenQueries returns the plan of a new run without the queries that its initial model was fitted on. The plan must have its
// division. initial is the record of that model, and beforeRefit the record of the same run from before its refit. Both may be nil.
func (p Plan) withoutSeenQueries(initial, beforeRefit *Record) (*Plan, error) {
	hasTest := p.Given && !p.Unscored() || p.scoresDrawnTest()
	if initial == nil || !hasTest || p.recipe.Data.Protocol == recipe.ProtocolAll { // That protocol asks for scores of training images.
		return &p, nil
	}
	// Training begins with the model and the head that Start chooses.
	start := initial
	if p.Inherited {
		start = beforeRefit
	}
	head := startHead(&p, p.division != undivided)
	p.seenQueries = union(p.seenInValidation(start.SeenAtStart(p.recipe, head)), p.seenInTest(initial, start))
	if len(p.seenQueries) == 0 {
		return &p, nil
	}
	p.leaveOutSeenQueries()
	return &p, p.checkScorableWithGroups()
}

// scoresDrawnTest reports whether the run holds out test images that it has drawn. Apart from a head search, a run that delivers its
// last model trains on them too.
func (p *Plan) scoresDrawnTest() bool {
	return !p.Given && (p.recipe.Searches() || !p.recipe.DeliversLast())
}

// validatesOnOwn reports whether the run validates on the set's own validation split.
func (p *Plan) validatesOnOwn() bool { return p.OwnValidation && len(p.Validation) > 0 }

// seenInTest returns the images that the test must not score. initial is the record of the model as it is named, and start that of
// the model with which training begins.
func (p *Plan) seenInTest(initial, start *Record) []int {
	// The earlier model may stay the final one, and a refit starts from it. So a given test avoids all that it has seen, with any head.
	if p.Given {
		return p.seenInGiven(p.Test, initial.SeenAtStart(p.recipe, ""))
	}
	head := ""
	if p.Folded { // A run that validates tests the earlier model as it was before its refit.
		head = p.TestedHead()
	}
	return p.seenInDrawn(p.Test, p.Final, start.SeenAtStart(p.recipe, head))
}

// seenInValidation returns the images among the seen files that validation must not score.
func (p *Plan) seenInValidation(seen Seen) []int {
	switch {
	case len(p.Validation) == 0:
		return nil
	case p.OwnValidation:
		return p.seenInGiven(p.Validation[0], seen)
	}
	return p.seenInDrawn(p.Validation[0], p.Test.Train, seen)
}

// seenInGiven returns the queries of a given fold that are among the seen files.
func (p *Plan) seenInGiven(f Fold, seen Seen) []int {
	exposure := Exposure{Fitted: seen, Files: SeenIn(p.Sums, f.Train)}
	if p.set.IsPublished() && exposure.SparesBenchmark(pick(p.Sums, f.Queries)) {
		return nil
	}
	unseen := exposure.Unseen(f, p.Sums, p.Sums) // The exposure lists no boxes, so the hashes of the files serve for them too.
	return without(f.Queries, slices.Sorted(slices.Values(unseen.Queries)))
}

// seenInDrawn returns the queries of a drawn fold that are among the seen files. A head search has further folds, and may draw them all
// again, so for it any of the images that the fold was drawn from may become a query. An inherited split has neither.
func (p *Plan) seenInDrawn(f Fold, drawnFrom []int, seen Seen) []int {
	images := f.Queries
	if p.recipe.Searches() && !p.Inherited {
		images = drawnFrom
	}
	return slices.DeleteFunc(slices.Clone(images), func(i int) bool { return !seen.Has(p.Sums[i]) })
}

// leaveOutSeenQueries removes seenQueries from the test and from the validation.
func (p *Plan) leaveOutSeenQueries() {
	if len(p.seenQueries) == 0 {
		return
	}
	if part, isScorable := p.unseenPart(p.Test); isScorable {
		p.Test = part
	}
	p.Protocol = p.Test.Protocol()
	p.Validation = p.unseenValidation(p.Validation)
	// Workers that would evaluate a split of the set as it is need the plan's fold instead. A head search reads the folds anyway.
	switch {
	case p.division == undivided && !p.recipe.Searches():
		p.division = byFold
	case p.division == byClasses && p.Validation[0].Fitted > 0:
		p.division = byFold
		p.Folded = true
	}
}

// unseenPart returns a fold without seenQueries, which it counts in Fitted. isScorable is false if the fold would so lose its score.
func (p *Plan) unseenPart(f Fold) (part Fold, isScorable bool) {
	part = f
	part.Queries = without(f.Queries, p.seenQueries)
	part.Known = len(without(f.Queries[:f.Known], p.seenQueries))
	part.Fitted += len(f.Queries) - len(part.Queries)
	return part, part.Fitted == f.Fitted || p.givesScore(part)
}

// unseenValidation returns validation folds without seenQueries, or whole if the rest could not select a model.
func (p *Plan) unseenValidation(folds []Fold) []Fold {
	parts := slices.Clone(folds)
	left, all := 0, 0
	for k, f := range p.validatedOn(folds) {
		part, isScorable := p.unseenPart(f)
		if !isScorable {
			return folds
		}
		parts[k] = part
		left += len(part.Queries)
		all += len(f.Queries)
	}
	if left < fewestToSelect && 2*left < all {
		return folds
	}
	return parts
}

// validatedOn returns those of the folds that the run uses: all in a head search, and otherwise the first.
func (p *Plan) validatedOn(folds []Fold) []Fold {
	if p.recipe.Searches() {
		return folds
	}
	return folds[:min(1, len(folds))]
}

// IsTestSeen reports whether the run has no test score, because its initial model was fitted on all queries that could give one.
func (p *Plan) IsTestSeen() bool {
	return len(without(p.Test.Queries, p.seenQueries)) < len(p.Test.Queries)
}
