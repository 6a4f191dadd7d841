package split

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"image"
	"io/fs"
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/compat"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/recipe"
)

// Inventory is the identity of the data of a run. A dataset that was moved or packed has the same inventory.
type Inventory struct {
	digest      string // of the index, see dataset.Set.Digest
	annotations string // digest of what the index says beyond that; empty if it is unknown
	images      []item // in the order of the pool; empty if the run did not list them
	validates   bool
	parent      *Parent // of the run, and no part of its data
}

// identity is how the index of a dataset names an image.
type identity struct {
	Path  string          `json:"path"`
	Label string          `json:"label"`
	Box   image.Rectangle `json:"box,omitzero"`
}

// item is an image with the sum of its file's contents, which is 0 if the file was not read or could not be.
type item struct {
	identity
	sum uint64
}

func identify(s *dataset.Split, i int) identity {
	im := s.Images[i]
	if im.Class < 0 {
		return identity{Path: disk.Text(im.Path), Box: im.Box}
	}
	return identity{disk.Text(im.Path), disk.Text(s.Classes[im.Class]), im.Box}
}

// takeInventory lists the images of a dataset. Without sums, their contents are unknown.
func takeInventory(set *dataset.Set, r *recipe.Recipe, sums []uint64) *Inventory {
	pool := set.Pool()
	v := &Inventory{digest: digest(set, r), annotations: annotations(set, r), images: make([]item, len(pool.Images))}
	for i := range v.images {
		v.images[i].identity = identify(pool, i)
		if sums != nil {
			v.images[i].sum = sums[i]
		}
	}
	return v
}

// add appends the unlabelled images of a catalogue.
func (v *Inventory) add(unlabelled []storedImage) {
	for _, im := range unlabelled {
		v.images = append(v.images, item{im.identity, im.Sum})
	}
}

// annotations identifies the groups and the validation split that a dataset declares, which its own digest leaves out.
func annotations(set *dataset.Set, r *recipe.Recipe) string {
	if compat.Of(r).Ungrouped { // the groups were dropped when the set was opened
		return ""
	}
	h := sha256.New()
	for _, part := range []*dataset.Split{set.Train, set.Test} {
		for i, im := range part.Images {
			fmt.Fprintln(h, im.Group, set.Part(part, i) == "val")
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// ReadInventory returns the inventory of the run in an output folder, which may be in an object store. It is nil if the run has stored no
// split, like those of the first releases.
func ReadInventory(ctx context.Context, out string) (*Inventory, error) {
	var stored storedSplit
	err := rundir.ReadSplit(ctx, out, &stored)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return stored.inventory(), nil
}

// Validates reports whether the run has validation images.
func (v *Inventory) Validates() bool { return v != nil && v.validates }

// Unchecked says in a clause what cannot be compared because the run has not recorded it. It is empty if everything can.
func (v *Inventory) Unchecked() string {
	switch {
	case v == nil:
		return "has not recorded its images, so it is not known whether they are the same"
	case !v.hasContents():
		return "has recorded the names of its images but not their contents, so replaced files go unnoticed"
	}
	return ""
}

func (v *Inventory) hasContents() bool {
	return slices.ContainsFunc(v.images, func(im item) bool { return im.sum != 0 })
}

// Depth says how closely a dataset is compared with an inventory.
type Depth bool

// The depths. Contents reads every file once, unless the dataset is a pack.
const (
	Names    Depth = false
	Contents Depth = true
)

// Compare returns how the dataset at a path, as a recipe reads it, differs from an earlier inventory. A nil inventory gives no changes.
// If the index has changed, the files are read at any depth, to tell a renamed image from a new one.
func (o *Opener) Compare(ctx context.Context, earlier *Inventory, path string, r *recipe.Recipe, depth Depth) (Changes, error) {
	if earlier == nil {
		return Changes{}, nil
	}
	set, err := o.read(ctx, path, r, o.readingBy(ctx, earlier, path, r))
	if err != nil {
		return Changes{}, err
	}
	var sums []uint64
	if earlier.hasContents() && (depth == Contents || digest(set, r) != earlier.digest) {
		if sums, err = o.hash(ctx, set); err != nil {
			return Changes{}, err
		}
	}
	unlabelled, err := listUnlabelled(ctx, set, r, sums != nil)
	if err != nil {
		return Changes{}, err
	}
	now := takeInventory(set, r, sums)
	now.add(unlabelled)
	return earlier.Diff(now), nil
}

// ReadAlike reports whether two recipes find the same images, labels, splits and groups in the dataset at a path.
func (o *Opener) ReadAlike(ctx context.Context, path string, a, b *recipe.Recipe) (bool, error) {
	var indexes []string
	for _, r := range []*recipe.Recipe{a, b} {
		set, err := o.Whole(ctx, path, r)
		if err != nil {
			return false, err
		}
		indexes = append(indexes, digest(set, r)+annotations(set, r))
	}
	return indexes[0] == indexes[1], nil
}

// Distinguish returns, for each inventory, the place of the first one that has the same data. Nil inventories are only like each other.
func Distinguish(all []*Inventory) []int {
	first := make([]int, len(all))
	for i, v := range all {
		first[i] = i
		for k, other := range all[:i] {
			if first[k] == k && (v == other || v != nil && other != nil && other.Diff(v).None()) {
				first[i] = k
				break
			}
		}
	}
	return first
}
