package retrieval

import (
	"context"
	"slices"
	"sync"
)

// maxMatches bounds the memory of a symmetric search, which holds the matches of all queries at once, at 12 bytes each.
const maxMatches = 8 << 20

// isSymmetric reports whether each similarity can serve two queries, because query i is gallery row i. It also requires that
// the matches of all queries are within maxMatches.
func isSymmetric(queries, gallery Rows, classes map[int32][]int32) bool {
	matches := 0
	for _, label := range queries.Labels {
		matches += len(classes[label])
	}
	return matches <= maxMatches && slices.Equal(queries.X, gallery.X)
}

// sweepSymmetric fills the tracks, which have their matches, from half of the similarity matrix. The rows form a ring of blocks, and each
// block is multiplied with itself and with the half of the ring that follows it. The results equal those of ranker.sweep: the kernels
// give a.b and b.a the same bits, and a track does not depend on the order of its rows.
// A track (evaluate.go) counts the rows that rank before each match of one query. Its floor is the score below which no row matters.
func sweepSymmetric(ctx context.Context, queries, gallery Rows, tracks []track, opt Options) error {
	n, size := len(tracks), opt.galleryBlock
	r := &ranker{queries: queries, gallery: gallery, block: consecutive(0, n), tracks: tracks, floors: make([]float32, n)}
	for q := range tracks {
		r.floors[q] = tracks[q].floor()
	}
	blocks := (n + size - 1) / size
	locks := make([]sync.Mutex, blocks) // each lock guards the tracks and floors of one block
	return opt.blocks(ctx, n, size, func(lo, hi int) {
		block, s := lo/size, newScorer(opt, queries, r.block[lo:hi])
		for ahead := 0; 2*ahead <= blocks && ctx.Err() == nil; ahead++ {
			partner := (block + ahead) % blocks
			if 2*ahead == blocks && partner < block { // each of two opposite blocks follows the other, so only one multiplies them
				break
			}
			first, last := partner*size, min((partner+1)*size, n)
			scores := s.score(gallery.X[first*s.dim : last*s.dim])
			// scores has a row for each image of the partner block, and a column for each of this block. Either block counts them.
			locks[block].Lock()
			for row := first; row < last; row++ {
				r.countRow(lo, row, scores[(row-first)*s.width:][:s.n])
			}
			locks[block].Unlock()
			if partner == block {
				continue
			}
			locks[partner].Lock()
			for q := first; q < last; q++ {
				r.countQuery(q, lo, scores[(q-first)*s.width:][:s.n])
			}
			locks[partner].Unlock()
		}
		opt.Progress(hi - lo)
	})
}

// countQuery records the scores of query q with the gallery rows from first on.
func (r *ranker) countQuery(q, first int, scores []float32) {
	floor := r.floors[q] // the floor only rises, so a stale value misses no row
	for j, score := range scores {
		if score >= floor {
			r.countForQuery(q, first+j, score)
		}
	}
}
