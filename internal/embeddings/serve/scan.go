package serve

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

// search is a vector whose nearest images are wanted.
type search struct {
	index  *Index // the index to search in
	vector []float32
	plan   *plan // the compiled query: its filters, the number of hits, and whether a class is predicted
}

const (
	searchesPerScan    = 128  // searches that share a pass over the rows
	leastRowsPerThread = 1024 // the fewest rows that are worth a thread
	// gatherCost is roughly how many times longer a row takes to score if it must first be gathered into a contiguous block.
	gatherCost = 4
)

// answer runs searches in the index, and returns their results in the same order.
// If their filters leave few rows, only these rows are scored. Otherwise all searches share a pass over all rows, and a filter is
// evaluated only for the few rows that would enter a ranking. So a filter adds no work either way.
func (x *Index) answer(ctx context.Context, all []search, threads int) ([]Found, error) {
	var groups [][]search // each has consecutive searches with the same plan, and is unrelated to plan.groups
	filteredRows := 0     // upper bound on the rows that the filters leave, summed over the plans
	for i, s := range all {
		if i == 0 || s.plan != all[i-1].plan {
			groups = append(groups, nil)
			filteredRows += s.plan.maxRows(x.Len())
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], s)
	}
	// If gathering the rows that the filters leave is cheaper than a full pass, each plan scans its own rows. A plan without a
	// filter leaves all rows, so each plan then has a filter, as matchingRows requires.
	gathers := gatherCost*filteredRows < x.Len()
	if !gathers {
		groups = [][]search{all}
	}
	var found []Found
	for _, group := range groups {
		var among []int32 // nil stands for all rows
		if gathers {
			among = group[0].plan.matchingRows()
		}
		for block := range slices.Chunk(group, searchesPerScan) {
			foundInBlock, err := x.scan(ctx, block, among, threads)
			if err != nil {
				return nil, err
			}
			found = append(found, foundInBlock...)
		}
	}
	return found, nil
}

// rankings are what a scan keeps for one search. A ranking (ranking.go) keeps the best of the rows that it is offered, in its field
// near. Its floor is the score that a further row must beat.
type rankings struct {
	hits       ranking // the nearest rows, which the search returns
	candidates ranking // the labelled rows from which the class is predicted
}

// scan answers searches by one pass over the rows in among, or over all rows if among is nil. Each thread ranks a part of the rows.
func (x *Index) scan(ctx context.Context, all []search, among []int32, threads int) ([]Found, error) {
	queries := retrieval.Rows{Dim: x.Dim}
	for _, s := range all {
		queries.X = append(queries.X, s.vector...)
	}
	rowCount := x.Len()
	if among != nil {
		rowCount = len(among)
	}
	// parts has the rankings of every search, for each part of the rows.
	parts := make([][]rankings, max(1, min(threads, rowCount/leastRowsPerThread)))
	err := parallel.Each(ctx, threads, len(parts), func(part int) (err error) {
		// run.Part divides the rows evenly. The index of the part poses as a rank.
		from, to := run.Part(rowCount, run.Rank(part), len(parts))
		if among == nil {
			parts[part], err = x.rankRows(ctx, all, queries, from, to, nil)
		} else {
			parts[part], err = x.rankRows(ctx, all, queries, 0, x.Len(), among[from:to])
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	found := make([]Found, len(all))
	for q, s := range all {
		// The parts are merged in the order of their rows, so that the earlier row wins a tie for any number of threads.
		merged := &parts[0][q]
		for _, later := range parts[1:] {
			merged.hits.merge(&later[q].hits)
			merged.candidates.merge(&later[q].candidates)
		}
		found[q] = Found{Hits: x.hits(merged.hits.near), Prediction: x.predict(s, merged.candidates.near)}
	}
	return found, nil
}

// rankRows ranks the rows [from, to) for each search. If listed is not nil, it ranks only the listed rows, which count from row from.
// queries has the vectors of all, in the same order.
func (x *Index) rankRows(ctx context.Context, all []search, queries retrieval.Rows, from, to int, listed []int32) ([]rankings, error) {
	ranked := make([]rankings, len(all))
	// floors[q] is the score that a row must beat to enter either ranking of search q.
	floors := make([]float32, len(all))
	for q, s := range all {
		candidates := 0 // a ranking of no rows has an infinite floor, so nothing enters it
		if s.plan.predicts {
			candidates = x.classifier.Candidates()
		}
		// top is the number of hits. If the plan has a column to group by, only the best hit with each value is kept.
		ranked[q] = rankings{newRanking(s.plan.top, s.plan.groups), newRanking(candidates, nil)}
		floors[q] = min(ranked[q].hits.floor, ranked[q].candidates.floor)
	}
	gallery := retrieval.Rows{X: x.X[from*x.Dim : to*x.Dim], Dim: x.Dim}
	// Scan calls the function for each row, counted from the start of gallery, with its similarity to every query. It thus fills ranked.
	return ranked, retrieval.Scan(ctx, queries, gallery, listed, func(row int, scores []float32) {
		for q, floor := range floors {
			// The negation also skips a score that is NaN.
			if !(scores[q] > floor) || !all[q].plan.matches(int32(from+row)) {
				continue
			}
			n := retrieval.Neighbor{Index: int32(from + row), Score: scores[q]}
			r := &ranked[q]
			r.hits.offer(n)
			// A row without a label can be a hit, but cannot give a class. codes has the label of each row as a number, and blank is
			// that of the empty label.
			if x.labels.codes[n.Index] != x.labels.blank {
				r.candidates.offer(n)
			}
			floors[q] = min(r.hits.floor, r.candidates.floor)
		}
	})
}

// predict chooses a class from the nearest labelled rows, as if the index had only the rows that the search's filters leave.
// It returns nil if there are no such rows. It applies no threshold, so it sets only Nearest, the predicted class, and its Similarity.
func (x *Index) predict(s search, near []retrieval.Neighbor) *Prediction {
	if len(near) == 0 {
		return nil
	}
	// The conditions are the plan's filters. The rows that they exclude must not enter the centroid of a class either.
	var leftOut func(row int32) bool
	if len(s.plan.conditions) > 0 {
		leftOut = func(row int32) bool { return !s.plan.matches(row) }
	}
	chosen := x.classifier.Choose(s.vector, near, leftOut)
	return &Prediction{Nearest: x.Labels[chosen.Index], Similarity: chosen.Score}
}
