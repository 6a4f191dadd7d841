package split

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/splitfile"
	"github.com/metrixml/metrix/recipe"
)

// Inventory is the identity of the data of a run. A dataset that was moved or packed has the same inventory.
type Inventory struct {
	digest      string          // hash of the dataset's index; see dataset.Set.Digest
	annotations string          // hash of the groups and the validation split that the index declares; empty if unknown
	images      []item          // in the order of the pool, then a catalogue's unlabelled ones; empty if not listed
	validates   bool            // some of the images are for validation
	file        *splitfile.File // the run's split.json; nil for the inventory of a dataset
}

// item is an image with the content hash of its file. The hash is 0 if the file was not read, or could not be.
type item struct {
	splitfile.Identity // the image's path, label and box
	sum                uint64
}

// takeInventory lists the labelled images of a dataset. catalogue says that a run takes the dataset as a catalogue, so the digest
// also covers the unlabelled images. sums has the content hash of each image of the pool, or is nil if the files were not read.
func takeInventory(set *dataset.Set, catalogue bool, sums []uint64) *Inventory {
	pool := set.Pool()
	v := &Inventory{digest: splitfile.DigestOf(set, catalogue), annotations: splitfile.AnnotationsOf(set), images: make([]item, len(pool.Images))}
	for i := range v.images {
		v.images[i].Identity = splitfile.Identify(pool, i)
		if sums != nil {
			v.images[i].sum = sums[i]
		}
	}
	return v
}

// add appends images in the form in which split.json stores them.
func (v *Inventory) add(images []splitfile.Image) {
	v.images = slices.Grow(v.images, len(images))
	for _, im := range images {
		v.images = append(v.images, item{im.Identity, im.Sum})
		v.validates = v.validates || im.Role == splitfile.Val
	}
}

// inventoryOf returns the inventory that a run's split.json records.
func inventoryOf(f *splitfile.File) *Inventory {
	v := &Inventory{digest: f.Digest, annotations: f.Annotations, file: f}
	v.add(f.Images)
	v.add(f.Unlabelled)
	return v
}

// ReadInventory returns the inventory of the run in an output folder, which may be in an object store. It is nil if the run has stored no
// split.
func ReadInventory(ctx context.Context, out string) (*Inventory, error) {
	f, err := splitfile.Read(ctx, out)
	if f == nil { // err is nil if there is no such file.
		return nil, err
	}
	return inventoryOf(f), nil
}

// Validates reports whether the run has validation images. v may be nil.
func (v *Inventory) Validates() bool { return v != nil && v.validates }

// Unchecked says in a clause what cannot be compared because the run has not recorded it. It is empty if everything can. The
// caller puts the run's name before it. v may be nil.
func (v *Inventory) Unchecked() string {
	switch {
	case v == nil:
		return "has not recorded its images, so it is not known whether they are the same"
	case !v.hasContents():
		return "has recorded the names of its images but not their contents, so replaced files go unnoticed"
	}
	return ""
}

// hasContents reports whether the content hash of any image is known.
func (v *Inventory) hasContents() bool {
	return slices.ContainsFunc(v.images, func(im item) bool { return im.sum != 0 })
}

// Depth says how closely a dataset is compared with an inventory.
type Depth bool

// Names compares only the index. Contents also compares the content hashes. It reads every file once, unless the dataset is a pack.
const (
	Names    Depth = false
	Contents Depth = true
)

// Compare returns how the dataset at a path, read as the inventory's run has read it, differs from that inventory. A nil inventory
// gives no changes. If the index has changed, the files are hashed even at the depth Names, to tell a renamed image from a new one.
// run must be the inventory of a run, as ReadInventory returns it.
func (o *Opener) Compare(ctx context.Context, run *Inventory, path string, r *recipe.Recipe, depth Depth) (Changes, error) {
	if run == nil {
		return Changes{}, nil
	}
	set, err := o.AsRun(ctx, run, path, r) // The opener owns the set, and closes it.
	if err != nil {
		return Changes{}, err
	}
	var sums []uint64
	// Identifies reports whether the set has the same index, that is, the same listing of images, as the run had.
	if run.hasContents() && (depth == Contents || !run.file.Identifies(set)) {
		if sums, err = o.hashOnce(ctx, set); err != nil {
			return Changes{}, err
		}
	}
	// The inventory of a catalogue includes its unlabelled images. If the index is unchanged, the run's own decision counts.
	catalogue := run.file.IsCatalogue() || (!run.file.Identifies(set) && isCatalogue(set, r))
	current := takeInventory(set, catalogue, sums)
	if catalogue {
		unlabelledDepth := Names
		if sums != nil { // The labelled images were hashed, so these are too.
			unlabelledDepth = Contents
		}
		unlabelled, err := listUnlabelled(ctx, set, unlabelledDepth)
		if err != nil {
			return Changes{}, err
		}
		current.add(unlabelled)
	}
	return run.Diff(current), nil
}

// ReadAlike reports whether two recipes find the same images, labels, splits and groups in the dataset at a path.
func (o *Opener) ReadAlike(ctx context.Context, path string, a, b *recipe.Recipe) (bool, error) {
	var indexHashes []string
	for _, r := range []*recipe.Recipe{a, b} {
		set, err := o.Whole(ctx, path, r)
		if err != nil {
			return false, err
		}
		indexHashes = append(indexHashes, splitfile.DigestOf(set, isCatalogue(set, r))+splitfile.AnnotationsOf(set))
	}
	return indexHashes[0] == indexHashes[1], nil
}

// Distinguish returns, for each inventory, the index of the first one that has the same data. Nil inventories equal only each other.
// For example, the inventories A, B, A give 0, 1, 0.
func Distinguish(all []*Inventory) []int {
	first := make([]int, len(all))
	for i, v := range all {
		first[i] = i
		for k, other := range all[:i] {
			if first[k] != k { // other has the same data as an earlier inventory, which was compared already.
				continue
			}
			bothExist := v != nil && other != nil
			if v == other || (bothExist && other.Diff(v).None()) {
				first[i] = k
				break
			}
		}
	}
	return first
}
