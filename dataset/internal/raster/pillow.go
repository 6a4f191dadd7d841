package raster

import (
	"image"
	"math"
	"sync"
)

// filter is a kernel for resizing: its weight at a distance, in source pixels when enlarging, up to reach.
type filter struct {
	reach  float64
	weight func(x float64) float64
}

// Filters are those that networks were trained with, as Pillow defines them. The bilinear one is that of Resampler, which is
// faster and rounds otherwise; "exact" has Pillow's bits.
var Filters = map[string]*filter{
	"exact":   {1, func(x float64) float64 { return max(0, 1-math.Abs(x)) }},
	"bicubic": {2, cubic},
	"lanczos": {3, func(x float64) float64 {
		if x < -3 || x >= 3 {
			return 0
		}
		return sinc(x) * sinc(x/3)
	}},
}

// cubic is Keys' kernel with a = -1/2.
func cubic(x float64) float64 {
	const a = -0.5
	x = math.Abs(x)
	switch {
	case x < 1:
		return float64(float64(float64((a+2)*x)-(a+3))*x*x) + 1
	case x < 2:
		return float64(float64(float64(x-5)*x+8)*x-4) * a
	}
	return 0
}

func sinc(x float64) float64 {
	if x == 0 {
		return 1
	}
	x *= math.Pi
	return math.Sin(x) / x
}

// pillowBits is the precision of Pillow's weights, which can be negative.
const pillowBits = 32 - 8 - 2

// Pillow resizes as Pillow does, to the bit: along x and then along y, rounded to 8 bits and cut off at 0 and 255 after
// each. Like Resampler it makes only a window of the result, row by row, and keeps its buffers.
type Pillow struct {
	src   Pixels
	x, y  kernels
	width int
	ring  []uint8 // rows of the source that have been resized along x: row s at s mod y.n, 3 bytes a pixel
	next  int
	sum   []int32
	line  []uint64
}

var Pillows = sync.Pool{New: func() any { return new(Pillow) }}

func (p *Pillow) Release() {
	p.src = Pixels{}
	Pillows.Put(p)
}

func (p *Pillow) Start(f *filter, src Pixels, area image.Rectangle, full image.Point, window image.Rectangle) {
	p.src = src
	p.src.Pix = src.Pix[area.Min.Y*src.Stride+area.Min.X*src.Step:]
	p.src.W, p.src.H = area.Dx(), area.Dy()
	p.x.set(f, p.src.W, full.X, window.Min.X, window.Max.X)
	p.y.set(f, p.src.H, full.Y, window.Min.Y, window.Max.Y)
	p.width = window.Dx()
	p.ring = Grow(p.ring, 3*p.y.n*p.width)
	p.sum = Grow(p.sum, 3*p.width)
	p.line = Grow(p.line, p.width)
	p.next = 0
}

// At returns row y of the window as Resampler.At does.
func (p *Pillow) At(y int) []uint64 {
	first, weights := p.y.of(y)
	for p.next = max(p.next, first); p.next < first+len(weights); p.next++ {
		p.shrinkRow(p.row(p.next), p.next)
	}
	for i := range p.sum {
		p.sum[i] = 1 << (pillowBits - 1)
	}
	for k, w := range weights {
		row := p.row(first + k)[:len(p.sum)]
		for i := range p.sum {
			p.sum[i] += int32(row[i]) * w
		}
	}
	for i := range p.line {
		s := p.sum[3*i:][:3]
		p.line[i] = uint64(clip8(s[0])) | uint64(clip8(s[1]))<<LaneBits | uint64(clip8(s[2]))<<(2*LaneBits)
	}
	return p.line
}

func (p *Pillow) row(s int) []uint8 {
	size := 3 * p.width
	return p.ring[s%p.y.n*size:][:size]
}

// shrinkRow resizes row s of the source along x.
func (p *Pillow) shrinkRow(dst []uint8, s int) {
	row, step := p.src.Pix[s*p.src.Stride:], p.src.Step
	for i := range p.width {
		first, weights := p.x.of(i)
		r, g, b := int32(1<<(pillowBits-1)), int32(1<<(pillowBits-1)), int32(1<<(pillowBits-1))
		at := first * step
		for _, w := range weights {
			px := row[at:][:3]
			r, g, b = r+int32(px[0])*w, g+int32(px[1])*w, b+int32(px[2])*w
			at += step
		}
		dst[3*i], dst[3*i+1], dst[3*i+2] = clip8(r), clip8(g), clip8(b)
	}
}

func clip8(sum int32) uint8 { return uint8(min(max(sum>>pillowBits, 0), 255)) }

// kernels are the weights of one direction: those of result i begin at source pixel first[i].
type kernels struct {
	n     int // most of one result
	first []int
	count []int
	w     []int32
	exact []float64
}

func (k *kernels) of(i int) (first int, weights []int32) {
	return k.first[i], k.w[i*k.n:][:k.count[i]]
}

// set computes the weights of results [lo, hi) when size source pixels become full. Results beyond the border repeat it.
func (k *kernels) set(f *filter, size, full, lo, hi int) {
	scale := float64(size) / float64(max(full, 1))
	wide := max(scale, 1)
	support := float64(f.reach * wide)
	k.n = min(int(math.Ceil(support))*2+1, size)
	k.first, k.count = Grow(k.first, hi-lo), Grow(k.count, hi-lo)
	k.w, k.exact = Grow(k.w, (hi-lo)*k.n), Grow(k.exact, k.n)
	for i := range k.first {
		centre := float64((float64(min(max(lo+i, 0), full-1)) + 0.5) * scale)
		from := max(int(centre-support+0.5), 0)
		to := min(int(centre+support+0.5), size)
		k.first[i], k.count[i] = from, to-from
		sum := 0.0
		for x := range to - from {
			k.exact[x] = f.weight(float64((float64(from+x) - centre + 0.5) * float64(1/wide)))
			sum += k.exact[x]
		}
		for x := range to - from {
			w := float64(float64(k.exact[x]/sum) * (1 << pillowBits))
			k.w[i*k.n+x] = int32(w + math.Copysign(0.5, w))
		}
	}
}
