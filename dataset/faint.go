package dataset

import (
	"bytes"
	"fmt"
	"image"
	"image/color"

	"github.com/metrixml/metrix/dataset/internal/codec"
	"github.com/metrixml/metrix/dataset/internal/phrase"
)

// faintDark is the explanation for faint images. These are decoded correctly, but come out nearly black, because a 16-bit file
// uses only its low bits. In a message, the text follows the names of the images.
const faintDark = "nearly black, as 16-bit files with at most 14 bits in use; scale the values to 16 bits, or convert to 8"

// faint returns faintDark if img, the decoded pixels of a file, is a faint image, and "" otherwise. read returns the bytes of the
// file, and is only called for images that are dark all over.
func faint(img *image.RGBA, read func() ([]byte, error)) string {
	// A 16-bit value with at most 14 bits in use is below this after it is reduced to 8 bits.
	const faintLimit = 1 << (14 - 8)
	for px := img.Pix; len(px) > 0; px = px[4:] {
		if max(px[0], px[1], px[2]) >= faintLimit {
			return ""
		}
	}
	data, err := read()
	f := codec.Sniff(data)
	if err != nil || f == nil || f.Decode == nil {
		return "" // The file has changed since it was decoded.
	}
	config, err := f.Config(bytes.NewReader(data))
	model := config.ColorModel
	has16Bits := model == color.Gray16Model || model == color.RGBA64Model || model == color.NRGBA64Model
	if err == nil && has16Bits {
		return faintDark
	}
	return ""
}

// Faint returns an explanation and a remedy if img, which Decode returned for image i, is nearly black because its 16-bit file
// uses only 10 to 14 bits. It returns "" for other images, and for those of a raw pack.
func (s *Split) Faint(i int, img *image.RGBA) string {
	return faint(img, func() ([]byte, error) { return s.source().read(s, i) })
}

// Faint applies Split.Faint to a few evenly spaced images of each split, and returns a sentence about the first faint image,
// or "" if it finds none. Verify checks all images.
func (s *Set) Faint() string {
	// The limits are the images and the bytes of each split. They are low because commands run this check when they start.
	const samples, maxBytesRead = 16, 16 << 20
	bytesRead := map[*Split]int{}
	for _, im := range sampleOf(samples, s.Train, s.Test).inOrder() {
		if bytesRead[im.split] >= maxBytesRead {
			continue
		}
		// A JPEG file has only 8 bits. The format is empty for an unreadable file, and in a pack.
		if format, _ := im.split.source().header(im.split, im.index); format == "" || format == "JPEG" {
			continue
		}
		img, data, err := im.split.decodeFile(im.index, nil)
		if err != nil {
			continue // The code that uses the image reports the error.
		}
		bytesRead[im.split] += len(data)
		if why := faint(img, func() ([]byte, error) { return data, nil }); why != "" {
			return fmt.Sprintf("images such as %q are read as %s (`metrix data verify` counts them)", im.split.Images[im.index].Path, why)
		}
	}
	return ""
}

// faintNotes returns a sentence about the faint images of a split, if it has any.
func faintNotes(s *Split, name string, checks []fileCheck) []string {
	var paths []string
	for i := range checks {
		if checks[i].faintReason != "" {
			paths = append(paths, s.Images[i].Path)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	count, are := phrase.Count(len(paths), "image", "images"), phrase.Word(len(paths), "is", "are")
	return []string{fmt.Sprintf("%s of %s (%s) %s read as %s", count, name, phrase.FirstOf(paths), are, faintDark)}
}
