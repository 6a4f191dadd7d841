package dataset

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/metrixml/metrix/internal/storage/archive"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/filehash"
)

// Reading says where the labels of a set are. The zero Reading detects it.
type Reading struct {
	// Layout is one of Layouts; "" is LayoutAuto.
	Layout string
	// Pattern is a regular expression that finds the class in the name of a file (LayoutNames): in its group "label", or else in its
	// first. Groups "camera" and "group" are optional. A pattern with a slash is matched with the path below the folder of the split.
	Pattern string
	// Label is the column of a table that has the class, or the extension or JSON key of label files beside the images.
	Label string
	// Legacy reads as the first two releases did, so that their runs keep their classes: these are the folders directly below the
	// path, unless Layout says otherwise, and a table has no cameras, bounding boxes or super classes.
	Legacy bool
	// Version is that of the recipe whose rules apply, so that a run keeps its images and classes. 0 is the latest.
	Version int
}

// GoString is part of what identifies stored packs and indexes, so its text for a given Reading never changes.
func (r Reading) GoString() string {
	text := fmt.Sprintf("dataset.Reading{Layout:%q, Pattern:%q, Label:%q, Legacy:%t", r.Layout, r.Pattern, r.Label, r.Legacy)
	if r.Version != 0 {
		text += fmt.Sprintf(", Version:%d", r.Version)
	}
	return text + "}"
}

// Open opens the set at path with the given layout, see Reading.Open.
func Open(path, layout string) (*Set, error) { return Reading{Layout: layout}.Open(path) }

// OpenImages opens the images at path with the given layout, see Reading.OpenImages.
func OpenImages(path, layout string) (*Set, error) { return Reading{Layout: layout}.OpenImages(path) }

// Open opens the set at path. With LayoutAuto it finds out how: a folder that holds the files of a pack is one, whichever
// layout the files had that it was made of; one with the index of a published set is that, and so is
// one of whose subfolders a single one has it; any other has its classes in the names of folders or files. Where these can be read in two ways,
// Set.LeftOut names both. A table (LayoutTable) is a file and opened as such whatever the layout is said to be, and an address in an
// object store as a pack. A zip or tar archive is opened like a folder, and a folder of archives or Parquet files as one set.
// Open reads the indexes and folder listings, not the images: Verify does that.
func (r Reading) Open(path string) (*Set, error) {
	return opener{Reading: r}.within(opener.openSet, path)
}

// opener opens one set.
type opener struct {
	Reading
	tree       fileTree
	merged     bool              // The tree is a merged view of archives, in which further archives are not opened.
	keepsCells bool              // keepsCells says that the other columns of tables are read, see Split.Columns.
	partitions map[string]string // partitions are the Hive partitions of the Parquet file that is being read.
	numbers    *tableNumbers     // numbers continues the numbering of earlier shards, or is nil.

	listings map[string]*archive.Listing // listings stand in for the shards at some paths.
	indexes  []byte                      // indexes is a Set.Listing, or nil.
}

// detects reports whether nothing is said about where the labels are.
func (r Reading) detects() bool {
	return r == Reading{Layout: r.Layout, Version: r.Version} && cmp.Or(r.Layout, LayoutAuto) == LayoutAuto
}

// within calls open with a new tree, which the set then owns.
func (r opener) within(open func(opener, string) (*Set, error), path string) (*Set, error) {
	t := fileTree{Tree: new(archive.Tree), hashes: new(atomic.Pointer[filehash.Table])}
	wantsTable := r.Layout == LayoutTable
	if wantsTable { // a table is always found where there is one
		r.Layout = LayoutAuto
	}
	r.tree = t
	if r.indexes != nil {
		t.Adopt(r.indexes, stampOf)
	}
	for file, listing := range r.listings {
		if err := t.Show(file, listing); err != nil {
			return nil, err
		}
	}
	set, err := open(r, path)
	if err != nil {
		return nil, cmp.Or(err, t.Close())
	}
	if set.Layout != LayoutPack {
		set.tree = t
		set.reading = r.Reading
		set.path = path
		set.withColumns = r.keepsCells
	}
	if wantsTable && set.Layout != LayoutTable && set.Layout != LayoutPack {
		err = fmt.Errorf("dataset: %s has the layout %s, and no table of labels; give the table's file, or leave the layout out", path, set.Layout)
		return nil, cmp.Or(err, set.Close())
	}
	for _, split := range set.splits() {
		if split.origin == nil {
			split.origin = t
		}
	}
	if r.keepsCells {
		set.readSampleCells(set.splits()...)
	}
	err = set.checkLabels()
	if err != nil {
		return nil, cmp.Or(err, set.Close())
	}
	if r.listings == nil { // Whoever opens the pack is told of the differences.
		set.noteDifferences()
		set.noteSlowReads(t)
	}
	return set, nil
}

