package dataset

import (
	"errors"
	"fmt"
	"image"
	"image/draw"
	"sync"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// standIns says what is delivered in place of a split's broken images, and records which images were replaced.
type standIns struct {
	// seed decides which image of the same class replaces a broken one.
	seed uint64
	// blank delivers a white image instead. Test splits use it, because no test image may count twice.
	blank bool
	// broken maps the index of each replaced image to its *FileError.
	broken sync.Map
}

// brokenFile returns the FileError in err if it reports a broken image, and nil otherwise.
func brokenFile(err error) *FileError {
	var f *FileError
	if errors.As(err, &f) && f.Broken {
		return f
	}
	return nil
}

// replace returns a substitute for image i, whose file is broken: the first intact image of its class, in a random order that
// depends only on the seed and i. So every worker chooses the same image, whatever it has loaded before.
// A test split (standIns.blank) gets a single white pixel instead. why is recorded only if a substitute is delivered.
func (s *Split) replace(i int, why *FileError) (*image.RGBA, error) {
	if s.standIn.blank {
		s.standIn.broken.Store(i, why)
		img := image.NewRGBA(image.Rect(0, 0, 1, 1))
		draw.Draw(img, img.Rect, image.White, image.Point{}, draw.Src)
		return img, nil
	}
	class := s.Images[i].Class
	var others []int
	for k, im := range s.Images {
		if im.Class == class && k != i {
			others = append(others, k)
		}
	}
	for _, k := range random.Of(s.standIn.seed, random.StandIn, uint64(i)).Perm(len(others)) {
		img, _, err := s.decodeFile(others[k], nil)
		if brokenFile(err) != nil {
			continue
		}
		if err == nil {
			s.standIn.broken.Store(i, why)
		}
		return img, err
	}
	if class == noClass {
		return nil, fmt.Errorf("%w; no other unlabelled image can take its place", why)
	}
	return nil, fmt.Errorf("%w; no other image of class %s can take its place", why, s.Classes[class])
}

// Lost returns the error of image i of a test split if the image was broken and delivered as a white one. The caller must then
// leave it out of the scores. Lost returns nil for all other images.
func (s *Split) Lost(i int) error {
	if s.standIn == nil || !s.standIn.blank {
		return nil
	}
	return s.Replaced(i)
}

// Replaced returns the error that caused image i to be replaced, or nil if it was not replaced.
func (s *Split) Replaced(i int) error {
	if s.standIn != nil {
		if why, ok := s.standIn.broken.Load(i); ok {
			return why.(*FileError)
		}
	}
	return nil
}
