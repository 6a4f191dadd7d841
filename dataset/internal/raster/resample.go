package raster

import (
	"image"
	"math"
	"slices"
	"sync"
)

// Weights are fixed-point numbers with Pillow's precision, and can be negative. The weights of the default filter are rounded to
// coarseBits, which moves a result by at most one 8-bit step from Pillow's.
const (
	weightBits = 32 - 8 - 2 // a sum has 32 bits: 8 for the pixel, and 2 for the sign and for weights that overshoot
	coarseBits = 13
	WeightOne  = 1 << weightBits // the weight 1 in fixed point
)

// Resampler resizes images with an antialiased filter, which widens by the scale when shrinking, so that every source pixel counts.
// Like Pillow, it resizes along x and then along y, and rounds and clips to 8 bits after each:
//
//	source row --x weights--> ring of the last rows --y weights--> line
//
// The ring holds only as many rows as the filter is high, so it stays in the L1 cache. All sums are of integers: the result
// has the same bits on every machine.
//
// Cost: (source rows x width + width x height) x taps multiplications per channel; the bilinear filter has 2 taps when enlarging
// and about 2 x scale when shrinking. Buffers grow to the largest use and are kept.
//
// A caller takes a Resampler from Resamplers, calls Start for an image and At for each row, and then Release. A tap is one source pixel
// that contributes to a result.
type Resampler struct {
	src           Pixels // the area that is resized; its Step is the bytes of a pixel, 3 or 4, and its Stride those of a row
	x, y          Taps
	width         int      // width of the result
	line          []byte   // the current result row, padded to a multiple of 8 pixels
	ring          []byte   // y.N source rows that are resized along x, each as long as line; row s is at s mod y.N
	nextSourceRow int      // first source row that is not in the ring yet
	rows          [][]byte // rows of the ring, in the order of the current weights
	paddedLastRow []byte   // padded copy of the source row that ends its buffer, since convolveX may read a byte more
}

// Resamplers is a pool of *Resampler. They hold scratch memory and nothing that could change a result.
var Resamplers = sync.Pool{New: func() any { return new(Resampler) }}

// Release returns r to the pool, without its reference to the image.
func (r *Resampler) Release() {
	r.src = Pixels{}
	Resamplers.Put(r)
}

// Start prepares to resize area of src to the size full, and to compute only window of the result. window should lie in
// full; pixels outside repeat the border. f is one of Filters, or nil for the default filter, which is bilinear.
func (r *Resampler) Start(f *filter, src Pixels, area image.Rectangle, full image.Point, window image.Rectangle) {
	r.src = src
	r.src.Pix = src.Pix[area.Min.Y*src.Stride+area.Min.X*src.Step:]
	r.src.W, r.src.H = area.Dx(), area.Dy()
	r.width, r.nextSourceRow = window.Dx(), 0
	paddedWidth := (r.width + 7) &^ 7 // the next multiple of 8 pixels, which the vector code needs
	r.x.Set(f, r.src.W, full.X, window.Min.X, window.Min.X+paddedWidth)
	r.y.Set(f, r.src.H, full.Y, window.Min.Y, window.Max.Y)
	r.line = Grow(r.line, 4*len(r.x.First))
	r.ring = Grow(r.ring, r.y.N*len(r.line))
	r.rows = Grow(r.rows, r.y.N)
}

// At returns row y of the window, counted from its top, as R, G, B, 0 for each pixel. The calls must come in ascending order of y. The
// row is overwritten by the next call.
func (r *Resampler) At(y int) []byte {
	for k := range r.rows {
		srcY := int(r.y.First[y]) + k
		r.rows[k] = r.ring[srcY%r.y.N*len(r.line):][:len(r.line)]
		if srcY < r.nextSourceRow { // an earlier call has put the row into the ring
			continue
		}
		row := r.src.Pix[srcY*r.src.Stride:]
		// convolveX reads 4 bytes of each pixel, which the last row of an image with 3-byte pixels lacks.
		if len(row) == 3*r.src.W {
			r.paddedLastRow = append(append(r.paddedLastRow[:0], row...), 0)
			row = r.paddedLastRow
		}
		convolveX(r.rows[k], row, r.src.Step, &r.x) // This resizes the source row along x, into the ring.
		r.nextSourceRow = srcY + 1
	}
	convolveY(r.line, r.rows, r.y.of(y)) // This writes the weighted sum of the rows to line.
	return r.line[:4*r.width]
}

