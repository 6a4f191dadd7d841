package dataset

import (
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// HoldOut returns a set whose test split is a share of the training classes of s, and which trains on the other classes. A model can
// then be selected without the test classes of s. The held-out classes are spread evenly over the order of the classes. If s has
// validation classes, those are held out, and share must be 0. The result shares the files of s, and its Close closes them.
func (s *Set) HoldOut(share float64) (*Set, error) {
	// Each class adds share to a running total. A class is held out if it takes that total to the next whole number.
	isHeldOut := func(class int) bool { return int(float64(class+1)*share) > int(float64(class)*share) }
	if s.Validates() {
		if share > 0 {
			return nil, errprefix.Dataset.Errorf("data.validation is %g, but %s has %s: set data.validation to 0", share, s.Root, phrase.Count(s.Train.validationClasses, "class for validation", "classes for validation"))
		}
		isHeldOut = s.Train.validates
	}
	var train, test []int
	for i, im := range s.Train.Images {
		if isHeldOut(im.Class) {
			test = append(test, i)
		} else {
			train = append(train, i)
		}
	}
	out := s.HoldOutImages(train, test)
	if n := len(out.Test.Classes); n < 2 {
		return nil, errprefix.Dataset.Errorf("validation holds out %d of %d training classes; hold out at least 2, by data.validation, in a folder val or as split val of a table", n, len(s.Train.Classes))
	}
	return out, nil
}

// HoldOutImages is HoldOut for a caller that has chosen the training and validation images, by their indices in Train.
func (s *Set) HoldOutImages(train, validation []int) *Set {
	out := s.Divide(s.Train.Select(train), s.Train.Select(validation))
	out.HeldOut = true
	out.hasPoolPaths = false // The splits were selected from Train, and keep its paths.
	return out
}
