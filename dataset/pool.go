package dataset

import (
	"path"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/rows"
)

// Pool returns the images of both splits as one split, training images first. Classes with the same CanonicalLabel are merged.
// Broken images are left out as in a test split. For a set from Divide or HoldOut, it returns the pool of the original set.
func (s *Set) Pool() *Split {
	if s.from != nil {
		return s.from.Pool()
	}
	pool := &Split{Root: s.Train.Root, origin: s.Train.origin, numbers: slices.Concat(s.Train.numbers, s.Test.numbers), decoder: s.Train.decoder}
	pool.Images = slices.Grow(pool.Images, len(s.Train.Images)+len(s.Test.Images))
	if s.Train.Root != s.Test.Root {
		pool.Root = s.Root
	}
	if s.Train.standIn != nil {
		pool.standIn = &standIns{blank: true}
	}
	numbers := map[string]int{}
	for _, split := range []*Split{s.Train, s.Test} {
		classes := make([]int, len(split.Classes))
		for c, name := range split.Classes {
			n, ok := numbers[rows.Canonical(name)]
			if !ok {
				n, pool.Classes = len(pool.Classes), append(pool.Classes, name)
				numbers[rows.Canonical(name)] = n
			}
			classes[c] = n
		}
		// below is the split's folder relative to the pool's root, which prefixes its paths. Rel cannot fail: both paths are absolute,
		// or both are relative.
		below, _ := filepath.Rel(pool.Root, split.Root)
		// Only splits that address their images by number, as those of a pack do, can have the same paths. They get train or test instead.
		if split.numbers != nil {
			below = map[bool]string{true: rows.PartTrain, false: rows.PartTest}[split == s.Train]
		}
		for _, im := range split.Images {
			im.Class, im.Path = classes[im.Class], path.Join(filepath.ToSlash(below), im.Path)
			pool.Images = append(pool.Images, im)
		}
	}
	return pool
}

// Select returns a split of the images with the given indices, in that order, and of their classes. It has no queries.
func (s *Split) Select(images []int) *Split {
	out := &Split{Root: s.Root, CamerasAlone: s.CamerasAlone, origin: s.origin, decoder: s.decoder}
	if s.standIn != nil {
		out.standIn = &standIns{seed: s.standIn.seed, blank: s.standIn.blank}
	}
	out.Images, out.places = slices.Grow(out.Images, len(images)), slices.Grow(out.places, len(images))
	kept, number := make([]bool, len(s.Classes)), make([]int, len(s.Classes))
	for _, i := range images {
		if class := s.Images[i].Class; class != noClass {
			kept[class] = true
		}
	}
	for class, name := range s.Classes {
		number[class] = len(out.Classes)
		if kept[class] {
			out.Classes = append(out.Classes, name)
		}
	}
	for _, i := range images {
		im := s.Images[i]
		if im.Class != noClass {
			im.Class = number[im.Class]
		}
		out.Images, out.places = append(out.Images, im), append(out.places, s.place(i))
		if s.numbers != nil {
			out.numbers = append(out.numbers, s.numbers[i])
		}
	}
	return out
}

// place returns the index in the pool of image i. s is a pool, a training split, or a selection from one of these.
func (s *Split) place(i int) int {
	if s.places != nil {
		return s.places[i]
	}
	return i
}

// Place returns the index in Pool of image i of Train or Test.
func (s *Set) Place(split *Split, i int) int {
	if split == s.Test && s.from == nil {
		return len(s.Train.Images) + i
	}
	return split.place(i)
}

// Divide returns a set with other splits, which were selected from the pool of s. The result shares the files of s, and its Close
// closes them. If s replaces broken images, so does the result: Divide copies train for that, but changes test in place.
func (s *Set) Divide(train, test *Split) *Set {
	out, own := *s, *train
	out.from, out.Train, out.Test, out.Halved, out.pooled = s, &own, test, false, true
	if s.Train.standIn != nil {
		own.standIn, test.standIn = &standIns{seed: s.Train.standIn.seed}, &standIns{blank: true}
	}
	return &out
}

// WithSplits returns the set as if it had been opened with two other splits of its files. validation is the number of validation
// classes, which are the last classes of train. Unlike a set that Divide returns, the result has a pool of its own.
func (s *Set) WithSplits(train, test *Split, validation int) *Set {
	out := *s
	out.Train, out.Test, out.Rest = new(*train), new(*test), nil
	out.Train.places, out.Test.places = nil, nil
	out.Train.validation = validation
	return &out
}

// WithoutNotes returns the set without the notes and doubts from its opening, for a caller that has given it other splits.
func (s *Set) WithoutNotes() *Set {
	out := *s
	out.notes, out.census, out.undrawable, out.unlabelled = nil, census{}, nil, unlabelledRows{}
	return &out
}

// SharesFiles reports whether two sets stem from one opening of a dataset, so that closing one closes both.
func (s *Set) SharesFiles(other *Set) bool { return s.Train.origin == other.Train.origin }

// CanonicalLabel returns the spelling in which Pool compares labels.
func CanonicalLabel(label string) string { return rows.Canonical(label) }

// SameLabel reports whether two labels name one class.
func SameLabel(a, b string) bool { return a == b || CanonicalLabel(a) == CanonicalLabel(b) }