// noteSlowReads says if the images are stored in a way that makes reading them out of order slow.
func (s *Set) noteSlowReads(t fileTree) {
	codec := t.SlowCodec()
	if codec != "" {
		s.note("the Parquet files use %s with large pages, and training decompresses a page for each image; `metrix data pack` makes that unnecessary", codec)
	}
	if file, inside, _, _ := archive.Holder(s.anyFile()); inside != "" && archive.IsGzip(file) {
		s.note("gzip has no random access, so every process decompresses %s to a temporary file; `metrix data pack` makes that unnecessary", filepath.Base(file))
	}
}

func (s *Set) anyFile() string {
	if s.Test == nil || len(s.Test.Images) == 0 {
		return ""
	}
	return s.Test.File(0)
}

// openAny is openImages if all is set, and otherwise openSet.
func (r opener) openAny(path string, all bool) (*Set, error) {
	if all {
		return r.openImages(path)
	}
	return r.openSet(path)
}

func (r opener) openSet(path string) (*Set, error) {
	set, err := r.open(path, false)
	if set == nil && err == nil {
		return r.openFolder(path, false)
	}
	if err == nil && len(set.Train.Images) == 0 {
		return nil, fmt.Errorf("dataset: %s has no training images; unpack them beside the others", set.Root)
	}
	return set, err
}

// open opens a table, a pack, shards or a published set; it returns nil for any other folder. all is that of openTable.
func (r opener) open(path string, all bool) (*Set, error) {
	if archive.IsParquet(path) && r.tree.storesImages(path) {
		return r.openShards(path, []string{path}, all)
	}
	if r.tree.isTable(path) {
		return r.openTable(path, all)
	}
	if bucket.Is(path) {
		return r.openBucket(path, all)
	}
	if _, inside, _, _ := archive.Holder(path); inside != "" {
		if _, err := r.tree.ReadDir(path); err != nil {
			return nil, fmt.Errorf("dataset: %w", err)
		}
	} else if err := checkFolder(path); err != nil {
		return nil, err
	}
	layout := cmp.Or(r.Layout, LayoutAuto)
	switch {
	case !slices.Contains(Layouts(), layout):
		return nil, fmt.Errorf("dataset: unknown layout %q; use %s", layout, strings.Join(Layouts(), ", "))
	case layout == LayoutPack, isPack(path):
		return openPack(path, all) // a recipe names the layout of the files, and a pack delivers them alike
	case r.Pattern != "" && layout != LayoutAuto && layout != LayoutNames:
		return nil, fmt.Errorf("dataset: a pattern reads classes from file names, which the layout %s does not; leave out one of them", layout)
	}
	table := r.tree.tableIn(path)
	switch shards := r.shardsIn(path); {
	case len(shards) == 1 && !archive.IsParquet(shards[0]) && table == "":
		return r.openOnlyArchive(path, shards[0], all)
	case len(shards) > 0:
		return r.openShards(path, shards, all)
	case r.Label != "" && table != "":
		return r.openTable(table, all)
	case r.Label != "", r.Pattern != "", labelsInPaths(layout):
		return nil, nil
	}
	l, root, err := r.tree.find(path, layout)
	if l == nil || r.Legacy && layout == LayoutAuto && (l.Name == LayoutMarket || l.Name == LayoutOmniglot) {
		return nil, err
	}
	return l.Open(root)
}

// newLabeller returns how the classes of some images are read: as r says, or else in the likeliest way. other is a second way that
// fits them, or nil.
func (r Reading) newLabeller(paths []string) (l, other *labeller, err error) {
	top, nested := &labeller{layout: LayoutFolder}, &labeller{layout: LayoutNested}
	switch {
	case r.Pattern != "":
		l = &labeller{layout: LayoutNames}
		l.pattern, err = parsePattern(r.Pattern)
		return l, nil, err
	case r.Layout == LayoutNames:
		return cmp.Or(namesOf(paths), &labeller{layout: LayoutNames, pattern: nameAndNumber}), nil, nil
	case r.Layout == LayoutNested:
		return nested, nil, nil
	case r.Layout == LayoutFolder:
		return top, nil, nil
	}
	classes, inner := top.classes(paths), 0
	for name, own := range classes {
		if holdsFolders(name, own) {
			inner += len(own)
		}
	}
	l = top
	if inner > 0 {
		other = nested
	}
	if r.Legacy {
		return l, other, nil
	}
	if leaves := nested.classes(paths); 2*inner > len(paths) && 2*len(leaves) <= len(paths) {
		l, other, classes = nested, top, leaves
	}
	names := namesOf(paths)
	switch {
	case names == nil:
	case len(classes) < 2:
		return names, nil, nil
	case len(names.classes(paths)) < 2*len(classes): // the names only repeat the folders
		l.named = names.pattern == identityAndCamera
	case names.pattern == identityAndCamera || names.likeProducts(paths):
		return names, l, nil
	case other == nil:
		other = names
	}
	if other == top && len(top.classes(paths)) < 2 {
		other = nil
	}
	return l, other, nil
}
