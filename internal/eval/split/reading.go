package split

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/earlier"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// A run that has begun reads its dataset only to find the files, and to notice changes. Layout detection may have another result by now,
// as when a table has appeared beside the class folders. The layout and the table that the run has recorded then count.
//
// f is the run's split.json. f.Own returns the run's images in a set, or nil if it lacks some, and f.Identifies says that a set has
// exactly the run's index. The annotations are a hash of the groups and of the validation split, which the index leaves out. The sets
// belong to the Opener, and stay open until it is closed.

// readingOf records how the set at a path was read: the layout and the table that were detected.
func readingOf(set *dataset.Set, path string) splitfile.Reading {
	reading := splitfile.Reading{Layout: set.Layout, Halved: set.Halved}
	// A table is recorded only if it was found below path. If path is the table itself, nothing was detected.
	if table, err := filepath.Rel(vfs.Abs(path), set.TableFile); err == nil && table != "." && filepath.IsLocal(table) {
		reading.Table = filepath.ToSlash(table)
	}
	return reading
}

// finding is a dataset as a run has read it.
type finding struct {
	set              *dataset.Set // the dataset, including the images that were added since
	runsImages       *dataset.Set // only the run's images; nil if the dataset has changed in another way
	readsDifferently bool         // a new run would read the dataset differently
}

// AsRun returns the undivided dataset at a path, including images that were added after the run began. If it still has the images of
// the run that the inventory describes, it is read as that run has read it. Otherwise, or if the inventory is nil, it is read as the
// recipe says (Whole).
func (o *Opener) AsRun(ctx context.Context, inventory *Inventory, path string, r *recipe.Recipe) (*dataset.Set, error) {
	if inventory == nil {
		return o.Whole(ctx, path, r)
	}
	found, err := o.find(ctx, inventory.file, path, r)
	return found.set, err
}

// AsScored returns the dataset at a path as the run in an output folder has read it, if a new run would read the same files differently.
// It is nil for most runs, and for other datasets. The caller closes it.
func AsScored(ctx context.Context, out, path string, r *recipe.Recipe) *dataset.Set {
	stored, _ := storedSplit(ctx, out, r) // A caller that needs the split meets the error itself.
	// Only the splits that an earlier release has stored (earlier.Reads) are considered here.
	if stored == nil || !earlier.Reads(stored) {
		return nil
	}
	var o Opener
	defer o.Close() // Nothing was written.
	found, _ := o.find(ctx, stored, path, r)
	if !found.readsDifferently {
		return nil
	}
	// The returned set is taken from the opener, so that the deferred Close leaves its files open.
	maps.DeleteFunc(o.sets, func(_ opening, open *dataset.Set) bool { return open.SharesFiles(found.set) })
	return found.set
}

// find looks for the images of a run at a path, and caches the result. If they are not there, the result is the dataset as the recipe
// reads it.
func (o *Opener) find(ctx context.Context, f *splitfile.File, path string, r *recipe.Recipe) (finding, error) {
	// The key has all that the result depends on: the path, the recipe's way of reading, and what identifies the run's data.
	key := fmt.Sprintf("%q %#v %s %s %q %+v", vfs.Abs(path), r.Data.Reading(), f.Digest, f.Annotations, f.DrawnBy, f.Reading)
	if known, ok := o.found.Load(key); ok {
		return known.(finding), nil
	}
	// err is returned only if no other reading gives a set either.
	set, err := o.Whole(ctx, path, r)
	found := finding{set: set}
	switch {
	// After an error from a bucket, no other reading is tried.
	case bucket.Is(path) && err != nil:
	// The images of a split that an earlier release has stored are looked for as that release read the dataset. read is
	// the dataset in that reading, and own the run's images in it, or nil.
	case earlier.Reads(f):
		if read, own := earlier.Find(ctx, o.openOnce, vfs.Abs(path), f, r); read != nil {
			found = finding{set: read, runsImages: own, readsDifferently: own != nil && read != set}
		}
	// Any others are looked for as the recipe reads the dataset, and then with the recorded layout or table.
	default:
		if err == nil {
			found.runsImages = f.Own(set)
		}
		// The recorded layout is tried if the run's images were not found, or if they were, but with other annotations, such as groups.
		if found.runsImages == nil || f.Identifies(set) && splitfile.AnnotationsOf(set) != f.Annotations {
			found = o.findAsDetected(ctx, f, path, r, found)
		}
		// With Halves, the first half of the sorted classes trains. A run that starts from another keeps that run's halves (halvedAsParent).
		// Its index then differs from the set's although no image was added, and the set with the run's halves is taken.
		if Halves(r) && found.runsImages != nil && !f.Identifies(found.set) && countImages(found.runsImages) == countImages(found.set) {
			found.set = found.runsImages
		}
	}
	if found.set == nil {
		return found, err
	}
	// A cancelled search may have missed the images, so its result is not cached.
	if err := ctx.Err(); err != nil {
		return finding{}, err
	}
	o.found.Store(key, found)
	return found, nil
}

// findAsDetected looks for the images of a run with the layout or the table that the run has recorded. If they are not there, it returns
// fallback.
func (o *Opener) findAsDetected(ctx context.Context, f *splitfile.File, path string, r *recipe.Recipe, fallback finding) finding {
	reading := r.Data.Reading()
	switch {
	case reading.Layout != dataset.LayoutAuto: // The recipe names the layout, so nothing was detected.
		return fallback
	case f.Reading.Table != "":
		path = filepath.Join(path, filepath.FromSlash(f.Reading.Table))
	default:
		reading.Layout = f.Reading.Layout
	}
	set, err := o.openOnce(ctx, path, reading, false) // With false, it refuses a dataset on which no run could train.
	if err != nil {
		return fallback
	}
	own := f.Own(set)
	// If the first reading has found the run's images too, this one is better only if it also has the run's annotations.
	if own == nil || fallback.runsImages != nil && splitfile.AnnotationsOf(set) != f.Annotations {
		return fallback
	}
	return finding{set: set, runsImages: own, readsDifferently: true}
}
