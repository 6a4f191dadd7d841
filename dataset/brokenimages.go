package dataset

import (
	"errors"
	"fmt"
	"image"
	"image/draw"
	"sync"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// standIns records which images were replaced by others.
type standIns struct {
	seed   uint64
	blank  bool     // they are white, for tests, in which no image must count twice
	broken sync.Map // image: why it is, a *FileError
}

// brokenFile returns the error if it is one of a broken image, else nil.
func brokenFile(err error) *FileError {
	var f *FileError
	if errors.As(err, &f) && f.Broken {
		return f
	}
	return nil
}

// replace returns another image of the class of image i, whose file is broken: the first in an order drawn
// for i that is not broken itself. So every worker chooses the same, whatever it has loaded before.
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

// Lost returns why image i of a test split, which was delivered white, must be left out of the scores; nil if it need not.
func (s *Split) Lost(i int) error {
	if s.standIn == nil || !s.standIn.blank {
		return nil
	}
	return s.Replaced(i)
}

// Replaced returns why another image was delivered for image i, nil if none was.
func (s *Split) Replaced(i int) error {
	if s.standIn != nil {
		if why, ok := s.standIn.broken.Load(i); ok {
			return why.(*FileError)
		}
	}
	return nil
}
