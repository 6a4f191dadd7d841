// Package thumbnail finds near-duplicates: images that were saved again, resized or slightly brightened. It does not find crops or
// mirror images.
//
// A Thumbnail has the brightness of an image at 16 x 16 cells and its colour at 8 x 8. Two images are near-duplicates if their thumbnails
// differ by little relative to their contrast (alike.go). All arithmetic is in integers, so every machine finds the same duplicates.
//
// Join compares all pairs of a small set of thumbnails. In a large set, it compares each with a bounded number of others (search.go).
package thumbnail

import (
	"encoding/binary"
	"image"
	"slices"
)

// Version is raised whenever a file would get another thumbnail. Stored thumbnails of another version are not used.
const Version = 1

const (
	side        = 16 // cells of brightness along each side of a thumbnail
	cells       = side * side
	colourCells = cells / 4 // a cell of colour covers 2 x 2 cells of brightness
	// unitsPerGreyLevel is the number of fine units in a grey level. The computation uses these fixed-point units, because pale
	// textures have less contrast than one grey level.
	unitsPerGreyLevel = 16
)

// Thumbnail has the same layout in memory and in a pack. Its zero value stands for an image that cannot be decoded, and matches no other.
//
//	1 byte     the step of the brightness, in fine units, from 1 to unitsPerGreyLevel
//	1 byte     the least brightness, in grey levels
//	256 bytes  the brightness above that, in steps
//	128 bytes  the chroma: Cb, then Cr
type Thumbnail [2 + cells + 2*colourCells]uint8

// step and minBrightness are both in fine units. The brightness of a cell is minBrightness + step * luma[cell].

func (t *Thumbnail) step() int64                     { return int64(t[0]) }
func (t *Thumbnail) minBrightness() int64            { return int64(t[1]) * unitsPerGreyLevel }
func (t *Thumbnail) luma() *[cells]uint8             { return (*[cells]uint8)(t[2:]) }
func (t *Thumbnail) chroma() *[2 * colourCells]uint8 { return (*[2 * colourCells]uint8)(t[2+cells:]) }

// Of returns the thumbnail of a region of an image. The region must not be empty. img starts at (0, 0), and may be downscaled: each
// of its pixels stands for scale x scale pixels of the coordinates in which the region is given.
func Of(img *image.RGBA, scale int, region image.Rectangle) (t Thumbnail) {
	var luma [cells]int64
	var chroma [2 * colourCells]int64
	for cell, rgb := range shrink(img, scale, region) {
		r, g, b := rgb[0], rgb[1], rgb[2]
		// These are JPEG's weights for Y, Cb and Cr, times 256. A coarse cell of the chroma sums 2 x 2 cells.
		luma[cell] = (77*r + 150*g + 29*b + 128) >> 8
		y, x := cell/side, cell%side
		coarse := (y/2)*(side/2) + x/2
		chroma[coarse] += 128*b - 43*r - 85*g
		chroma[colourCells+coarse] += 128*r - 107*g - 21*b
	}
	// Store the least brightness, and the smallest step with which the range above it fits into a byte.
	t[1] = uint8(slices.Min(luma[:]) / unitsPerGreyLevel)
	t[0] = uint8(max(1, (slices.Max(luma[:])-t.minBrightness()+254)/255))
	for cell, value := range luma {
		t.luma()[cell] = uint8((value - t.minBrightness() + t.step()/2) / t.step())
	}
	// A sum of chroma covers 4 cells, has weights times 256, and is in fine units. 128 is the chroma of grey.
	const unit = 4 * 256 * unitsPerGreyLevel
	for cell, sum := range chroma {
		t.chroma()[cell] = uint8(min((sum+128*unit+unit/2)/unit, 255))
	}
	return t
}

// shrink returns the red, green and blue of each cell, in fine units. For each row of cells, it first filters
// the image vertically into one row of pixels, and then that row horizontally.
func shrink(img *image.RGBA, scale int, region image.Rectangle) (out [cells][3]int64) {
	columns := filters(region.Min.X, region.Max.X, scale)
	left := region.Min.X / scale
	row := make([][2]uint64, (region.Max.X+scale-1)/scale-left) // The first word has red and green in 32 bits each, and the second blue.
	for y, vertical := range filters(region.Min.Y, region.Max.Y, scale) {
		clear(row)
		for k, weight := range vertical.weights {
			pixels := img.Pix[img.PixOffset(left, vertical.first+k):][:4*len(row)]
			for i := range row {
				pixel := uint64(binary.LittleEndian.Uint32(pixels[4*i:]))
				row[i][0] += uint64(weight) * (pixel&0xff | pixel&0xff00<<24)
				row[i][1] += uint64(weight) * (pixel >> 16 & 0xff)
			}
		}
		for x, horizontal := range columns {
			var sums [3]int64
			for k, weight := range horizontal.weights {
				words := &row[horizontal.first+k-left]
				sums[0] += int64(weight) * int64(uint32(words[0]))
				sums[1] += int64(weight) * int64(words[0]>>32)
				sums[2] += int64(weight) * int64(words[1])
			}
			total := vertical.total * horizontal.total
			for c, sum := range sums {
				out[y*side+x][c] = (sum*unitsPerGreyLevel + total/2) / total
			}
		}
	}
	return out
}

// filter has the weights that one cell gives to the pixels from first on, along one axis. total is the sum of these weights.
type filter struct {
	first   int
	weights []uint32
	total   int64
}

// filters divides the range [start, end) of a region into cells. The filter of each is a triangle that reaches to the centres of its
// neighbours, and a pixel weighs as much as the area above it. A box would make the cells depend on where the edges of the pixels fall,
// which resizing changes. A pixel covers scale units of the range.
func filters(start, end, scale int) (all [side]filter) {
	// place returns the position of a pixel's left edge, clamped to the range. Positions run from 0 to side*width.
	const width = 1024 // the width of a cell
	place := func(pixel int) int64 {
		return int64(min(max(pixel*scale, start), end)-start) * side * width / int64(end-start)
	}
	// area returns twice the area of a triangle of height width, to the left of an offset from its centre. It grows from 0 at -width to
	// 2*width*width at +width. The call of max is the offset's magnitude.
	area := func(offset int64) int64 {
		offset = min(max(offset, -width), width)
		return width*width + 2*width*offset - offset*max(offset, -offset)
	}
	first := start / scale
	for cell := range all {
		centre := int64(cell*width + width/2)
		// Skip the pixels that end before the triangle begins.
		for place(first+1) <= centre-width {
			first++
		}
		f := filter{first: first}
		for pixel := first; pixel*scale < end && place(pixel) < centre+width; pixel++ {
			weight := area(place(pixel+1)-centre) - area(place(pixel)-centre)
			f.weights = append(f.weights, uint32(weight))
			f.total += weight
		}
		all[cell] = f
	}
	return all
}
