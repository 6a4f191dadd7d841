package split

import "slices"

// The initial model of a run may have been fitted on some of the run's queries. These queries are not scored, like those with an
// identical training file, and they stay in the gallery. They are left out last, so that they change no training image.
//
// If the other queries would give no score, the fold stays whole. The run then trains as usual, but reports no test score (IsTestSeen),
// or warns of its validation (Leaks). A drawn validation always stays whole.

// withoutSeenQueries returns the plan of a new run without the queries that its initial model was fitted on. The plan must have its
// division. initial is the record of that model, and tested the record of the same run from before its refit. Both may be nil.
func (p Plan) withoutSeenQueries(initial, tested *Record) (*Plan, error) {
	switch {
	case initial == nil || p.Unscored():
	case p.Given:
		p.seenQueries = p.seenInGivenSplits(initial, tested)
	case p.scoresDrawnTest():
		p.seenQueries = p.seenInDrawnTest(initial, tested)
	}
	if len(p.seenQueries) == 0 {
		return &p, nil
	}
	slices.Sort(p.seenQueries)
	p.leaveOutSeenQueries()
	return &p, p.checkScorableWithGroups()
}

// seenInGivenSplits returns the queries of the dataset's own test and validation splits that the initial model was fitted on.
func (p *Plan) seenInGivenSplits(initial, tested *Record) []int {
	// The earlier model may stay the final one, and a refit starts from it. So the test avoids all that it has seen, with any head.
	seen := p.seenIn(p.Test, initial.SeenAtStart(p.recipe, ""))
	if !p.validatesOnOwn() {
		return seen
	}
	// Validation scores only the model that Start chooses.
	_, head := Start(p.recipe, p, p.division != undivided)
	if p.Inherited {
		initial = tested
	}
	return append(seen, p.seenIn(p.Validation[0], initial.SeenAtStart(p.recipe, head))...)
}

// seenInDrawnTest returns the images that a drawn test must not score. Such a test scores a model from before any refit.
func (p *Plan) seenInDrawnTest(initial, tested *Record) []int {
	if p.Inherited {
		initial = tested
	}
	head := ""
	if p.Folded {
		head = HeadBeforeRefit
	}
	seen := initial.SeenAtStart(p.recipe, head)
	images := p.Test.Queries
	if p.recipe.Searches() && !p.Settled { // The near-duplicates that the search finds may cause another draw.
		images = p.Final
	}
	return slices.DeleteFunc(slices.Clone(images), func(i int) bool { return !seen.Has(p.Sums[i]) })
}

// scoresDrawnTest reports whether the run holds out test images that it has drawn. Apart from a head search, a run that delivers its
// last model trains on them too.
func (p *Plan) scoresDrawnTest() bool {
	return !p.Given && (p.recipe.Searches() || !p.recipe.DeliversLast())
}

// validatesOnOwn reports whether the run validates on the set's own validation split.
func (p *Plan) validatesOnOwn() bool { return p.OwnValidation && len(p.Validation) > 0 }

// seenIn returns the queries of a given fold that a model was fitted on, given the files that it has seen.
func (p *Plan) seenIn(f Fold, seen Seen) []int {
	exposure := Exposure{Fitted: seen, Files: SeenIn(p.Sums, f.Train)}
	if p.set.IsPublished() && exposure.SparesBenchmark(pick(p.Sums, f.Queries)) {
		return nil
	}
	unseen := exposure.Unseen(f, p.Sums, p.Sums) // The exposure lists no boxes, so the hashes of the files serve for them too.
	return without(f.Queries, slices.Sorted(slices.Values(unseen.Queries)))
}

// leaveOutSeenQueries removes seenQueries from the test, and from the set's own validation split.
func (p *Plan) leaveOutSeenQueries() {
	if len(p.seenQueries) == 0 {
		return
	}
	p.Test = p.unseenPart(p.Test)
	p.Protocol = p.Test.Protocol()
	if p.validatesOnOwn() {
		p.Validation = []Fold{p.unseenPart(p.Validation[0])}
	}
	// Workers that would evaluate a split of the set as it is need the plan's fold instead. A head search reads the folds anyway.
	switch {
	case p.division == undivided && !p.recipe.Searches():
		p.division = byFold
	case p.division == byClasses && p.Validation[0].Fitted > 0:
		p.division = byFold
		p.Folded = true
	}
}

// unseenPart returns a fold without seenQueries, and counts them in Fitted. It returns the whole fold if the rest would give no score.
func (p *Plan) unseenPart(f Fold) Fold {
	part := f
	part.Queries = without(f.Queries, p.seenQueries)
	part.Known = len(without(f.Queries[:f.Known], p.seenQueries))
	part.Fitted += len(f.Queries) - len(part.Queries)
	if !p.givesScore(part) {
		return f
	}
	return part
}

// IsTestSeen reports whether the run has no test score, because its initial model was fitted on all queries that could give one.
func (p *Plan) IsTestSeen() bool {
	return len(without(p.Test.Queries, p.seenQueries)) < len(p.Test.Queries)
}
