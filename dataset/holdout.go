package dataset

import (
	"github.com/metrixml/metrix/dataset/internal/phrase"
	"github.com/metrixml/metrix/internal/message/errprefix"
)

// HoldOut returns a set that is tested on a share of its own training classes, which it does not train on, so that
// nothing is chosen by the test classes of s. The classes held out are spread evenly over the order of all; of a set
// that has classes for validation, they are those, and share must be 0. It shares the files of s, which its Close closes.
func (s *Set) HoldOut(share float64) (*Set, error) {
	held := func(class int) bool { return int(float64(class+1)*share) > int(float64(class)*share) }
	if s.Validates() {
		if share > 0 {
			return nil, errprefix.Dataset.Errorf("data.validation is %g, but %s has %s: set data.validation to 0", share, s.Root, phrase.Count(s.Train.validation, "class for validation", "classes for validation"))
		}
		held = s.Train.validates
	}
	var train, test []int
	for i, im := range s.Train.Images {
		if held(im.Class) {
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

// HoldOutImages is HoldOut for a caller that has chosen the images of Train that train and those that validate.
func (s *Set) HoldOutImages(train, validation []int) *Set {
	out := s.Divide(s.Train.Select(train), s.Train.Select(validation))
	out.HeldOut, out.pooled = true, false
	return out
}
