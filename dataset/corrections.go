package dataset

import (
	"context"
	"errors"
	"slices"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/packfile"
)

// Corrections names the changes since the first release that affect how this set is read: its pixels, or which images and classes
// it has. A run that began without a correction must not resume with it. Files and their pack have the same corrections.
func (s *Set) Corrections() []string {
	if s.parent != nil {
		return s.parent.Corrections()
	}
	if s.Layout == LayoutPack {
		return s.corrections // A pack of version 0 has none: it keeps the uncorrected pixels.
	}
	names := slices.Compact(slices.Sorted(slices.Values(s.corrections)))
	if s.holdsWebP() {
		names = append(names, "WebP")
	}
	return names
}

// holdsWebP reports whether the set has WebP images. It checks the names of all files and the contents of a sample, because many
// WebP files from the web have another extension.
func (s *Set) holdsWebP() bool {
	hasWebPName := func(im Image) bool { return codec.IsWebP(im.Path) }
	if slices.ContainsFunc(s.Train.Images, hasWebPName) || slices.ContainsFunc(s.Test.Images, hasWebPName) {
		return true
	}
	sample := sampleOf(packfile.MaxSampled, s.Train, s.Test)
	errIsWebP := errors.New("an image is a WebP file") // This error only ends the search.
	err := sample.each(context.Background(), statWorkers, func(k int) error {
		if sample[k].isWebP() {
			return errIsWebP
		}
		return nil
	})
	return err == errIsWebP
}

// isWebP reports whether the contents of the image are WebP. It reads the header, unless the table of file hashes has the answer.
func (r imageRef) isWebP() bool {
	tree, _ := r.split.source().(fileTree)
	if entry, known := tree.knownEntry(r.split.File(r.index)); known {
		return entry.WebP
	}
	format, _ := r.split.source().header(r.split, r.index)
	return format == "WebP"
}
