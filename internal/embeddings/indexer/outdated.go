package indexer

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// A transparent image that would be blank over white is laid over black. An index without vectors.Table.BlackGrounds has embedded
// such images as blank, so their vectors are outdated, and the keys do not show which images these are. The first update of such
// an index therefore decodes the images that can have transparency, and embeds the affected ones again.

// hasOutdated reports whether the vectors that are kept may include outdated ones. They come from the index that is updated, or
// from the partial file of an interrupted command.
func (w *indexing) hasOutdated() bool {
	inOldIndex := w.update.keepsVectors() && !w.update.Old.BlackGrounds
	return inOldIndex || (w.partial != nil && w.partial.Outdated)
}

// onBlack returns those of the given rows whose images are laid over black. It counts them in w.reembedded, since the caller
// has them embedded again.
func (w *indexing) onBlack(ctx context.Context, rows []int) (found []int, err error) {
	ahead := w.lookahead(rows, 1) // It prefetches the images, each of which is read once.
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
	w.reembedded += len(found)
	return found, err
}

// forgetOutdated drops the outdated vectors of the given rows from the partial file, so that their images are embedded again.
// There is nothing to do for the scans of shards, which have already replaced their outdated vectors, nor for a raw pack.
func (w *indexing) forgetOutdated(ctx context.Context, rows []int) error {
	if !w.hasOutdated() || w.scans != nil || w.inRawPack {
		return nil
	}
	slices.Sort(w.failures.unreadableNow)
	// Only an image that has a vector and can be read now needs a look.
	var reusedRows []int
	for _, row := range rows {
		hasImage := row < len(w.images) // An update may append rows without an image.
		_, isUnreadable := slices.BinarySearch(w.failures.unreadableNow, row)
		if hasImage && w.hasVector(row) && !isUnreadable {
			reusedRows = append(reusedRows, row)
		}
	}
	outdated, err := w.onBlack(ctx, reusedRows)
	for _, row := range outdated {
		w.partial.Forget(w.table.Contents[row]) // Contents has the key of each row.
	}
	return err
}
