package indexer

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// In the table of an index, Data is the dataset as the user has named it, and Root is the folder from which the paths start.
// Contents has the rows' keys, and Reading.Found is the layout in which the labels were read. A key is the hash of an
// image's contents. Table.Place is a row's absolute path, and Table.ID that with its box, by which rows of two tables are matched.
// In this file, t is the table of the new index. usererror.Mark marks an error as one that the user must correct, and passes nil.

// Update describes how an existing index is brought up to date, or replaced.
type Update struct {
	// Old is the table of the existing index. It has no rows until loadOld reads them. It is nil if a file without a table is
	// replaced.
	Old *vectors.Table
	// Force says that any number of images may be relabelled, and that unfinished parts of another index may be deleted.
	Force bool
	// Removes says that any number of images may be removed. The method check then refuses nothing, not even changed labels.
	Removes bool
	// ToRemove is the advice in the error that refuses a rebuild because it would remove many images.
	ToRemove string
	// Refusal is set if the user has not asked to replace the existing index. It is the task's error, unless that is the very index
	// which the task would write.
	Refusal error
	// Rereads says that the user has said how the labels are read, so they may differ from the labels of the old index.
	Rereads bool
	// Replaces says that all images are embedded anew. Old then serves only to guard against their removal, and to report changes.
	Replaces bool
}

// hasOld reports whether there is an old index with a table. u may be nil.
func (u *Update) hasOld() bool { return u != nil && u.Old != nil }

// keepsVectors reports whether the vectors of the old index are reused. u may be nil.
func (u *Update) keepsVectors() bool { return u != nil && !u.Replaces }

// mustKeepOtherLayout reports whether the old index has its labels from paths in another layout than the detected one, and the user
// has not asked to read them anew.
func (u *Update) mustKeepOtherLayout(detected string) bool {
	if !u.hasOld() || u.Rereads || u.Old.Reading == nil {
		return false
	}
	old := u.Old.Reading.Found
	return hasLabelsInPaths(old) && old != detected
}

// loadOld replaces Update.Old, which has only its header at first, with the table that has the rows. If vectors are kept, it checks
// that they are of the encoder's model.
func (w *indexing) loadOld(ctx context.Context) (err error) {
	u := w.update
	if !u.hasOld() || u.Old.Len() > 0 { // There are no rows to read, or they have been read already.
		return nil
	}
	u.Old, err = w.target.Old(ctx)
	switch {
	// An index that is replaced may be damaged, so its error is ignored, unless the bucket is out of reach.
	case u.Replaces && !errors.Is(err, bucket.ErrAway):
		return ctx.Err()
	case err == nil:
		err = w.encoder.Check(w.target.Address, u.Old) // The index may have been replaced since its header was read.
	}
	return usererror.Mark(err)
}

// keepPaths makes the paths of t relative to the root of the old index, even if added or removed rows have changed the folder
// that holds all images. A new image outside the old root gets a path with "..".
func (u *Update) keepPaths(t *vectors.Table) {
	if !u.hasOld() || u.Replaces {
		return
	}
	// The paths stay as they are unless this updates the same data under another root. Those of a pack always stay.
	rootHasChanged := u.Old.Data == t.Data && u.Old.Root != t.Root
	if !rootHasChanged || t.Reading.Found == dataset.LayoutPack {
		return
	}
	paths := make([]string, t.Len())
	for i := range paths {
		rel, err := filepath.Rel(u.Old.Root, t.Place(i))
		if err != nil {
			return
		}
		paths[i] = filepath.ToSlash(rel)
	}
	if slices.ContainsFunc(paths, filepath.IsLocal) { // If no image is below the old root any more, all have moved, and the new root stays.
		t.Root = u.Old.Root
		t.Paths = paths
	}
}

