package analysis

import (
	"math"

	"github.com/metrixml/metrix/internal/numeric/tsne"
	"github.com/metrixml/metrix/internal/results/history"
)

// The map is a scatter plot of query images. It shows at most this many classes and images.
const (
	mapClasses = 100
	mapImages  = 600
)

// queriesForMap returns the queries to show on the map: up to mapImages in all, with the same limit for every class.
// Of a class above that limit, spread takes evenly spaced queries.
func queriesForMap(classes []class) (queries []int32) {
	count := func(perClass int) (n int) {
		for _, c := range classes {
			n += min(perClass, len(c.queries))
		}
		return n
	}
	perClass := mapImages
	for count(perClass) > mapImages {
		perClass--
	}
	for _, c := range classes {
		queries = append(queries, spread(c.queries, perClass)...)
	}
	return queries
}

// project places queries in the unit square with t-SNE, which is not given their labels.
func (a *analyser) project() (placed []history.Placed) {
	classes := spread(a.classes, mapClasses)
	queries := queriesForMap(classes)
	if len(queries) < 2 {
		return nil
	}
	// The perplexity is twice the mean size of a class. It reaches beyond a class, so that similar classes lie side by side.
	perplexity := min(30, max(5, 2*len(queries)/len(classes)))
	points := tsne.Project(a.Rows.Select(queries).X, a.Rows.Dim, float64(perplexity))
	// Each axis is scaled to [0, 1].
	for axis := range 2 {
		lo, hi := math.Inf(1), math.Inf(-1)
		for _, p := range points {
			lo, hi = min(lo, p[axis]), max(hi, p[axis])
		}
		for i, p := range points {
			points[i][axis] = (p[axis] - lo) / max(hi-lo, 1e-9)
		}
	}
	for i, q := range queries {
		isWrong := a.Results[q].FirstHit > 1 // The nearest neighbour is of another class.
		placed = append(placed, history.Placed{Image: a.album.add(q, smallSide), X: points[i][0], Y: points[i][1], Wrong: isWrong})
	}
	return placed
}
