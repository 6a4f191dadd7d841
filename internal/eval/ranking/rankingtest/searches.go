package rankingtest

import (
	"slices"

	"github.com/metrixml/metrix/retrieval"
)

// Search is an evaluation of the queries [Lo, Hi).
type Search struct {
	Name             string
	Queries, Gallery retrieval.Rows
	Lo, Hi           int
}

// Searches returns a search of each kind that a device ranks. They have more than a block of queries, and all have the same shape.
func Searches() []Search {
	const n, dim = 400, 24
	// The last two arguments of Rows are the spread within a class and the length of a direction that all rows share.
	plain := Rows(n, dim, 1.2, 0)
	// changed returns a copy of plain, after calling change for each of its rows.
	changed := func(change func(r retrieval.Rows, i int)) retrieval.Rows {
		r := retrieval.Rows{X: slices.Clone(plain.X), Dim: dim, Labels: slices.Clone(plain.Labels), IDs: slices.Clone(plain.IDs)}
		for i := range n {
			change(r, i)
		}
		return r
	}
	// whole searches all rows among themselves.
	whole := func(name string, r retrieval.Rows) Search { return Search{name, r, r, 0, n} }
	var sample []int32
	for i := int32(1); i < n; i += 3 {
		sample = append(sample, i)
	}
	others := Rows(n, dim, 0.7, 0.1) // queries of the gallery's classes, and of classes that it lacks
	for i := range others.IDs {
		others.IDs[i] += n
		others.Labels[i] *= 2
	}
	// A query does not find the rows that have its ID or its group.
	// Each class has three cameras. The images of one class and camera share an ID, which is negative, as in package evaluate.
	cameras := changed(func(r retrieval.Rows, i int) { r.IDs[i] = -(int64(r.Labels[i])<<32 | int64(i%3)) })
	camerasAndGroups := cameras
	for i := range n {
		camerasAndGroups.Groups = append(camerasAndGroups.Groups, int64(i%5))
	}
	return []Search{
		whole("all rows", plain),
		{"a worker's share", plain, plain, 131, 397},
		{"one query", plain, plain, 7, 8},
		{"sampled queries", plain.Select(sample), plain, 0, len(sample)},
		{"a gallery of other images", others, plain, 0, n},
		whole("cameras", cameras),
		whole("cameras and groups", camerasAndGroups),
		whole("groups across classes", changed(func(r retrieval.Rows, i int) { r.IDs[i] = int64(i / 3) })),
		// The rows repeat the first half, or the first fifth, so each embedding occurs two or five times.
		whole("ties of two", changed(func(r retrieval.Rows, i int) { copy(r.X[i*dim:][:dim], plain.X[i%(n/2)*dim:]) })),
		whole("ties of five", changed(func(r retrieval.Rows, i int) { copy(r.X[i*dim:][:dim], plain.X[i%(n/5)*dim:]) })),
		whole("a collapsed quarter", changed(func(r retrieval.Rows, i int) {
			if i < n/4 {
				copy(r.X[i*dim:][:dim], plain.X)
			}
		})),
		whole("broken images", changed(func(r retrieval.Rows, i int) {
			if i%50 == 0 {
				clear(r.X[i*dim:][:dim])
			}
		})),
		// A long common direction makes all similarities nearly equal.
		whole("near ties", Rows(n, dim, 1.2, 12)),
		whole("long rows", changed(func(r retrieval.Rows, i int) {
			for k := range dim {
				r.X[i*dim+k] *= 30
			}
		})),
	}
}
