package indexer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/storage/archive"
)

// An image may be deleted while a catalogue is embedded, and is then left out. If many images vanish, a network share is probably
// down, and the task fails before it publishes their part. The two cases are told apart at the first missing image, by a look at
// its neighbours, so it does not matter where in a part that image is.

// neighbours is the number of images on each side of a missing image that checkVanished looks at.
const neighbours = 128

// isGone reports whether the file of an image is out of reach for another reason than permission.
func (im setImage) isGone() bool {
	_, _, _, err := archive.Holder(im.split.File(im.at))
	return err != nil && !errors.Is(err, fs.ErrPermission)
}

// noteExisting records which images have files at the start. A table may also name files that do not exist. Nothing is recorded
// for shards and packs, whose images have no files of their own.
func (w *indexing) noteExisting(ctx context.Context) error {
	if w.scans != nil || w.set.Layout == dataset.LayoutPack {
		return nil
	}
	return parallel.Each(ctx, statWorkers, len(w.images), func(i int) error {
		im := &w.images[i]
		im.existedAtStart = !im.isGone()
		// If the labels are in the paths, the file was found by listing its folder. So it did exist and has vanished already, unless
		// it is a dangling link, which Lstat still finds.
		if !im.existedAtStart && hasLabelsInPaths(w.set.Layout) {
			_, err := os.Lstat(im.split.File(im.at))
			isDanglingLink := err == nil
			im.existedAtStart = !isDanglingLink
		}
		return nil
	})
}

// checkVanished fails if image i, whose file existed at the start and cannot be read now, is one of many that have vanished.
func (w *indexing) checkVanished(i int) error {
	near := w.images[max(0, i-neighbours):min(i+neighbours, len(w.images))]
	gone := map[string]bool{} // The boxes of a photograph share its file.
	for _, im := range near {
		if im.existedAtStart && im.isGone() {
			gone[im.split.File(im.at)] = true
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.Copy(w.failures.vanished, gone)
	// The image counts as deleted if few files have vanished, both among its neighbours and in the whole task. Few is a tenth
	// of the neighbours, but from 2 to maxFaults; and a hundredth of all images, but at least maxFaults.
	allowedNearby := max(2, min(maxFaults, len(near)/10))
	allowedInTask := max(maxFaults, len(w.images)/100)
	if len(gone) <= allowedNearby && len(w.failures.vanished) <= allowedInTask {
		return nil
	}
	return fmt.Errorf("at least %d images have vanished since the command began, such as %s; check the disk or the share, and repeat the command",
		len(w.failures.vanished), w.images[i].split.File(w.images[i].at))
}
