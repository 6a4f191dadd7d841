package retrieval

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/run"
)

// Neighbor is a gallery row found by Search.
type Neighbor struct {
	Index int32   // index of the row in the gallery
	Score float32 // inner product with the query
}

// Search returns the k >= 1 nearest gallery rows of each query in [lo, hi), nearest first, without
// the query itself. It returns fewer if the gallery has fewer. Labels are not needed. It is meant for small k.
// Result i belongs to the query lo+i. Rows of the query's group or of another episode are left out too (Excluded).
// If there are fewer blocks of queries than threads, each thread searches a part of the gallery, so that even a single
// query uses the memory bandwidth of all threads.
func Search(ctx context.Context, queries, gallery Rows, lo, hi, k int, opt Options) ([][]Neighbor, error) {
	return search(ctx, queries, subset{Rows: gallery}, lo, hi, k, opt)
}

// SearchAmong is like Search for all queries, but looks only at the gallery rows whose indices are in rows, in ascending order. The
// neighbours still have their indices in the whole gallery. It costs no more than a search in all rows, and copies only a block of
// them at a time.
func SearchAmong(ctx context.Context, queries, gallery Rows, rows []int32, k int, opt Options) ([][]Neighbor, error) {
	if len(rows) == 0 { // Nothing is searched. In a subset, nil would mean all rows.
		return make([][]Neighbor, queries.Len()), nil
	}
	if err := gallery.checkRows(rows); err != nil {
		return nil, err
	}
	return search(ctx, queries, subset{gallery, rows}, 0, queries.Len(), k, opt)
}

// subset is the rows of a gallery that are searched.
type subset struct {
	Rows         // the whole gallery; Len counts all its rows, and X has their values, Dim for each
	rows []int32 // ascending indices of the rows that are searched; nil for all
}

// sweep passes the scores of one part of the subset to visit. The subset is divided into parts ranges of about equal length. If
// at least half of the rows belong to it, it is faster to score all rows in place, so visit may also get rows outside the subset.
// visit gets a row's index in the whole gallery, and its score for each query of s. The scores are valid only during that call.
// A scorer holds a block of queries, and computes their inner products with gallery rows.
func (g subset) sweep(ctx context.Context, s *scorer, part, parts int, visit func(row int, scores []float32)) {
	// run.Part cuts a length into nearly equal ranges. Its argument is here the number of a part, and not a worker's rank.
	if isSparse := g.rows != nil && 2*len(g.rows) < g.Len(); isSparse {
		from, to := run.Part(len(g.rows), run.Rank(part), parts)
		s.sweepRows(ctx, g.Rows, g.rows[from:to], visit)
		return
	}
	from, to := run.Part(g.Len(), run.Rank(part), parts)
	s.sweep(ctx, g.X[from*g.Dim:to*g.Dim], func(row int, scores []float32) { visit(from+row, scores) })
}

// has reports whether a row of the gallery belongs to the subset.
func (g subset) has(row int32) bool {
	_, found := slices.BinarySearch(g.rows, row)
	return found || g.rows == nil
}

// search is Search within a subset. Each task compares one block of queries with one part of the gallery, and the parts'
// neighbours are merged at the end.
func search(ctx context.Context, queries Rows, gallery subset, lo, hi, k int, opt Options) ([][]Neighbor, error) {
	if err := checkSearch(queries, gallery.Rows, lo, hi); err != nil {
		return nil, err
	}
	hasPairs := lo < hi && gallery.Len() > 0 // Without any, a negative k does no harm.
	switch {
	case k < 0 && hasPairs:
		return nil, fmt.Errorf("retrieval: %d neighbours are asked for; k must not be negative", k)
	case k == 0:
		return make([][]Neighbor, hi-lo), nil
	}
	opt = opt.fill(hi - lo) // fill sets the defaults, including the rows in a block: queryBlock and galleryBlock.
	blockCount := (hi - lo + opt.queryBlock - 1) / opt.queryBlock
	parts := 1 // The gallery is divided only if that occupies further threads, and each part has at least a block of rows.
	if blockCount > 0 {
		parts = max(1, min(opt.Threads/blockCount, gallery.Len()/opt.galleryBlock))
	}
	found := make([][][]Neighbor, parts) // the neighbours of each query, for each part of the gallery
	for p := range found {
		found[p] = make([][]Neighbor, hi-lo)
	}
	// With a size of 1, opt.blocks runs each task by itself, in parallel.
	err := opt.blocks(ctx, blockCount*parts, 1, func(task, _ int) {
		block, part := task/parts, task%parts
		begin, end := block*opt.queryBlock, min((block+1)*opt.queryBlock, hi-lo) // the block's queries, counted from lo
		searchPart(ctx, found[part][begin:end], queries, gallery, consecutive(lo+begin, lo+end), part, parts, k, opt)
		if part == 0 { // Each query counts once.
			opt.Progress(end - begin)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("retrieval: search for queries [%d, %d): %w", lo, hi, err)
	}
	// The parts are merged into the first in ascending order, so ties still go to the smaller index.
	for _, ofPart := range found[1:] {
		for q, list := range ofPart {
			for _, n := range list {
				found[0][q] = insert(found[0][q], n, k)
			}
		}
	}
	return found[0], nil
}

// searchPart finds the nearest rows of one part of the gallery for each query of a block. block has the indices of those queries, and
// found gets a list for each.
func searchPart(ctx context.Context, found [][]Neighbor, queries Rows, gallery subset, block []int32, part, parts, k int, opt Options) {
	floors := make([]float32, len(block)) // for each query, the score that a row must beat: that of its k-th neighbour so far
	for q := range floors {
		floors[q] = float32(math.Inf(-1))
	}
	gallery.sweep(ctx, newScorer(opt, queries, block), part, parts, func(row int, scores []float32) {
		for q, floor := range floors {
			// Excluded leaves out the query itself, its group and other episodes. has drops the rows that sweep adds to the subset.
			if scores[q] > floor && !Excluded(&queries, &gallery.Rows, block[q], int32(row)) && gallery.has(int32(row)) {
				found[q] = insert(found[q], Neighbor{int32(row), scores[q]}, k)
				if len(found[q]) == k {
					floors[q] = found[q][k-1].Score
				}
			}
		}
	})
}

// insert adds n to the sorted list, after all neighbours that are at least as near, and keeps the k nearest. Rows arrive in
// ascending order, so ties go to the smaller index.
func insert(list []Neighbor, n Neighbor, k int) []Neighbor {
	at := len(list)
	for at > 0 && n.Score > list[at-1].Score {
		at--
	}
	list = slices.Insert(list, at, n)
	return list[:min(len(list), k)]
}

// consecutive returns the indices from lo to hi-1.
func consecutive(lo, hi int) []int32 {
	out := make([]int32, hi-lo)
	for i := range out {
		out[i] = int32(lo + i)
	}
	return out
}
