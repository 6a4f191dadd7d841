package dataset

import (
	"fmt"
	"path/filepath"
	"slices"
)

// noClass is Image.Class of an image without a label.
const noClass = -1

// unlabelledRows are the rows of a set's tables that have no label.
type unlabelledRows struct {
	count int
	items []item // those that are not of a held-out split
	table string // that lists them; empty if the set has several, whose rows are only counted
	used  bool   // items are images of the set's Train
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

// note counts the rows; it is empty if there are none.
func (u unlabelledRows) note() string {
	if u.count == 0 {
		return ""
	}
	if u.used {
		return fmt.Sprintf("%s no label; semi.unlabelled trains on %d of them", count(u.count, "row has", "rows have"), len(u.items))
	}
	note := count(u.count, "row has no label, and is", "rows have no label, and are") + " left out"
	switch {
	case u.table == "" || len(u.items) == 0:
		return note
	case len(u.items) < u.count:
		return note + "; semi.unlabelled trains on the " + count(len(u.items), "that is", "that are") + " not in a validation or test split"
	}
	return note + " unless semi.unlabelled is set"
}

// WithUnlabelled returns the set with the rows of its table that have no label, as the last images of Train. Their Class is -1, and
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
	for _, it := range items {
		file := filepath.FromSlash(s.tree.locate(filepath.Dir(rows.table), it.path))
		path, _ := filepath.Rel(train.Root, file) // both are absolute
		train.Images = append(train.Images, Image{Path: filepath.ToSlash(path), Class: noClass, Box: it.box})
	}
	return &out
}
