package raster

import "math"

// Planes is an 8-bit image with one plane for each channel. Its operations are those of RandAugment, and give the same pixels as
// Pillow's. They change the image in place. Load must come first. Pixel i is at x = i % Width, y = i / Width.
type Planes struct {
	Width, Height int
	Planes        [3][]uint8 // red, green and blue, each row by row
	spare         [3][]uint8 // where the next operation writes
}

// Load fills the image from three planes of floats from 0 to 255, which are truncated. The memory is reused for an equal area.
func (p *Planes) Load(src []float32, width, height int) {
	p.Width, p.Height = width, height
	area := width * height
	for c := range p.Planes {
		if len(p.Planes[c]) != area {
			p.Planes[c], p.spare[c] = make([]uint8, area), make([]uint8, area)
		}
		for i := range p.Planes[c] {
			p.Planes[c][i] = uint8(src[c*area+i])
		}
	}
}

// swap makes the spare planes, which an operation has just written, the image.
func (p *Planes) swap() { p.Planes, p.spare = p.spare, p.Planes }

// Move applies the affine transform m = (a, b, c, d, e, f). It takes each pixel (x, y) from the nearest pixel to
// (ax + by + c, dx + ey + f), or makes it black if that lies outside. Coordinates are fixed-point numbers with 16 fractional bits.
func (p *Planes) Move(m [6]float64) {
	toFixed := func(v float64) int { return int(math.Floor(v*65536 + 0.5)) }
	width := p.Width
	// (x0, y0) is the source of the centre (0.5, 0.5) of the first pixel.
	x0, y0 := toFixed(m[2]+m[0]*0.5+m[1]*0.5), toFixed(m[5]+m[3]*0.5+m[4]*0.5)
	for i := range width * p.Height {
		x, y := i%width, i/width
		srcX := (x0 + x*toFixed(m[0]) + y*toFixed(m[1])) >> 16
		srcY := (y0 + x*toFixed(m[3]) + y*toFixed(m[4])) >> 16
		inside := srcX >= 0 && srcX < width && srcY >= 0 && srcY < p.Height
		for c := range p.spare {
			p.spare[c][i] = 0
			if inside {
				p.spare[c][i] = p.Planes[c][srcY*width+srcX]
			}
		}
	}
	p.swap()
}

// Rotate rotates the image around its centre, anticlockwise.
func (p *Planes) Rotate(degrees float64) {
	if degrees == 0 {
		return
	}
	sin, cos := math.Sincos(-degrees * math.Pi / 180)
	x, y := float64(p.Width)/2, float64(p.Height)/2
	// Move maps each target to its source, so this is the inverse rotation, around the centre (x, y).
	p.Move([6]float64{cos, sin, -cos*x - sin*y + x, -sin, cos, sin*x - cos*y + y})
}

// Blend interpolates between another image (factor 0) and this one (factor 1). A larger factor extrapolates. other returns
// the value of the other image's pixel i. It may read p.Planes, which stay as they are until the end.
func (p *Planes) Blend(factor float64, other func(channel, i int) uint8) {
	f := float32(factor)
	for c := range p.Planes {
		for i, v := range p.Planes[c] {
			from := int(other(c, i))
			// The inner conversion rounds the product, and so prevents a fused multiply-add, which would round differently.
			p.spare[c][i] = uint8(min(max(float32(from)+float32(f*float32(int(v)-from)), 0), 255))
		}
	}
	p.swap()
}

// Gray is the luma of pixel i. The weights are those of ITU-R BT.601, with 16 fractional bits.
func (p *Planes) Gray(i int) uint8 {
	return uint8((int(p.Planes[0][i])*19595 + int(p.Planes[1][i])*38470 + int(p.Planes[2][i])*7471 + 1<<15) >> 16)
}

// Contrast blends with the image's mean grey, by the factor 1+magnitude. A positive magnitude raises the contrast.
func (p *Planes) Contrast(magnitude float64) {
	sum := 0
	for i := range p.Planes[0] {
		sum += int(p.Gray(i))
	}
	mean := uint8(float64(sum)/float64(len(p.Planes[0])) + 0.5)
	p.Blend(1+magnitude, func(int, int) uint8 { return mean })
}

// Sharpen blends with a smoothed image, by the factor 1+magnitude, so a negative magnitude blurs. The smoothed image has the mean of
// each pixel, which counts 5 times, and its 8 neighbours. The edge stays as it is.
func (p *Planes) Sharpen(magnitude float64) {
	width := p.Width
	p.Blend(1+magnitude, func(c, i int) uint8 {
		plane, x, y := p.Planes[c], i%width, i/width
		if x == 0 || y == 0 || x == width-1 || y == p.Height-1 {
			return plane[i]
		}
		sum := 4 * int(plane[i]) // The loop adds the pixel a fifth time.
		for _, row := range []int{i - width, i, i + width} {
			sum += int(plane[row-1]) + int(plane[row]) + int(plane[row+1])
		}
		// The weights add up to 13, and this divides by that with rounding.
		return uint8((2*sum + 13) / 26)
	})
}

// LookUp maps each value through a function, whose results are clipped to 8 bits. It calls the function once for each channel and
// each value from 0 to 255, in ascending order.
func (p *Planes) LookUp(to func(channel, v int) int) {
	for c, plane := range p.Planes {
		var table [256]uint8
		for v := range table {
			table[v] = uint8(min(max(to(c, v), 0), 255))
		}
		for i, v := range plane {
			plane[i] = table[v]
		}
	}
}

// histograms returns how often each channel has each value.
func (p *Planes) histograms() (counts [3][256]int) {
	for c, plane := range p.Planes {
		for _, v := range plane {
			counts[c][v]++
		}
	}
	return counts
}

// Stretch makes the least value of each channel 0 and the largest 255, and leaves a constant channel as it is. It ignores
// its argument, as Equalize does.
func (p *Planes) Stretch(float64) {
	counts := p.histograms()
	var scale, offset [3]float64
	for c := range counts {
		lo, hi := 0, 255
		for counts[c][lo] == 0 {
			lo++
		}
		for counts[c][hi] == 0 {
			hi--
		}
		scale[c] = 1
		if hi > lo {
			scale[c] = 255 / float64(hi-lo)
			offset[c] = -float64(lo) * scale[c]
		}
	}
	// The conversion of the product prevents a fused multiply-add, as in Blend.
	p.LookUp(func(c, v int) int { return int(float64(float64(v)*scale[c]) + offset[c]) })
}

// Equalize makes all values of a channel about equally frequent. Like Stretch, it ignores its argument, which only gives it the
// signature of the other operations of RandAugment.
func (p *Planes) Equalize(float64) {
	counts := p.histograms()
	// As in Pillow, a value v becomes the number of pixels below v, divided by step and rounded. step is the number of pixels for
	// each of the 255 steps of the result, where the pixels with the largest value do not count.
	var step, below [3]int
	for c := range counts {
		last := 255
		for counts[c][last] == 0 {
			last--
		}
		step[c] = (len(p.Planes[c]) - counts[c][last]) / 255
		below[c] = step[c] / 2 // This makes the division round to nearest.
	}
	// LookUp asks for the values in ascending order, so below can accumulate the histogram.
	p.LookUp(func(c, v int) int {
		if step[c] == 0 { // The channel is constant, or has too few other pixels.
			return v
		}
		to := below[c] / step[c]
		below[c] += counts[c][v]
		return to
	})
}
