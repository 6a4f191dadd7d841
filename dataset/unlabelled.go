package dataset

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// noClass is Image.Class of an image without a label.
const noClass = -1

// unlabelledRows are the rows of a set's tables that have no label, or the images of its folder "unlabelled".
type unlabelledRows struct {
	count    int
	items    []item // those that are not of a held-out split
	table    string // that lists them, or their folder; empty if the set has several, whose rows are only counted
	inFolder bool
	used     bool // items are images of the set's Train
}

// dropUnlabelled returns the rows of a table that have a label, and records the others unless these are all.
func (s *Set) dropUnlabelled(items []item) []item {
	unlabelled := func(it item) bool { return it.class.name == "" }
	if !slices.ContainsFunc(items, func(it item) bool { return !unlabelled(it) }) {
		return nil
	}
	for _, it := range items {
		if !unlabelled(it) {
			continue
		}
		s.unlabelled.count++
		if it.part == "" || it.part == partTrain {
			s.unlabelled.items = append(s.unlabelled.items, it)
		}
	}
	return slices.DeleteFunc(items, unlabelled)
}

// note counts the rows; it is empty if there are none. A catalogue has one training image of each class.
func (u unlabelledRows) note(isCatalogue bool) string {
	if u.count == 0 {
		return ""
	}
	one, many := "row", "rows"
	if u.inFolder {
		one, many = "image", "images"
	}
	if u.used {
		return fmt.Sprintf("%s no label; the run trains on %d of them", count(u.count, one+" has", many+" have"), len(u.items))
	}
	note := count(u.count, one+" has no label, and is", many+" have no label, and are") + " left out"
	switch {
	case u.table == "" || len(u.items) == 0:
		return note
	case isCatalogue:
		return note + " unless the head is searched"
	case len(u.items) < u.count:
		return note + "; semi.unlabelled trains on the " + count(len(u.items), "that is", "that are") + " not in a validation or test split"
	}
	return note + " unless semi.unlabelled is set"
}

// WithUnlabelled returns the set with the rows of its table that have no label, or the images of its folder "unlabelled", as the last images of Train. Their Class is -1, and
// they are not in Pool. Rows of a validation or test split stay out. The result shares the files of s.
func (s *Set) WithUnlabelled() *Set {
	rows := s.unlabelled
	if rows.table == "" || len(rows.items) == 0 {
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
	items := slices.Clone(rows.items)
	s.tree.completePaths(items, filepath.Dir(rows.table), tableName(rows.table))
	train.Images = slices.Clone(train.Images)
	root, _ := filepath.Abs(train.Root) // "" without a working folder, in which no image is found either
	for _, it := range items {
		file := filepath.FromSlash(s.tree.locate(filepath.Dir(rows.table), it.path))
		path, _ := filepath.Rel(root, file) // both are absolute
		train.Images = append(train.Images, Image{Path: filepath.ToSlash(path), Class: noClass, Box: it.box})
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
		s.unlabelled = unlabelledRows{count: len(paths), inFolder: true}
		s.unlabelled.table, _ = filepath.Abs(filepath.Join(s.Root, e.Name())) // without a working folder, they are only counted
		for _, p := range paths {
			s.unlabelled.items = append(s.unlabelled.items, item{path: p})
		}
		return e.Name()
	}
	return ""
}

// withoutUnlabelledFolder returns the images of a folder without splits. "unlabelled" is a class like any other, unless it lies beside a
// catalogue: two classes or more, with one image each.
func (s *Set) withoutUnlabelledFolder(items []item) []item {
	labelled := slices.DeleteFunc(slices.Clone(items), func(it item) bool {
		folder, _, _ := strings.Cut(it.path, "/")
		return isUnlabelledFolder(folder)
	})
	if len(labelled) == len(items) || len(labelled) < 2 || len(classesOf(labelled)) < len(labelled) || s.listUnlabelled() == "" {
		return items
	}
	return labelled
}
