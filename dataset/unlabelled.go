package dataset

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/layouts"
	"github.com/metrixml/metrix/dataset/internal/listing"
	"github.com/metrixml/metrix/dataset/internal/phrase"
)

// noClass is Image.Class of an image without a label.
const noClass = -1

// unlabelledRows counts the rows of a set's tables that have no label, or the images of its folder "unlabelled".
type unlabelledRows struct {
	count       int
	forTraining int // number of these rows that are not in a validation or test split
	// inFolder says that they are the images of that folder, and not rows of a table.
	inFolder bool
	used     bool // whether Set.WithUnlabelled has added the rows to Train
}

// note returns a note that counts the unlabelled rows, or "" if there are none. semi.unlabelled is the key of a recipe that makes a
// run train on them. For a catalogue, a set of mostly small classes, a run also uses them if it tries out several heads, which are
// the last layers that map a backbone's features to the embedding.
func (u unlabelledRows) note(isCatalogue bool) string {
	if u.count == 0 {
		return ""
	}
	one, many := "row", "rows"
	if u.inFolder {
		one, many = "image", "images"
	}
	if u.used {
		return fmt.Sprintf("%s no label; the run trains on %d of them", phrase.Count(u.count, one+" has", many+" have"), u.forTraining)
	}
	note := phrase.Count(u.count, one+" has no label, and is", many+" have no label, and are") + " left out"
	switch {
	case u.forTraining == 0:
		return note
	case u.forTraining < u.count:
		return note + "; semi.unlabelled trains on the " + phrase.Count(u.forTraining, "that is", "that are") + " not in a validation or test split"
	case isCatalogue:
		return note + " unless the head is searched, or semi.unlabelled is set"
	}
	return note + " unless semi.unlabelled is set"
}

// WithUnlabelled returns the set with its unlabelled images appended to Train. These are the rows without a label, or the images of
// the folder "unlabelled". Their Class is -1, and they are not in Pool, the images of Train and Test together.
// Rows of a validation or test split are not added.
// The result shares the files of s.
func (s *Set) WithUnlabelled() *Set {
	// The rows of neither split begin with the unlabelled ones that may be trained on.
	rest := s.asideRows
	if rest == nil || rest.unlabelledForTraining == 0 {
		return s
	}
	// The set and its splits are copied, so that s stays as it is.
	out, train, test := *s, *s.Train, *s.Test
	out.Train = &train
	out.Test = &test
	out.unlabelled.used = true
	if s.parent == nil {
		// In a set without a parent, the place of a test image in the pool is counted from the end of Train, which grows here. So the
		// test images record their places first.
		out.parent = s
		test.poolIndices = make([]int, len(test.Images))
		for i := range test.poolIndices {
			test.poolIndices[i] = s.Place(s.Test, i)
		}
	}
	// The added images need paths relative to the root of Train. packedFolders has the original folders of Train, Test and Rest.
	trainRoot, restRoot := listing.Absolute(train.Root), rest.Root
	if s.Layout == LayoutPack { // A pack uses the paths of its files, so that both have the same digest.
		trainRoot, restRoot = "/"+s.packedFolders[0], "/"+s.packedFolders[restIndex]
		// A pack finds an image by its index, and not by its path.
		train.originIndices = slices.Concat(train.originIndices, rest.originIndices[:rest.unlabelledForTraining])
	}
	train.Images = slices.Clone(train.Images)
	for _, im := range rest.Images[:rest.unlabelledForTraining] {
		path, _ := filepath.Rel(trainRoot, filepath.Join(restRoot, filepath.FromSlash(im.Path))) // Both paths are absolute.
		train.Images = append(train.Images, Image{Path: filepath.ToSlash(path), Class: noClass, Box: im.Box})
	}
	return &out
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
	return layouts.MostAreSmall(sizes)
}
