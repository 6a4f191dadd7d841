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
//
// A group is a set of related images, such as the frames of a video. A row's line is its position in the table that lists it, from 1.
// An imageRef names an image by its split and its index there, and a pass is a list of these.

// Dataset returns the name of the dataset that image i came from, in a pack of several datasets (Reading.Pack).
// It returns "" for other sets, and for an image without a class.
func (s *Split) Dataset(i int) string {
	if p := s.pack(); p == nil || !p.combined || s.Images[i].Class == noClass {
		return ""
	}
	// addRows has named each class "dataset/label".
	name, _, _ := strings.Cut(s.Classes[s.Images[i].Class], "/")
	return name
}

// combination collects the rows of several sets.
type combination struct {
	set *Set // the combined set, which has no splits until buildSplits
	// byPart has the rows of each part, such as "train" or "query". The rows of Rest are under partUnlabelled and partRest.
	byPart map[string][]rows.Row
	// originals has the original image of each row in byPart, under the same key and index.
	originals map[string]pass

	highest    rowNumbers // highest numbers in the datasets added so far
	hasSupers  bool       // whether any dataset has super classes
	hasGallery bool       // whether any dataset has separate queries and gallery
}

// rowNumbers has one number for each numbering that continues from one dataset to the next.
type rowNumbers struct{ camera, group, super, episode, line int }

// raiseTo makes each number at least that of a row.
func (n *rowNumbers) raiseTo(row rows.Row) {
	n.camera = max(n.camera, row.Camera)
	n.group = max(n.group, row.Group)
	n.super = max(n.super, row.Super)
	n.episode = max(n.episode, row.Episode)
	n.line = max(n.line, row.Line)
}

// The keys under which a combination keeps the rows of Rest: the unlabelled images that a run may train on, and all others.
const (
	partUnlabelled = "unlabelled"
	partRest       = "rest"
)

// combine merges sets into one. They must come from Set.withAllRows, which loads all their columns and gives each a Rest. The result
// reads their files, so they must stay open. names has the name of each set, and note receives remarks for the user. The result is
// Halved, that is without given splits, only if all sets are.
func combine(names []string, sets []*Set, note func(format string, args ...any)) (*Set, error) {
	c := &combination{byPart: map[string][]rows.Row{}, originals: map[string]pass{}}
	c.set = &Set{Name: strings.Join(names, "+"), Layout: LayoutTable, Halved: true, datasets: names}
	// A first loop finds what holds for the whole combination, because addRows depends on it.
	for _, s := range sets {
		c.set.Halved = c.set.Halved && s.Halved
		// drawRefusal is the error for a run that would draw a test split, from a set that may have one under an unknown name.
		c.set.drawRefusal = cmp.Or(c.set.drawRefusal, s.drawRefusal)
		c.hasGallery = c.hasGallery || s.Test.QueryImages > 0
		c.hasSupers = c.hasSupers || slices.ContainsFunc(s.Train.Images, func(im Image) bool { return im.Super > 0 })
	}
	for k, s := range sets {
		// Only the first case that applies counts, so a dataset without given splits is never refused by the last.
		switch {
		// A benchmark must be tested on unseen classes, so one with a class in both splits is refused.
		case s.IsBenchmark() && len(s.ClassesInBoth()) > 0:
			return nil, fmt.Errorf("%s: %s", names[k], s.leakNote())
		// This dataset has no given splits, but another has. partsOf then puts all its images into the training split.
		case s.Halved && !c.set.Halved:
			note("%s has no test split, so all its images are trained on", names[k])
		// Another dataset has a gallery, so partsOf would compare these test images only with each other. But their classes are
		// training classes, so they are meant to be compared with the training images.
		case c.hasGallery && s.Test.QueryImages == 0 && s.testsKnownClasses():
			return nil, fmt.Errorf("the test images of %s are searched among its training images, and another dataset has a gallery of its own; give %[1]s a query and a gallery split too", names[k])
		}
		// The published results of a benchmark use the pixels as they are stored, without the EXIF rotation.
		if s.IsBenchmark() {
			note("the images of %s are turned as their EXIF data say, unlike in published results; data.exif_rotation=off keeps all images as they are stored", names[k])
		}
		c.addRows(k, names[k], s)
		c.addNotes(names[k], s)
	}
	c.buildSplits()
	return c.set, nil
}

// buildSplits makes Train, Test and Rest of the rows that were added. The order of the parts is that which a Split
// expects: validation rows come last, whereas queries and the unlabelled rows for training come first.
func (c *combination) buildSplits() {
	origin := &union{} // The three splits share one source, which reads each image from its original set.
	c.set.Train = c.buildSplit(origin, rows.PartTrain, rows.PartVal)
	c.set.Train.validationClasses = len(rows.ClassesOf(c.byPart[rows.PartVal]))
	c.set.Test = c.buildSplit(origin, rows.PartQuery, rows.PartGallery, rows.PartTest)
	c.set.Test.QueryImages = len(c.byPart[rows.PartQuery])
	c.set.Rest = c.buildSplit(origin, partUnlabelled, partRest)
	c.set.Rest.unlabelledForTraining = len(c.byPart[partUnlabelled])
	// Rest records the part that each row had in its own dataset, since its position does not tell that.
	for _, row := range slices.Concat(c.byPart[partUnlabelled], c.byPart[partRest]) {
		c.set.Rest.parts = append(c.set.Rest.parts, row.Part)
	}
}

// testsKnownClasses reports whether a class of Test is also one of Train.
func (s *Set) testsKnownClasses() bool {
	// Names are compared in their canonical form, which ignores the encoding of accents, extra blanks and invisible characters.
	trained := map[string]bool{}
	for _, name := range s.Train.Classes {
		trained[rows.Canonical(name)] = true
	}
	return slices.ContainsFunc(s.Test.Classes, func(name string) bool { return trained[rows.Canonical(name)] })
}

