package raster

import (
	"image"
	"math"
	"slices"
	"sync"
)

// weightBits is the precision of a filter's weights: they are whole numbers that sum to 1<<weightBits.
const weightBits = 13

const (
	WeightOne = 1 << weightBits
	// roundLanes is one half in every lane.
	roundLanes = (WeightOne / 2) | (WeightOne/2)<<LaneBits | (WeightOne/2)<<(2*LaneBits)
)

// Resampler resizes images with the antialiased bilinear filter: a tent whose half width is one
// source pixel when enlarging and `scale` source pixels when shrinking by scale, so that every source
// pixel counts. It is separable and rounds to 8 bits after each direction, like Pillow:
//
//	source row --spread--> words --x weights--> ring of the last rows --y weights--> line
//
// A word holds the three samples of a pixel (see LaneBits), so a tap costs one multiplication for
// all of them, and the ring holds only as many rows as the filter is high, which stay in the first
// cache. All sums are of whole numbers: the result has the same bits on every machine. Rounding the
// weights to 13 bits moves a result by less than one step of 8 bits from Pillow's.
//
// Cost: (source rows x width + width x height) x taps multiplications, taps being 2 when enlarging
// and about 2 x scale when shrinking. Buffers grow to the largest use and are kept.
type Resampler struct {
	src   Pixels
	x, y  Taps
	width int      // of the result
	row   []uint64 // the current source row, spread
	ring  []uint64 // y.n rows of width words, row s at s mod y.n
	next  int      // first source row that is not in the ring yet
	line  []uint64 // the current result row
}

// Resamplers are kept between images. They hold scratch memory and nothing that could change a result.
var Resamplers = sync.Pool{New: func() any { return new(Resampler) }}

// Release returns r to the pool, without its reference to the image.
func (r *Resampler) Release() {
	r.src = Pixels{}
	Resamplers.Put(r)
}

// Start prepares to resize area of src to full, of which only window is made. window should lie in
// full; what lies outside repeats the border.
func (r *Resampler) Start(src Pixels, area image.Rectangle, full image.Point, window image.Rectangle) {
	r.src = src
	r.src.Pix = src.Pix[area.Min.Y*src.Stride+area.Min.X*src.Step:]
	r.src.W, r.src.H = area.Dx(), area.Dy()
	r.x.Set(r.src.W, full.X, window.Min.X, window.Max.X)
	r.y.Set(r.src.H, full.Y, window.Min.Y, window.Max.Y)
	r.width = window.Dx()
	r.row = Grow(r.row, r.src.W)
	r.ring = Grow(r.ring, r.y.N*r.width)
	r.line = Grow(r.line, r.width)
	r.next = 0
}

// At returns row y of the window, in ascending order of y. The row is overwritten by the next call.
func (r *Resampler) At(y int) []uint64 {
	first, n := int(r.y.First[y]), r.y.N
	for r.next = max(r.next, first); r.next < first+n; r.next++ {
		slot := r.next % n * r.width
		r.shrinkRow(r.ring[slot:slot+r.width], r.next)
	}
	line := r.line
	for i := range line {
		line[i] = roundLanes
	}
	for k, weight := range r.y.W[y*n : y*n+n] {
		slot := (first + k) % n * r.width
		row := r.ring[slot:][:len(line)]
		for i := range line {
			line[i] += row[i] * weight
		}
	}
	for i, v := range line {
		line[i] = v >> weightBits & laneMask
	}
	return line
}

// shrinkRow filters source row s along x.
func (r *Resampler) shrinkRow(dst []uint64, s int) {
	first, w := r.x.First[:len(dst)], r.x.W
	r.src.spread(r.row, s, int(first[0]), int(first[len(first)-1])+r.x.N)
	row := r.row
	n := r.x.N
	for i := range dst {
		w := w[n*i:][:n]
		p := row[first[i]:][:len(w)]
		sum := roundLanes + p[0]*w[0]
		for k := 1; k < len(w); k++ {
			sum += p[k] * w[k]
		}
		dst[i] = sum >> weightBits & laneMask
	}
}

// Taps are the weights of one direction: result i is the sum over k < N of W[i*N+k] times source
// First[i]+k. First never descends, First[i]+N is at most the source's size.
type Taps struct {
	N     int
	First []int32
	W     []uint64
	exact []float64
}

// Set computes the weights of results [lo, hi) when size source pixels become full. Every product
// is rounded by itself (the conversions forbid fused operations): weights are alike on all machines.
func (t *Taps) Set(size, full, lo, hi int) {
	scale := float64(size) / float64(max(full, 1))
	support := max(scale, 1)
	t.N = min(int(math.Ceil(float64(2*support)))+1, size)
	t.First = Grow(t.First, hi-lo)
	t.exact = Grow(t.exact, t.N)
	widest := 1
	for i := range t.First {
		from, to := reach(size, lo+i, scale, support)
		widest = max(widest, to-from)
	}
	t.N = widest
	t.W = Grow(t.W, (hi-lo)*t.N)
	for i := range t.First {
		centre := float64((float64(lo+i) + 0.5) * scale)
		from, to := reach(size, lo+i, scale, support)
		from = min(from, size-t.N)
		t.First[i] = int32(from)
		t.weigh(t.W[i*t.N:(i+1)*t.N], from, to, centre, 1/support)
	}
}

// reach returns the source pixels [from, to) under the tent of result i, at least one.
func reach(size, i int, scale, support float64) (from, to int) {
	centre := float64((float64(i) + 0.5) * scale)
	from = min(max(int(centre-support+0.5), 0), size-1)
	to = min(max(int(centre+support+0.5), from+1), size)
	return from, to
}

// weigh writes the weights of source pixels from, from+1, … for a tent at centre; those from `to` on
// are zero. Sums of weights are rounded rather than the weights, so that they end in exactly 1.
func (t *Taps) weigh(dst []uint64, from, to int, centre, narrow float64) {
	sum := 0.0
	exact := t.exact[:len(dst)]
	for k := range exact {
		distance := math.Abs(float64((float64(from+k) - centre + 0.5) * narrow))
		exact[k] = 0
		if from+k < to {
			exact[k] = max(1-distance, 0)
		}
		sum += exact[k]
	}
	if sum == 0 { // outside the image: repeat the border
		clear(dst)
		dst[to-from-1] = WeightOne
		return
	}
	part, before := 0.0, 0
	for k, e := range exact {
		part += e
		upTo := int(float64(part/sum)*WeightOne + 0.5)
		dst[k] = uint64(upTo - before)
		before = upTo
	}
}

// Grow returns a slice of n elements, s itself where it is large enough. Contents are undefined.
func Grow[T any](s []T, n int) []T {
	if cap(s) < n {
		return make([]T, n)
	}
	return slices.Grow(s[:0], n)[:n]
}
