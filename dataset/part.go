package dataset

import (
	"regexp"
	"strings"
)

// The parts of a set, as folders and tables name them. Classes for validation choose the best network. They are the last
// of the training split, until HoldOut makes a test of them.
const (
	partTrain   = "train"
	partVal     = "val"
	partTest    = "test"
	partQuery   = "query"
	partGallery = "gallery"
)

// partOf returns the part that people and programs mean by a name, such as Training, valid or test_set; "" for other names.
func partOf(name string) string {
	name = strings.TrimRight(strings.TrimSuffix(strings.ToLower(name), "set"), " _-")
	switch name {
	case "train", "training":
		return partTrain
	case "val", "valid", "validation":
		return partVal
	case "test", "testing":
		return partTest
	case partQuery, partGallery:
		return name
	}
	return ""
}

// splitFolder matches the names of folders that put a word or a number beside that of a part: train_images, image_query, test1.
var splitFolder = regexp.MustCompile(`(?i)^(?:(?:images?|imgs?|data|bounding_box)[ _-])?([a-z]+?)(?:[ _-]?(?:images?|imgs?|data|\d+))?$`)

// partOfFolder is partOf that also knows those.
func partOfFolder(name string) string {
	if found := splitFolder.FindStringSubmatch(name); found != nil {
		return partOf(found[1])
	}
	return partOf(name)
}

// Part names the part of the set to which image i of one of its splits belongs: train, val, test, query or gallery, or ""
// if the set has no parts.
func (s *Set) Part(split *Split, i int) string {
	switch {
	case split.parts != nil:
		return split.parts[i]
	case i >= len(split.Images)-split.partless:
		return ""
	case split == s.Train && split.validates(split.Images[i].Class):
		return partVal
	case split == s.Train:
		return partTrain
	case i < split.QueryImages:
		return partQuery
	case split.QueryImages > 0:
		return partGallery
	case split == s.Test && len(s.Train.Images) > 0:
		return partTest
	}
	return ""
}

// validates reports whether a class is for validation.
func (s *Split) validates(class int) bool { return class >= len(s.Classes)-s.validation }

// Validates reports whether a set has classes for validation.
func (s *Set) Validates() bool { return s.Train.validation > 0 }

// newTraining makes the training split, with the classes for validation last.
func newTraining(root string, train, val []item) *Split {
	for i := range val {
		val[i].class.number = 1 // those for training have 0
	}
	s := newSplit(root, append(train, val...))
	s.validation = len(classesOf(val))
	return s
}
