package retrieval

import (
	"cmp"
	"context"
)

// Scan calls visit with the inner products of a gallery row with all queries, for searches that select rows in their own way. It visits
// the given rows in their order, or all rows if rows is nil, on the caller's goroutine and until ctx is done. The scores have the same
// bits as in Search, and are valid during the call. It is meant for up to a few hundred queries.
func Scan(ctx context.Context, queries, gallery Rows, rows []int32, visit func(row int, scores []float32)) error {
	if err := cmp.Or(checkDims(queries, gallery), gallery.checkRows(rows)); err != nil {
		return err
	}
	s := newScorer(Options{}.fill(queries.Len()), queries, consecutive(0, queries.Len()))
	if rows == nil {
		s.sweep(ctx, gallery.X, visit)
	} else {
		s.sweepRows(ctx, gallery, rows, visit)
	}
	return ctx.Err()
}
