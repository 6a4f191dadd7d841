package indexer

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// A key does not show whether an image is laid over black, which an index without vectors.Table.BlackGrounds has embedded as blank.
// So its first update decodes the images that can have transparency, and embeds those again.

// hasOutdated reports whether such vectors may be among those that are kept.
func (w *indexing) hasOutdated() bool {
	return w.update.keepsVectors() && !w.update.Old.BlackGrounds || w.partial != nil && w.partial.Outdated
}

// onBlack returns those of some rows whose images are laid over black.
func (w *indexing) onBlack(ctx context.Context, rows []int) (found []int, err error) {
	ahead := w.lookahead(rows, 1)
	defer ahead.close()
	isOnBlack := make([]bool, len(rows))
	checked := progress.Begin(ctx, "images checked for transparency", len(rows))
	err = parallel.Each(ctx, w.threads, len(rows), func(k int) error {
		defer checked(1)
		ahead.reach(k)
		defer ahead.finish(k, k+1)
		im := w.images[rows[k]]
		isOnBlack[k] = im.split.MayBeOnBlack(im.at)
		return nil
	})
	for k, row := range rows {
		if isOnBlack[k] {
			found = append(found, row)
		}
	}
	w.redone += len(found)
	return found, err
}

// forgetOutdated drops the outdated vectors of some rows from the partial file. The scans of shards have replaced theirs already.
func (w *indexing) forgetOutdated(ctx context.Context, rows []int) error {
	if !w.hasOutdated() || w.scans != nil || w.raw {
		return nil
	}
	slices.Sort(w.unread)
	kept := slices.DeleteFunc(slices.Clone(rows), func(row int) bool {
		_, unread := slices.BinarySearch(w.unread, row)
		return row >= len(w.images) || !w.hasVector(row) || unread
	})
	outdated, err := w.onBlack(ctx, kept)
	for _, row := range outdated {
		w.partial.Forget(w.table.Contents[row])
	}
	return err
}
