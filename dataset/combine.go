package dataset

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/rows"
)

// This file combines several datasets into one set, in which they share no class, path, camera, group or super class. Class names
// and paths get the name of their dataset as a prefix, and the numbers of cameras, groups and super classes continue from one
// dataset to the next. Each dataset is an episode, so a query is compared only with the gallery of its own dataset.
// In this file, a part is always the role of a row, such as train or query, and never a file of a pack.

// Dataset returns the name of the dataset that image i came from, in a pack of several datasets (Reading.Pack).
// It returns "" for other sets.
func (s *Split) Dataset(i int) string {
	if p := s.pack(); p == nil || !p.combined || s.Images[i].Class == noClass {
		return ""
	}
	name, _, _ := strings.Cut(s.Classes[s.Images[i].Class], "/")
	return name
}

// combination collects the rows of several sets.
type combination struct {
	set *Set
	// splits has the rows of each part, such as "train" or "query". The rows of Rest are under partUnlabelled and partRest.
	splits map[string][]rows.Row
	// rows has the original image of each row in splits, under the same key and index.
	rows map[string]pass

	// last has the highest camera, group, super class, episode and line numbers of the datasets added so far.
	last    rows.Row
	supers  bool // whether any dataset has super classes
	queries bool // whether any dataset has separate queries and gallery
}

// The keys under which a combination keeps the rows of neither split.
const (
	partUnlabelled = "unlabelled"
	partRest       = "rest"
)

// combine merges sets that Set.whole has returned into one. The result reads their files, so they must stay open. names has the
// name of each set, and note receives remarks for the user. The result is Halved, that is without given splits, only if all sets are.
func combine(names []string, sets []*Set, note func(format string, args ...any)) (*Set, error) {
	c := &combination{splits: map[string][]rows.Row{}, rows: map[string]pass{}}
	c.set = &Set{Name: strings.Join(names, "+"), Layout: LayoutTable, Halved: true, datasets: names}
	for _, s := range sets {
		c.set.Halved = c.set.Halved && s.Halved
		c.set.undrawable = cmp.Or(c.set.undrawable, s.undrawable)
		c.queries = c.queries || s.Test.QueryImages > 0
		c.supers = c.supers || slices.ContainsFunc(s.Train.Images, func(im Image) bool { return im.Super > 0 })
	}
	for k, s := range sets {
		switch {
		// A benchmark must be tested on unseen classes, so one with a class in both splits is refused.
		case s.IsBenchmark() && len(s.ClassesInBoth()) > 0:
			return nil, fmt.Errorf("%s: %s", names[k], s.leak())
		// This dataset has no given splits, but another has. partsOf then puts all its images into the training split.
		case s.Halved && !c.set.Halved:
			note("%s has no test split, so all its images are trained on", names[k])
		// Another dataset has a gallery, so partsOf would compare these test images only with each other. But their classes are
		// training classes, so they are meant to be compared with the training images.
		case c.queries && s.Test.QueryImages == 0 && s.testsKnownClasses():
			return nil, fmt.Errorf("the test images of %s are searched among its training images, and another dataset has a gallery of its own; give %[1]s a query and a gallery split too", names[k])
		}
		if s.IsBenchmark() {
			note("the images of %s are turned as their EXIF data say, unlike in published results; data.exif_rotation=off keeps all images as they are stored", names[k])
		}
		c.add(k, names[k], s)
	}
	origin := &union{}
	c.set.Train = c.split(origin, rows.PartTrain, rows.PartVal)
	c.set.Train.validation = len(rows.ClassesOf(c.splits[rows.PartVal]))
	c.set.Test = c.split(origin, rows.PartQuery, rows.PartGallery, rows.PartTest)
	c.set.Test.QueryImages = len(c.splits[rows.PartQuery])
	c.set.Rest = c.split(origin, partUnlabelled, partRest)
	c.set.Rest.trainable = len(c.splits[partUnlabelled])
	for _, it := range slices.Concat(c.splits[partUnlabelled], c.splits[partRest]) {
		c.set.Rest.parts = append(c.set.Rest.parts, it.Part)
	}
	return c.set, nil
}

// testsKnownClasses reports whether a class of Test is also one of Train.
func (s *Set) testsKnownClasses() bool {
	trained := map[string]bool{}
	for _, name := range s.Train.Classes {
		trained[rows.Canonical(name)] = true
	}
	return slices.ContainsFunc(s.Test.Classes, func(name string) bool { return trained[rows.Canonical(name)] })
}

