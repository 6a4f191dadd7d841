package dataset

import (
	"context"
	"errors"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/packfile"
)

// Corrections names what this version reads otherwise than the first release did, for this set: its pixels, or which images
// and classes it has. A run that began without them must not go on with them. Files and their pack have the same.
func (s *Set) Corrections() []string {
	if s.from != nil {
		return s.from.Corrections()
	}
	if s.Layout == LayoutPack {
		return s.corrected // none in those of version 0, whose pixels are as they were
	}
	names := slices.Compact(slices.Sorted(slices.Values(s.corrected)))
	if s.holdsWebP() {
		names = append(names, "WebP")
	}
	return names
}

// holdsWebP tells by the names of all files and by the contents of some, as many files from the web have another name.
func (s *Set) holdsWebP() bool {
	named := func(im Image) bool { return codec.IsWebP(im.Path) }
	if slices.ContainsFunc(s.Train.Images, named) || slices.ContainsFunc(s.Test.Images, named) {
		return true
	}
	sample := sampleOf(packfile.MaxSampled, s.Train, s.Test)
	found := errors.New("an image is a WebP file")
	return found == sample.each(context.Background(), lookers, func(k int) error {
		if sample[k].isWebP() {
			return found
		}
		return nil
	})
}

func (r imageRef) isWebP() bool {
	tree, _ := r.split.source().(fileTree)
	if entry, known := tree.known(r.split.File(r.index)); known {
		return entry.WebP
	}
	format, _ := r.split.source().header(r.split, r.index)
	return format == "WebP"
}
