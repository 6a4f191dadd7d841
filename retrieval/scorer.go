package retrieval

import (
	"context"
	"fmt"
	"slices"
)

// scorer computes the inner products of a block of queries with rows of the gallery. It belongs to one goroutine.
// The queries are stored in panels. A panel has as many queries as the constant lanes says, interleaved coordinate by coordinate,
// so that the kernel multiplies a gallery row with all of them at once.
type scorer struct {
	opt    Options
	dim    int
	n      int       // queries in the block
	width  int       // scores per gallery row: n rounded up to whole panels
	panels []float32 // the queries
	scores []float32 // buffer of galleryBlock x width
	rows   []float32 // buffer into which scoreRows gathers rows
}

// newScorer returns a scorer whose queries are the rows with the indices in block.
func newScorer(opt Options, rows Rows, block []int32) *scorer {
	width := (len(block) + lanes - 1) / lanes * lanes
	return &scorer{
		opt: opt, dim: rows.Dim, n: len(block), width: width,
		panels: panelsOf(rows, block),
		scores: make([]float32, width*opt.galleryBlock),
	}
}

// panelsOf lays the rows with the indices in block out as panels (see lanes). The last panel is padded with zeros.
func panelsOf(rows Rows, block []int32) []float32 {
	panels := make([]float32, (len(block)+lanes-1)/lanes*lanes*rows.Dim)
	for q, i := range block {
		panel := panels[q/lanes*lanes*rows.Dim:]
		for k, v := range rows.row(int(i)) {
			panel[k*lanes+q%lanes] = v
		}
	}
	return panels
}

// score returns the scores of at most galleryBlock rows. The scores of row j begin at j*width, and only the first n
// of them belong to queries. They are valid until the next call.
func (s *scorer) score(rows []float32) []float32 {
	for q := 0; q < s.width; q += lanes {
		s.opt.kernel(s.scores[q:], s.width, rows, s.panels[q*s.dim:(q+lanes)*s.dim], s.dim)
	}
	return s.scores
}

// scoreRows is like score, for gallery rows that are given by index and need not be adjacent.
func (s *scorer) scoreRows(gallery Rows, rows []int32) []float32 {
	s.rows = gallery.gather(s.rows, rows)
	return s.score(s.rows)
}

// sweepRows is like sweep, for the gallery rows with the given indices, in that order.
func (s *scorer) sweepRows(ctx context.Context, gallery Rows, rows []int32, visit func(row int, scores []float32)) {
	for chunk := range slices.Chunk(rows, s.opt.galleryBlock) {
		if ctx.Err() != nil {
			return
		}
		scores := s.scoreRows(gallery, chunk)
		for j, row := range chunk {
			visit(int(row), scores[j*s.width:][:s.n])
		}
	}
}

// sweep passes the scores of every gallery row to visit, in the order of the gallery, until ctx is
// done.
func (s *scorer) sweep(ctx context.Context, gallery []float32, visit func(row int, scores []float32)) {
	n := len(gallery) / s.dim
	for first := 0; first < n && ctx.Err() == nil; first += s.opt.galleryBlock {
		last := min(first+s.opt.galleryBlock, n)
		scores := s.score(gallery[first*s.dim : last*s.dim])
		for j := first; j < last; j++ {
			visit(j, scores[:s.n])
			scores = scores[s.width:]
		}
	}
}

// Products writes the inner product of every row of a with every row of b to dst, a.Len() x b.Len() values. The rows may have any
// norm. Like all scores, each product depends on its two rows alone.
func Products(ctx context.Context, dst []float32, a, b Rows, opt Options) error {
	if err := checkDims(b, a); err != nil {
		return err
	}
	if len(dst) < a.Len()*b.Len() {
		return fmt.Errorf("retrieval: the products of %d and %d rows do not fit into %d floats", a.Len(), b.Len(), len(dst))
	}
	opt = opt.fill(b.Len())
	return opt.blocks(ctx, b.Len(), opt.queryBlock, func(lo, hi int) {
		newScorer(opt, b, consecutive(lo, hi)).sweep(ctx, a.X, func(row int, scores []float32) { copy(dst[row*b.Len()+lo:], scores) })
	})
}
