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
	const baseline, scan, context = 0xc0, 0xda, 4 // two markers, and extra rows, since upsampling reads the next row of chroma
	if s.Rows == nil {
		return nil
	}
	rows := s.Rows(w, h) + context
	for at := 2; rows < h && at+7 <= len(data) && data[at] == 0xff; at += 2 + int(binary.BigEndian.Uint16(data[at+2:])) {
		switch marker := data[at+1]; {
		case marker == baseline:
			s.file = append(s.file[:0], data...)
			binary.BigEndian.PutUint16(s.file[at+5:], uint16(rows))
			return s.file
		case marker < baseline, marker >= 0xd0 && marker <= scan, marker == 0xff: // no header follows at a known distance
			return nil
		}
	}
	return nil
}