// Taps are the weights of one direction: result i is the sum over k < N of W[i*N+k] times source
// First[i]+k. First never descends, First[i]+N is at most the source's size.
type Taps struct {
	N     int       // taps of each result; one that needs fewer has zero weights
	First []int32   // the first source pixel of each result
	W     []int32   // the weights, in units of 1/WeightOne
	exact []float64 // weights of one result before they are rounded
	// interleaved is W in the layout of the vector code, built on first use: by groups of 4 results, then by tap, result and channel.
	interleaved []int32
}

// of returns the N weights of result i.
func (t *Taps) of(i int) []int32 { return t.W[i*t.N:][:t.N] }

// allocate makes room for the results [lo, hi), given the source pixels of each. Result lo gets the index 0.
func (t *Taps) allocate(lo, hi int, sources func(i int) (from, to int)) {
	t.N = 1
	for i := lo; i < hi; i++ {
		from, to := sources(i)
		t.N = max(t.N, to-from)
	}
	t.First = Grow(t.First, hi-lo)
	t.W = Grow(t.W, (hi-lo)*t.N)
	t.exact = Grow(t.exact, t.N)
	t.interleaved = t.interleaved[:0]
}

// Set computes the weights of the results [lo, hi) for resizing from size to full pixels. Every product is rounded separately
// (the conversions forbid fused multiply-add), so the weights are the same on all machines. f is nil for the default
// filter. Any other is computed as Pillow does it.
func (t *Taps) Set(f *filter, size, full, lo, hi int) {
	if f != nil {
		t.setPillow(f, size, full, lo, hi)
		return
	}
	scale := float64(size) / float64(max(full, 1))
	support := max(scale, 1) // the half width of the bilinear filter, a tent, in source pixels
	t.allocate(lo, hi, func(i int) (from, to int) { return reach(size, i, scale, support) })
	for i := range t.First {
		centre := float64((float64(lo+i) + 0.5) * scale)
		from, to := reach(size, lo+i, scale, support)
		from = min(from, size-t.N) // all N taps must lie within the source
		t.First[i] = int32(from)
		t.weigh(t.of(i), from, to, centre, 1/support)
	}
}

// reach returns the source pixels [from, to) under the filter of result i, at least one. The source has size pixels. scale is
// the source pixels for each result, and support is the half width of the filter.
func reach(size, i int, scale, support float64) (from, to int) {
	centre := float64((float64(i) + 0.5) * scale)
	from = min(max(int(centre-support+0.5), 0), size-1)
	to = min(max(int(centre+support+0.5), from+1), size)
	return from, to
}

// weigh writes the weights of source pixels from, from+1, … for a tent at centre; those from `to` on are zero. inverseSupport is the
// inverse of the tent's half width. Sums of weights are rounded rather than the weights, so that they end in exactly 1.
func (t *Taps) weigh(dst []int32, from, to int, centre, inverseSupport float64) {
	sum := 0.0
	exact := t.exact[:len(dst)]
	for k := range exact {
		distance := math.Abs(float64((float64(from+k) - centre + 0.5) * inverseSupport))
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
	partialSum, roundedBefore := 0.0, 0
	for k, e := range exact {
		partialSum += e
		rounded := int(float64(partialSum/sum)*(1<<coarseBits) + 0.5)
		dst[k] = int32(rounded-roundedBefore) << (weightBits - coarseBits)
		roundedBefore = rounded
	}
}

// Grow returns a slice of n elements, s itself where it is large enough. Contents are undefined.
func Grow[T any](s []T, n int) []T {
	if cap(s) < n {
		return make([]T, n)
	}
	return slices.Grow(s[:0], n)[:n]
}
