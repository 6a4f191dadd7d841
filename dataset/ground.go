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
	if err != nil {
		return true
	}
	if !codec.MayBeTransparent(data) {
		return false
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
	hasOpaqueName := func(im imageRef) bool { return codec.HasOpaqueName(im.image().Path) }
	// The images whose extensions allow transparency are read first. The others follow, since an extension may be wrong.
	mayBeTransparent := slices.DeleteFunc(slices.Clone(images), hasOpaqueName)
	opaqueByName := slices.DeleteFunc(images, func(im imageRef) bool { return !hasOpaqueName(im) })
	var bytesRead int64
	for k, im := range slices.Concat(mayBeTransparent, opaqueByName) {
		if k == mostImages || bytesRead > mostBytes {
			// The limit is reached. Any unread image whose extension allows transparency may be on black.
			return k < len(mayBeTransparent)
		}
		if im.split.MayBeOnBlack(im.index) {
			return true
		}
		bytesRead += im.split.source().size(im.split, im.index)
	}
	return false
}

// noteBlankImages adds a note on the all-white images of a raw pack that has laid all transparency over white. It finds them by
// their checksums.
func (s *Set) noteBlankImages(p *rawPack) {
	var whitePixels []byte
	whiteChecksums := map[int64]uint32{} // checksum of an all-white image of each size in bytes
	var blankPaths []string
	for _, im := range everyImage(s.Train, s.Test) {
		if codec.HasOpaqueName(im.image().Path) {
			continue
		}
		stored := p.images[im.split.originIndices[im.index]]
		size := stored.Bytes()
		if _, known := whiteChecksums[size]; !known {
			for int64(len(whitePixels)) < size {
				whitePixels = append(whitePixels, 0xff)
			}
			whiteChecksums[size] = packfile.Checksum(whitePixels[:size])
		}
		if stored.CRC == whiteChecksums[size] {
			blankPaths = append(blankPaths, im.image().Path)
		}
	}
	if len(blankPaths) > 0 {
		s.note("an earlier release has packed %s (%s); if they are white on a transparent ground, pack the files again",
			phrase.Count(len(blankPaths), "blank image", "blank images"), phrase.FirstOf(blankPaths))
	}
}