// add adds the rows of dataset k.
func (c *combination) add(k int, name string, s *Set) {
	// first has the offsets from which this dataset continues the numbering of cameras, groups, super classes, episodes and lines.
	first := c.last
	// after continues a numbering from offset. 0 means none, and is not offset.
	after := func(offset, n int) int { return min(n, 1) * (offset + n) }
	// folders has the folder that goes between the dataset's name and the paths of each split.
	folders := map[*Split]string{}
	for i, folder := range s.folders() {
		folders[s.splits()[i]] = cmp.Or(folder, []string{rows.PartTrain, rows.PartTest, ""}[i]) // The splits of an older pack can have the same paths.
	}
	// The rows of a dataset keep the order of their lines. listed is its last line, and rows without a line are numbered after it.
	listed := 0
	for _, row := range s.rows() {
		listed = max(listed, row.line())
	}
	for _, text := range s.warnings {
		c.set.warnings = append(c.set.warnings, name+": "+text)
	}
	for place, row := range s.rows() {
		im := row.image()
		it := rows.Row{
			Path: path.Join(name, folders[row.split], im.Path), Box: im.Box, Cells: row.cells(), Part: s.Part(row.split, row.index),
			Camera: after(first.Camera, im.Camera), Group: after(first.Group, im.Group), Episode: first.Episode + 1 + im.Episode,
			Line: first.Line + cmp.Or(row.line(), listed+place+1),
		}
		if c.supers {
			it.Super = first.Super + 1 + im.Super
		}
		parts := c.partsOf(s, row, it.Part)
		if row.label() != "" {
			it.Class = rows.Class{Name: name + "/" + row.label(), Number: classNumber(k, parts[0] == rows.PartVal, row.split == s.Test, im.Class)}
		}
		for _, part := range parts {
			c.splits[part] = append(c.splits[part], it)
			c.rows[part] = append(c.rows[part], row)
		}
		c.last = rows.Row{
			Camera: max(c.last.Camera, it.Camera), Group: max(c.last.Group, it.Group), Super: max(c.last.Super, it.Super),
			Episode: max(c.last.Episode, it.Episode), Line: max(c.last.Line, it.Line),
		}
	}
	// s.corrected names what is read differently from the first release (see Set.Corrections). That method looks for WebP images
	// itself, and would otherwise name that correction twice.
	c.set.corrected = append(c.set.corrected, slices.DeleteFunc(slices.Clone(s.corrected), func(name string) bool { return name == "WebP" })...)
}

// classNumber returns the sort key of a class. It keeps the order of the datasets and of their classes, but puts all validation
// classes last. second says that the class is from the test split of its dataset.
func classNumber(dataset int, validates, second bool, class int) int64 {
	number := int64(dataset)<<33 | int64(class)
	if second {
		number |= 1 << 32
	}
	if validates {
		number |= 1 << 62
	}
	return number
}

// partsOf returns the parts of the combined set that get a row, given the row's part in its own set s. If another dataset has a
// gallery, a test image that is compared with all others becomes both a query and a gallery image. It does not match itself.
func (c *combination) partsOf(s *Set, row imageRef, part string) []string {
	switch {
	case row.split == s.Rest && row.index < s.Rest.trainable:
		return []string{partUnlabelled}
	case row.split == s.Rest:
		return []string{partRest}
	case s.Halved && !c.set.Halved:
		return []string{rows.PartTrain}
	case part == rows.PartTest && c.queries:
		return []string{rows.PartQuery, rows.PartGallery}
	}
	return []string{part}
}

// split builds a split from the rows of the given parts, and adds their original images to origin.
func (c *combination) split(origin *union, parts ...string) *Split {
	var items []rows.Row
	first := len(origin.rows)
	for _, part := range parts {
		items = append(items, c.splits[part]...)
		origin.rows = append(origin.rows, c.rows[part]...)
	}
	s := newSplit("", items)
	s.origin = origin
	s.numbers = span(len(origin.rows))[first:]
	return s
}

// twinParts returns the part of each test image of a combined set, or nil for other sets. A twin is an image that is listed both
// as a query and in the gallery (see partsOf); its part is "test".
func (s *Set) twinParts() []string {
	if s.datasets == nil {
		return nil
	}
	parts := make([]string, len(s.Test.Images))
	first := map[Image]int{}
	for i, im := range s.Test.Images {
		parts[i] = s.Part(s.Test, i)
		if twin, seen := first[im]; seen {
			parts[twin] = rows.PartTest
			parts[i] = rows.PartTest
		}
		first[im] = i
	}
	return parts
}
