package dataset

import (
	"path"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/rows"
)

// A run divides a dataset anew in three steps: Pool joins the given splits, Select picks images from the pool, and Divide makes a set
// of two selections. That set remembers the original one as its parent.
//
// A split whose images come from a pack has originIndices, their indices in the pack. A split has a standIn if it replaces broken images:
// a training split by others of the same class, drawn from a seed, and a test split by blank ones, which are not scored.
// origin is the source of a split's files, and decoder turns them into pixels. poolIndices are a selection's indices in the pool.

// Pool returns the images of both splits as one split, training images first. Classes with the same CanonicalLabel are merged.
// Broken images become blank, as in a test split. For a set from Divide or HoldOut, it returns the pool of the original set.
func (s *Set) Pool() *Split {
	if s.parent != nil {
		return s.parent.Pool()
	}
	pool := &Split{Root: s.Train.Root, origin: s.Train.origin, originIndices: slices.Concat(s.Train.originIndices, s.Test.originIndices), decoder: s.Train.decoder}
	pool.Images = slices.Grow(pool.Images, len(s.Train.Images)+len(s.Test.Images))
	// If the splits have folders of their own, the paths of the pool are relative to the folder of the set.
	if s.Train.Root != s.Test.Root {
		pool.Root = s.Root
	}
	if s.Train.standIn != nil {
		pool.standIn = &standIns{blank: true}
	}
	classByName := map[string]int{} // class in the pool of each canonical name
	for _, split := range []*Split{s.Train, s.Test} {
		poolClasses := pool.mergeClasses(split.Classes, classByName)
		prefix := s.poolPrefix(pool.Root, split)
		for _, im := range split.Images {
			im.Class = poolClasses[im.Class]
			im.Path = path.Join(prefix, im.Path)
			pool.Images = append(pool.Images, im)
		}
	}
	return pool
}

// mergeClasses adds those names to the split's classes that classByName lacks, and returns the class of each name. classByName has the
// class of each canonical name, and is extended too.
func (s *Split) mergeClasses(names []string, classByName map[string]int) []int {
	classes := make([]int, len(names))
	for k, name := range names {
		canonical := rows.Canonical(name)
		class, exists := classByName[canonical]
		if !exists {
			class = len(s.Classes)
			s.Classes = append(s.Classes, name)
			classByName[canonical] = class
		}
		classes[k] = class
	}
	return classes
}

// poolPrefix returns the folder that precedes the paths of Train or Test in a pool with the given root.
func (s *Set) poolPrefix(poolRoot string, split *Split) string {
	if split.originIndices == nil {
		folder, _ := filepath.Rel(poolRoot, split.Root) // Both paths are absolute, or both are relative.
		return filepath.ToSlash(folder)
	}
	// The splits of a pack have one root and can have the same paths, so their names keep them apart.
	if split == s.Train {
		return rows.PartTrain
	}
	return rows.PartTest
}

// Select returns a split of the images with the given indices, in that order, and of their classes. It is not divided into queries
// and a gallery. It shares the files of s.
func (s *Split) Select(images []int) *Split {
	out := &Split{Root: s.Root, CamerasAlone: s.CamerasAlone, origin: s.origin, decoder: s.decoder}
	if s.standIn != nil { // Only the settings are copied, since a standIn also records the replaced images by their indices.
		out.standIn = &standIns{seed: s.standIn.seed, blank: s.standIn.blank}
	}
	out.Images = slices.Grow(out.Images, len(images))
	out.poolIndices = slices.Grow(out.poolIndices, len(images))
	// The classes that occur among the images keep their order, and are numbered anew from 0.
	isKept, newClass := make([]bool, len(s.Classes)), make([]int, len(s.Classes))
	for _, i := range images {
		if class := s.Images[i].Class; class != noClass {
			isKept[class] = true
		}
	}
	for class, name := range s.Classes {
		newClass[class] = len(out.Classes)
		if isKept[class] {
			out.Classes = append(out.Classes, name)
		}
	}
	for _, i := range images {
		im := s.Images[i]
		if im.Class != noClass {
			im.Class = newClass[im.Class]
		}
		out.Images = append(out.Images, im)
		out.poolIndices = append(out.poolIndices, s.poolIndex(i))
		if s.originIndices != nil {
			out.originIndices = append(out.originIndices, s.originIndices[i])
		}
	}
	return out
}

// poolIndex returns the index in the pool of image i. s is a pool, a training split, or a selection from one of these.
func (s *Split) poolIndex(i int) int {
	if s.poolIndices != nil {
		return s.poolIndices[i]
	}
	return i
}

// Place returns the index in Pool of image i of Train or Test.
func (s *Set) Place(split *Split, i int) int {
	// Only an undivided set has its test images after its training images. The splits of any other are selections from the pool.
	if split == s.Test && s.parent == nil {
		return len(s.Train.Images) + i
	}
	return split.poolIndex(i)
}

// Divide returns a set with other splits, which were selected from the pool of s. The result shares the files of s, and its Close
// closes them. If s replaces broken images, so does the result: Divide copies train for that, but changes test in place.
func (s *Set) Divide(train, test *Split) *Set {
	out := *s
	out.parent = s
	out.Train, out.Test = new(*train), test
	out.Halved = false      // The splits are no longer the two halves of the classes.
	out.hasPoolPaths = true // The images' paths are those of the pool, with its prefixes.
	if s.Train.standIn != nil {
		out.Train.standIn = &standIns{seed: s.Train.standIn.seed}
		out.Test.standIn = &standIns{blank: true}
	}
	return &out
}

// WithSplits returns the set as if it had been opened with two other splits of its files. validation is the number of validation
// classes, which are the last classes of train. Unlike a set that Divide returns, the result has a pool of its own.
func (s *Set) WithSplits(train, test *Split, validation int) *Set {
	out := *s
	// Both splits are copied. Rest, the images of neither split, is dropped.
	out.Train, out.Test, out.Rest = new(*train), new(*test), nil
	out.Train.poolIndices, out.Test.poolIndices = nil, nil
	out.Train.validationClasses = validation
	return &out
}

// WithoutNotes returns the set without the notes and doubts from its opening, for a caller that has given it other splits.
func (s *Set) WithoutNotes() *Set {
	out := *s
	out.notes = nil
	out.census = census{}             // These counts give the note on the images that were left out.
	out.drawRefusal = nil             // This is the doubt that the set has a test split under another name.
	out.unlabelled = unlabelledRows{} // This counts the rows without a label.
	return &out
}

// SharesFiles reports whether two sets stem from one opening of a dataset, so that closing one closes both.
func (s *Set) SharesFiles(other *Set) bool { return s.Train.origin == other.Train.origin }

// CanonicalLabel returns the spelling in which Pool compares labels.
func CanonicalLabel(label string) string { return rows.Canonical(label) }

// SameLabel reports whether two labels name one class.
func SameLabel(a, b string) bool { return a == b || CanonicalLabel(a) == CanonicalLabel(b) }