// addRows adds the rows of the set s, which is dataset k and has the given name.
func (c *combination) addRows(k int, name string, s *Set) {
	offset := c.highest // This copy keeps the numbers of the earlier datasets, while c.highest rises with each row.
	folders := s.pathFolders()
	// The rows of a dataset keep the order of their lines. Rows without a line are numbered after the last line.
	lastLine := 0
	for _, row := range s.rows() {
		lastLine = max(lastLine, row.line())
	}
	for i, original := range s.rows() {
		im := original.image()
		// For episodes and super classes, 0 is a number like any other, so a dataset's numbers begin 1 above the highest so far.
		row := rows.Row{
			Path:    path.Join(name, folders[original.split], im.Path),
			Box:     im.Box,
			Cells:   original.cells(),
			Part:    s.Part(original.split, original.index),
			Camera:  offsetUnlessZero(im.Camera, offset.camera),
			Group:   offsetUnlessZero(im.Group, offset.group),
			Episode: offset.episode + 1 + im.Episode,
			Line:    offset.line + cmp.Or(original.line(), lastLine+i+1),
		}
		if c.hasSupers {
			row.Super = offset.super + 1 + im.Super
		}
		parts := c.partsOf(s, original, row.Part)
		if original.label() != "" {
			// A row has two parts only as a query and a gallery image, so its first part tells whether it validates.
			isValidation, isTest := parts[0] == rows.PartVal, original.split == s.Test
			row.Class = rows.Class{Name: name + "/" + original.label(), Number: classSortKey(k, isValidation, isTest, im.Class)}
		}
		for _, part := range parts {
			c.byPart[part] = append(c.byPart[part], row)
			c.originals[part] = append(c.originals[part], original)
		}
		c.highest.raiseTo(row)
	}
}

// offsetUnlessZero adds an offset to the number of a camera or a group. The number 0 means none, and stays 0.
func offsetUnlessZero(number, offset int) int { return min(number, 1) * (offset + number) }

// pathFolders returns, for each split, the folder that goes between the dataset's name and the paths of its images.
func (s *Set) pathFolders() map[*Split]string {
	// An older pack records no folders, and its splits can have the same paths. These folders keep them apart.
	// The three entries are for Train, Test and Rest, in the order of s.folders and s.splits.
	fallbacks := [3]string{rows.PartTrain, rows.PartTest, ""}
	folders := map[*Split]string{}
	for i, folder := range s.folders() {
		folders[s.splits()[i]] = cmp.Or(folder, fallbacks[i])
	}
	return folders
}

// addNotes adds the warnings and the corrections of the set s, which has the given name. A correction names something that is read
// differently than in the first release (see Set.Corrections).
func (c *combination) addNotes(name string, s *Set) {
	for _, text := range s.warnings {
		c.set.warnings = append(c.set.warnings, name+": "+text)
	}
	for _, correction := range s.corrections {
		// Set.Corrections looks for WebP images itself, and would name that correction twice.
		if correction != "WebP" {
			c.set.corrections = append(c.set.corrections, correction)
		}
	}
}

// classSortKey returns the sort key of a class. It keeps the order of the datasets and of their classes, but puts all validation
// classes last. isTest says that the class is from the test split of its dataset.
func classSortKey(dataset int, isValidation, isTest bool, class int) int64 {
	// The class takes the lowest 32 bits of the key.
	const testBit, datasetShift, validationBit = 1 << 32, 33, 1 << 62
	key := int64(dataset)<<datasetShift | int64(class)
	if isTest {
		key |= testBit
	}
	if isValidation {
		key |= validationBit
	}
	return key
}

// partsOf returns the parts of the combined set that get a row, given the row's part in its own set s. If another dataset has a
// gallery, a test image that is compared with all others becomes both a query and a gallery image. It does not match itself.
func (c *combination) partsOf(s *Set, row imageRef, part string) []string {
	switch {
	case row.split == s.Rest && row.index < s.Rest.unlabelledForTraining:
		return []string{partUnlabelled}
	case row.split == s.Rest:
		return []string{partRest}
	case s.Halved && !c.set.Halved:
		return []string{rows.PartTrain}
	case part == rows.PartTest && c.hasGallery:
		return []string{rows.PartQuery, rows.PartGallery}
	}
	return []string{part}
}

// buildSplit builds a split from the rows of the given parts, and adds their original images to origin.
func (c *combination) buildSplit(origin *union, parts ...string) *Split {
	var items []rows.Row
	first := len(origin.rows)
	for _, part := range parts {
		items = append(items, c.byPart[part]...)
		origin.rows = append(origin.rows, c.originals[part]...)
	}
	s := newSplit("", items) // The split has no root folder, since it reads its images through origin.
	s.origin = origin
	s.originIndices = span(len(origin.rows))[first:] // These are the indices of the rows that were just added to origin.
	return s
}

// twinParts returns the part of each test image of a combined set, or nil for other sets. An image that partsOf has listed both
// as a query and in the gallery is a twin, and both its entries get back the part "test".
func (s *Set) twinParts() []string {
	if s.datasets == nil {
		return nil
	}
	parts := make([]string, len(s.Test.Images))
	lastIndex := map[Image]int{}
	for i, im := range s.Test.Images {
		parts[i] = s.Part(s.Test, i)
		if earlier, isRepeated := lastIndex[im]; isRepeated {
			parts[earlier] = rows.PartTest
			parts[i] = rows.PartTest
		}
		lastIndex[im] = i
	}
	return parts
}
