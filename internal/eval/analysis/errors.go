package analysis

import (
	"cmp"
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/retrieval"
)

// An error, in this file, is a query whose nearest image is of another class. The analyser (analysis.go) has the embeddings and the result
// of each query, and lists the queries and the errors of each class. Images are given by their indices in the split. Its album collects
// the thumbnails of the report.

const (
	// To trace an error is to look up the query's nearest image. At most tracedErrors errors are traced.
	tracedErrors   = 1000
	tracedPerClass = 100 // limit for each class if there are more errors than tracedErrors
	shownPairs     = 6   // pairs of confused classes in the report
	shownQueries   = 5   // worst queries in the report
	shownNearest   = 6   // nearest images of each of these queries
)

// search returns the k nearest images of the given queries, with their indices in the split.
func (a *analyser) search(ctx context.Context, queryIndices []int32, k int) ([][]retrieval.Neighbor, error) {
	if len(queryIndices) == 0 {
		return nil, nil
	}
	queries, gallery := evaluate.Queries(a.Split, a.Rows)
	found, err := retrieval.Search(ctx, queries.Select(queryIndices), gallery, 0, len(queryIndices), k, retrieval.Options{Threads: a.threads})
	for _, nearest := range found {
		for i := range nearest {
			// The search numbers the gallery from 0, and Gallery() is the index of its first image in the split.
			nearest[i].Index += int32(a.Split.Gallery())
		}
	}
	return found, err
}

// errorsToTrace returns the failed queries whose nearest images are looked up. If there are too many, it takes them from the
// classes with the most errors, where the most frequent confusions are likely to be. total is the number of errors of all classes.
func (a *analyser) errorsToTrace(total int) (traced []int32) {
	perClass := total
	if total > tracedErrors {
		perClass = tracedPerClass
	}
	mostErrorsFirst := func(x, y class) int { return len(y.errors) - len(x.errors) }
	for _, c := range slices.SortedStableFunc(slices.Values(a.classes), mostErrorsFirst) {
		traced = append(traced, spread(c.errors, perClass)...)
	}
	return first(traced, tracedErrors)
}

// confusions returns the largest entries of the confusion matrix, each with its most confident error.
// A mistake is a traced error. The more similar its nearest image is, the more confident the error.
func (a *analyser) confusions(mistakes []mistake) (largest []history.Confusion) {
	// A pair is an entry of the matrix: the class of some queries, and the other class for which they were taken.
	type pair struct {
		count   int
		query   int32 // with nearest, the most confident error
		nearest retrieval.Neighbor
	}
	var pairs []*pair
	byClasses := map[[2]int]*pair{}
	for _, m := range mistakes {
		q, nearest := m.query, m.nearest
		key := [2]int{a.classOf(q), a.classOf(nearest.Index)}
		p := byClasses[key]
		if p == nil {
			p = new(pair)
			byClasses[key] = p
			pairs = append(pairs, p)
		}
		if p.count == 0 || nearest.Score > p.nearest.Score {
			p.query, p.nearest = q, nearest
		}
		p.count++
	}
	slices.SortStableFunc(pairs, func(x, y *pair) int { return y.count - x.count })
	for _, p := range first(pairs, shownPairs) {
		queryClass := slices.IndexFunc(a.classes, func(c class) bool { return a.classOf(c.queries[0]) == a.classOf(p.query) })
		largest = append(largest, history.Confusion{
			Count: p.count, Of: len(a.classes[queryClass].queries),
			Query: a.album.add(p.query, largeSide), Nearest: a.album.add(p.nearest.Index, largeSide),
		})
	}
	return largest
}

// worstQueries returns the queries whose first match is ranked farthest down, at most one of each class.
func (a *analyser) worstQueries(ctx context.Context) (misses []history.Miss, err error) {
	// FirstHit is the rank of a query's nearest image of its own class. In this order the minimum is the worst query.
	worseFirst := func(x, y int32) int { return cmp.Compare(a.Results[y].FirstHit, a.Results[x].FirstHit) }
	var worst []int32
	for _, c := range a.classes {
		if len(c.errors) > 0 {
			worst = append(worst, slices.MinFunc(c.errors, worseFirst))
		}
	}
	slices.SortStableFunc(worst, worseFirst)
	worst = first(worst, shownQueries)
	found, err := a.search(ctx, worst, shownNearest)
	if err != nil {
		return nil, err
	}
	for i, q := range worst {
		miss := history.Miss{Query: a.album.add(q, largeSide), Rank: int(a.Results[q].FirstHit)}
		for _, n := range found[i] {
			same := a.classOf(n.Index) == a.classOf(q)
			miss.Nearest = append(miss.Nearest, history.Retrieved{Image: a.album.add(n.Index, largeSide), Same: same, Similarity: n.Score})
		}
		misses = append(misses, miss)
	}
	return misses, nil
}
