package dataset

import (
	"slices"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/packfile"
	"github.com/metrixml/metrix/dataset/internal/phrase"
)

// Transparent images are laid over white, except that an image that would then be blank is laid over black (package codec). Up to
// release 0.7.0, such an image was blank. So raw packs, indexes and checkpoints record that they were made with the new rule.
// This file finds the images that the rule affects, for stored files that were made without it.

// MayBeOnBlack reports whether image i is laid over black, or cannot be read now. It is false in a raw pack, whose pixels are fixed.
func (s *Split) MayBeOnBlack(i int) bool {
	if _, fixed := s.origin.(pixelSource); fixed {
		return false
	}
	data, err := s.source().read(s, i)
	if err != nil || !codec.MayBeTransparent(data) {
		return err != nil
	}
	_, onBlack, _ := s.decoder.decodePart(data, s.Images[i].Box) // A broken image has no background.
	return onBlack
}

// MayHaveImagesOnBlack reports whether Split.MayBeOnBlack holds for any image. To bound its time, it reads a limited number of
// images, and judges the others by their file names.
func (s *Set) MayHaveImagesOnBlack() bool {
	const mostImages, mostBytes = 2000, 64 << 20
	if _, raw := s.Packed(); raw {
		return false
	}
	images := s.rows()
	namedOpaque := func(im imageRef) bool { return codec.HasOpaqueName(im.image().Path) }
	// The images whose extensions allow transparency are read first. The others follow, since an extension may be wrong.
	likely := slices.DeleteFunc(slices.Clone(images), namedOpaque)
	misnamed := slices.DeleteFunc(images, func(im imageRef) bool { return !namedOpaque(im) })
	var bytes int64
	for k, im := range slices.Concat(likely, misnamed) {
		if k == mostImages || bytes > mostBytes {
			// The limit is reached. Any unread image whose extension allows transparency may be on black.
			return k < len(likely)
		}
		if im.split.MayBeOnBlack(im.index) {
			return true
		}
		bytes += im.split.source().size(im.split, im.index)
	}
	return false
}

// noteBlankImages adds a note on the all-white images of a raw pack that has laid all transparency over white. It finds them by
// their checksums.
func (s *Set) noteBlankImages(p *rawPack) {
	var white []byte
	sums := map[int64]uint32{} // checksum of an all-white image of each size in bytes
	var blank []string
	for _, im := range everyImage(s.Train, s.Test) {
		if codec.HasOpaqueName(im.image().Path) {
			continue
		}
		stored := p.images[im.split.numbers[im.index]]
		size := stored.Bytes()
		if _, known := sums[size]; !known {
			for int64(len(white)) < size {
				white = append(white, 0xff)
			}
			sums[size] = packfile.Checksum(white[:size])
		}
		if stored.CRC == sums[size] {
			blank = append(blank, im.image().Path)
		}
	}
	if len(blank) > 0 {
		s.note("an earlier release has packed %s (%s); if they are white on a transparent ground, pack the files again",
			phrase.Count(len(blank), "blank image", "blank images"), phrase.FirstOf(blank))
	}
}
