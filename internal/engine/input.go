package engine

import (
	"fmt"

	"github.com/metrixml/metrix/internal/numeric/pixel"
	"github.com/metrixml/metrix/model"
)

// Input is the rows that enter a network: images as bytes, or any rows as floats.
type Input struct {
	Floats []float32 // n rows; nil for bytes
	// Pixels are images, three bytes a pixel (R, G, B), line by line. The images that Mirrored marks are
	// yet to be flipped horizontally. Engine cuda takes square images only. A value v enters the network as
	// (v x (1/255) - Mean) x (1/Deviation) of its channel, in float32 and rounded after every operation.
	Pixels          []byte
	Mirrored        []bool
	Mean, Deviation [3]float32
	// Device, if not nil, is the rows in the memory of an Accelerator, in place of all of the above. Only Forward takes it, and not in
	// the mode Eval.
	Device DeviceRows
}

// Check returns an error unless x holds n rows of the shape row.
func (x Input) Check(n int, row model.Shape) error {
	size := n * row.Size()
	floatsFit := x.Floats != nil && len(x.Floats) == size
	pixelsFit := x.Floats == nil && len(x.Pixels) == size && len(x.Mirrored) == n
	if fits := floatsFit || pixelsFit; n < 1 || !fits {
		return fmt.Errorf("%d floats or %d bytes with %d mirror flags are not %d rows of %v", len(x.Floats), len(x.Pixels), len(x.Mirrored), n, row)
	}
	return nil
}

// Slice returns the rows [lo, hi), each of size values.
func (x Input) Slice(lo, hi, size int) Input {
	if x.Floats != nil {
		x.Floats = x.Floats[lo*size : hi*size]
		return x
	}
	x.Pixels, x.Mirrored = x.Pixels[lo*size:hi*size], x.Mirrored[lo:hi]
	return x
}

// Write writes the rows to dst as floats. Images that are given as bytes are normalised, flipped if they are marked as mirrored, and
// written as one plane for each channel. width is the width of an image in pixels.
func (x Input) Write(dst []float32, width int) {
	if x.Floats != nil {
		copy(dst, x.Floats)
		return
	}
	levels := x.Levels()
	plane := len(x.Pixels) / (3 * max(1, len(x.Mirrored))) // pixels of one image; Mirrored has a flag for each image
	for i, mirrored := range x.Mirrored {
		image, planes := x.Pixels[3*plane*i:][:3*plane], dst[3*plane*i:][:3*plane]
		r, g, b := planes[:plane], planes[plane:][:plane], planes[2*plane:]
		for y := range plane / width {
			at, step := width*y, 1 // at is the next position in the planes. A mirrored line is written from its end.
			if mirrored {
				at, step = at+width-1, -1
			}
			for row := image[3*width*y:][:3*width]; len(row) >= 3; row = row[3:] {
				r[at], g[at], b[at] = levels[0][row[0]], levels[1][row[1]], levels[2][row[2]]
				at += step
			}
		}
	}
}

// Levels returns, for each channel, the normalised value of each of the 256 byte values.
func (x Input) Levels() (l [3][256]float32) {
	for c := range l {
		scale := 1 / x.Deviation[c]
		for v := range l[c] {
			l[c][v] = pixel.Normal(pixel.Level(v), x.Mean[c], scale)
		}
	}
	return l
}
