package codec

import (
	"encoding/binary"
	"image"

	"github.com/metrixml/metrix/dataset/internal/raster"
)

// Scratch holds buffers that make Turbo.Decode cheaper for an image that is used once. The image is valid until the Scratch is reused.
type Scratch struct {
	// Rows, if not nil, returns how many rows of a w x h image are needed, from the top. The other rows are undefined. Damage then goes
	// unnoticed, so set Rows only for a file that was Intact before.
	Rows func(w, h int) int
	// Intact is set when the library has decoded a file without a warning.
	Intact bool

	pix, file []byte
}

func (s *Scratch) image(w, h int) *image.RGBA {
	s.pix = raster.Grow(s.pix, 4*w*h)
	return &image.RGBA{Pix: s.pix, Stride: 4 * w, Rect: image.Rect(0, 0, w, h)}
}

// shortened returns a copy of a baseline JPEG file whose header ends the image below the needed rows, since version 2 of the library
// cannot crop. It returns nil if that saves nothing.
func (s *Scratch) shortened(data []byte, w, h int) []byte {
	const (
		extraRows    = 4 // Upsampling reads the next row of chroma.
		heightOffset = 5 // In the segment of a frame, the height follows the marker, the length and the precision.
	)
	if s.Rows == nil {
		return nil
	}
	rows := s.Rows(w, h) + extraRows
	if rows >= h {
		return nil
	}
	// The segments follow the two bytes that start the file. Each begins with 0xff, its marker and its length.
	for at := 2; at+heightOffset+2 <= len(data) && data[at] == 0xff; at += 2 + int(binary.BigEndian.Uint16(data[at+2:])) {
		switch marker := data[at+1]; {
		case marker == markBaseline:
			s.file = append(s.file[:0], data...)
			binary.BigEndian.PutUint16(s.file[at+heightOffset:], uint16(rows))
			return s.file
		// After these markers, no segment follows at a known distance.
		case marker < markBaseline, marker >= markRestart && marker <= markScan, marker == 0xff:
			return nil
		}
	}
	return nil
}
