package dataset

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/metrixml/metrix/dataset/internal/earlier"
)

// noClass is Image.Class of an image without a label.
const noClass = -1

// unlabelledRows counts the rows of a set's tables that have no label, or the images of its folder "unlabelled".
type unlabelledRows struct {
	count       int
	forTraining int  // forTraining counts those that are not of a held-out split.
	offered     bool // Set.WithUnlabelled adds these, as it does for a single table or folder.
	inFolder    bool
	used        bool // They are images of the set's Train.
}

// setUnlabelledAside returns the rows of a table that have a label, and sets the others aside. It counts them unless they are all.
func (s *Set) setUnlabelledAside(items []item, file string) []item {
	unlabelled := func(it item) bool { return it.class.name == "" }
	forTraining := asideRows{dir: filepath.Dir(file), table: tableName(file)}
	heldOut := forTraining
	for _, it := range items {
		switch {
		case !unlabelled(it):
		case it.part == "" || it.part == partTrain:
			forTraining.items = append(forTraining.items, it)
		default:
			heldOut.items = append(heldOut.items, it)
		}
	}
	items = slices.DeleteFunc(items, unlabelled)
	if len(items) > 0 {
		s.unlabelled.count += len(forTraining.items) + len(heldOut.items)
		s.unlabelled.forTraining += len(forTraining.items)
		s.unlabelled.offered = s.oneTable
		forTraining.trains = s.oneTable
	}
	s.setAside(forTraining)
	s.setAside(heldOut)
	return items
}

// givePart gives a part to the rows that were set aside after so many groups of them, unless they name their own.
func (s *Set) givePart(after int, part string) {
	for i := after; i < len(s.aside); i++ {
		s.aside[i].part = part
	}
}

// note counts the rows; it is empty if there are none.
func (u unlabelledRows) note(isCatalogue bool) string {
	if u.count == 0 {
		return ""
	}
	one, many := "row", "rows"
	if u.inFolder {
		one, many = "image", "images"
	}
	if u.used {
		return fmt.Sprintf("%s no label; the run trains on %d of them", count(u.count, one+" has", many+" have"), u.forTraining)
	}
	note := count(u.count, one+" has no label, and is", many+" have no label, and are") + " left out"
	switch {
	case !u.offered || u.forTraining == 0:
		return note
	case u.forTraining < u.count:
		return note + "; semi.unlabelled trains on the " + count(u.forTraining, "that is", "that are") + " not in a validation or test split"
	case isCatalogue:
		return note + " unless the head is searched, or semi.unlabelled is set"
	}
	return note + " unless semi.unlabelled is set"
}

// WithUnlabelled returns the set with the rows of its table that have no label, or the images of its folder "unlabelled", as the last images of Train. Their Class is -1, and
// they are not in Pool. Rows of a validation or test split stay out. The result shares the files of s.
func (s *Set) WithUnlabelled() *Set {
	rest := s.otherRows(true)
	if rest == nil || rest.trainable == 0 {
		return s
	}
	out, train, test := *s, *s.Train, *s.Test
	out.Train = &train
	out.Test = &test
	out.unlabelled.used = true
	if s.from == nil {
		out.from = s
		test.places = make([]int, len(test.Images))
		for i := range test.places {
			test.places[i] = s.Place(s.Test, i)
		}
	}
	trainRoot, restRoot := absolute(train.Root), rest.Root
	if s.Layout == LayoutPack { // The paths are those of the files, so that both have one digest.
		trainRoot, restRoot = "/"+s.packedFolders[0], "/"+s.packedFolders[2]
		train.numbers = slices.Concat(train.numbers, rest.numbers[:rest.trainable])
	}
	train.Images = slices.Clone(train.Images)
	for _, im := range rest.Images[:rest.trainable] {
		path, _ := filepath.Rel(trainRoot, filepath.Join(restRoot, filepath.FromSlash(im.Path))) // both are absolute
		train.Images = append(train.Images, Image{Path: filepath.ToSlash(path), Class: noClass, Box: im.Box})
	}
	return &out
}

// isUnlabelledFolder reports whether a name is that of the folder whose images have no label.
func isUnlabelledFolder(name string) bool {
	return strings.EqualFold(name, "unlabelled") || strings.EqualFold(name, "unlabeled")
}

// listUnlabelled records the images of the folder "unlabelled" in the root. It returns the folder's name, or "" if it has no such images.
func (s *Set) listUnlabelled() string {
	entries, _ := s.tree.ReadDir(s.Root) // who lists the classes meets the error, too
	for _, e := range entries {
		if !isUnlabelledFolder(e.Name()) {
			continue
		}
		paths, err := (&Set{tree: s.tree, Root: s.Root}).listImages(s.Root, e.Name())
		if err != nil || len(paths) == 0 {
			continue
		}
		slices.Sort(paths)
		s.unlabelled = unlabelledRows{count: len(paths), forTraining: len(paths), offered: true, inFolder: true}
		rows := asideRows{dir: s.Root, trains: true}
		for _, p := range paths {
			rows.items = append(rows.items, item{path: p})
		}
		s.setAside(rows)
		return e.Name()
	}
	return ""
}

// mostAreSmall reports whether classes of these sizes are a catalogue: most have fewer than four images.
func mostAreSmall(sizes []int) bool {
	slices.Sort(sizes)
	return len(sizes) > 0 && sizes[len(sizes)/2] < 4
}

// isCatalogue reports whether a set has unlabelled images, and mostly small training classes.
func (s *Set) isCatalogue() bool {
	if s.Train == nil || s.unlabelled.count == 0 {
		return false
	}
	var sizes []int
	for _, images := range s.Train.ByClass() {
		sizes = append(sizes, len(images))
	}
	return mostAreSmall(sizes)
}

// withoutUnlabelledFolder returns the images of a folder without splits. "unlabelled" is a class like any other, unless it lies beside a
// catalogue: two classes or more, most of them small.
func (s *Set) withoutUnlabelledFolder(items []item, rules earlier.Rules) []item {
	labelled := slices.DeleteFunc(slices.Clone(items), func(it item) bool {
		folder, _, _ := strings.Cut(it.path, "/")
		return isUnlabelledFolder(folder)
	})
	sizes := map[string]int{}
	for _, it := range labelled {
		sizes[it.class.name]++
	}
	if rules.UnlabelledIsAClass || rules.SingleImageCatalogues && len(sizes) < len(labelled) {
		return items
	}
	if len(labelled) == len(items) || len(sizes) < 2 || !mostAreSmall(slices.Collect(maps.Values(sizes))) || s.listUnlabelled() == "" {
		return items
	}
	return labelled
}
