package split

import "slices"

// The initial model of a run may have been fitted on queries of the dataset's own splits. These queries are not scored, like those with
// an identical training file, and they stay in the gallery. They are left out last, so that they change no training image.

// withoutSeenQueries returns the plan of a new run without the given queries that its initial model was fitted on. The plan must have
// its division. tested is the record of the earlier run from before its refit, and may be nil.
func (p Plan) withoutSeenQueries(from Source, tested *Record) (*Plan, error) {
	if tested == nil || from.Initial == nil || !p.copiesMatter() {
		return &p, nil
	}
	initial, err := from.Initial()
	if err != nil {
		return nil, err
	}
	// The earlier model may stay the final one, and a refit starts from it. So the test avoids all that it has seen, with any head.
	p.seenQueries = p.seenIn(p.Test, initial.SeenWith(""))
	// Validation scores only the model that Start chooses.
	if p.validatesOnOwn() {
		_, head := Start(p.recipe, &p, p.division != undivided)
		if p.Inherited {
			initial = tested
		}
		p.seenQueries = append(p.seenQueries, p.seenIn(p.Validation[0], initial.SeenWith(head))...)
	}
	if len(p.seenQueries) == 0 {
		return &p, nil
	}
	slices.Sort(p.seenQueries)
	p.leaveOutSeenQueries()
	if len(p.Test.Queries) == 0 { // checkScorableWithGroups does not check the test of a halved set.
		return nil, p.checkScorable(p.Test, "test split of "+p.set.Root, nil)
	}
	return &p, p.checkScorableWithGroups()
}

// validatesOnOwn reports whether the run validates on the set's own validation split.
func (p *Plan) validatesOnOwn() bool { return p.OwnValidation && len(p.Validation) > 0 }

// seenIn returns the queries of a fold that a model was fitted on, given the files that it has seen.
func (p *Plan) seenIn(f Fold, seen Seen) []int {
	unseen := Exposure{Fitted: seen, Files: SeenIn(p.Sums, f.Train)}.Unseen(f, p.Sums, p.imageSums)
	return without(f.Queries, slices.Sorted(slices.Values(unseen.Queries)))
}

// leaveOutSeenQueries removes seenQueries from the given folds.
func (p *Plan) leaveOutSeenQueries() {
	if len(p.seenQueries) == 0 {
		return
	}
	p.Test = p.Test.withoutFitted(p.seenQueries)
	p.Protocol = p.Test.Protocol()
	if p.validatesOnOwn() {
		p.Validation = []Fold{p.Validation[0].withoutFitted(p.seenQueries)}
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

// withoutFitted returns the fold without some queries, and counts them in Fitted. fitted must be in ascending order.
func (f Fold) withoutFitted(fitted []int) Fold {
	queries := without(f.Queries, fitted)
	f.Known = len(without(f.Queries[:f.Known], fitted))
	f.Fitted += len(f.Queries) - len(queries)
	f.Queries = queries
	return f
}