// reportChanges tells the user how t differs from the old index. For an index that is replaced, it reports only relabelled images,
// which a user may not expect.
func (u *Update) reportChanges(show Progress, t *vectors.Table) {
	if !u.hasOld() {
		return
	}
	changes := vectors.Compare(u.Old, t)
	if !u.Replaces {
		show.Line("%v", changes)
		return
	}
	// Match gives, for each old row i, the row of t that it has become, or -1. The first relabelled one serves as the example.
	for i, row := range vectors.Match(u.Old, t) {
		if row >= 0 && !dataset.SameLabel(u.Old.Labels[i], t.Labels[row]) {
			show.Line("%s relabelled, such as %s from %q to %q; --layout, --pattern and --label say how labels are read.",
				usertext.Count(changes.Relabelled, "image is", "images are"), t.Paths[row], u.Old.Labels[i], t.Labels[row])
			return
		}
	}
}

// keepUnreadable gives the images that exist but cannot be read now their old keys, and so their old embeddings, and returns their
// number. These images are the rows of t in unreadableNow, and the old rows in folders that the set could not list, which are appended
// to t.
func (u *Update) keepUnreadable(t *vectors.Table, unreadableNow []int, set *dataset.Set) (kept int) {
	if !u.keepsVectors() || len(unreadableNow)+len(set.Denied) == 0 {
		return 0
	}
	unreadableRows := map[vectors.RowID]int{}
	for _, row := range unreadableNow {
		unreadableRows[t.ID(row)] = row
	}
	for oldRow, key := range u.Old.Contents {
		absolutePath := u.Old.Place(oldRow)
		if row, ok := unreadableRows[u.Old.ID(oldRow)]; ok {
			t.Contents[row] = key
			kept++
		}
		// set.Denied has the folders that the user may not read, relative to the root.
		for _, folder := range set.Denied {
			// disk.Text spells a name that is not UTF-8 as the table does.
			prefix := filepath.ToSlash(filepath.Join(t.Root, disk.Text(folder))) + "/"
			if below, isInside := strings.CutPrefix(filepath.ToSlash(absolutePath), prefix); isInside {
				row := u.Old.Row(oldRow)
				row.Path = disk.Text(folder) + "/" + below
				t.Append(row)
				kept++
			}
		}
	}
	return kept
}

// check refuses a new table that looks like an accident: too many images would be removed from the index, or its labels are read in
// another way without the user's asking. file is the index's address, for the error.
func (u *Update) check(file string, t *vectors.Table) error {
	switch {
	case !u.hasOld() || u.Removes:
		return nil
	case u.Replaces:
		return usererror.Mark(vectors.CheckRebuild(file, u.Old, t, u.ToRemove))
	}
	if err := vectors.CheckRemoval(file, u.Old, t); err != nil {
		return usererror.Mark(err)
	}
	if u.Rereads {
		return nil
	}
	return usererror.Mark(u.checkReading(file, t))
}

// checkReading refuses to change the label of an image that has not moved, if the cause is the layout and not a corrected label.
func (u *Update) checkReading(file string, t *vectors.Table) error {
	oldReading, layout := u.Old.Reading, t.Reading.Found
	// In these cases, a changed label is a correction. oldReading is nil in the indexes of earlier releases.
	switch {
	case oldReading == nil && !hasLabelsInPaths(layout): // The labels are stated, such as in a table, and not guessed from paths.
		return nil
	case oldReading != nil && oldReading.Found == layout: // The layout is unchanged.
		return nil
	case u.Old.Data != t.Data && !hasLabelsInPaths(layout): // The user has given other data that states its labels.
		return nil
	}
	why := "it does not record how its labels were read"
	if oldReading != nil {
		why = "its labels were read in the layout " + oldReading.Found
	}
	oldLabels := map[vectors.RowID]string{}
	for i, label := range u.Old.Labels {
		oldLabels[u.Old.ID(i)] = label
	}
	for i, label := range t.Labels {
		if before := oldLabels[t.ID(i)]; before != "" && !dataset.SameLabel(before, label) {
			return fmt.Errorf("the update would relabel images of %s, such as %s from %q to %q: %s, and now the layout %s is detected; "+
				"say how to read them with --layout, --pattern or --label, or add --force to relabel them", file, t.Paths[i], before, label, why, layout)
		}
	}
	return nil
}
