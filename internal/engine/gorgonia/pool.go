package gorgonia

import (
	"math"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
)

// maxPool adds a max pooling. The position of each maximum is kept for the backward pass.
func (p assembler) maxPool(l *model.MaxPool, x *gg.Node, in model.Shape) (*gg.Node, error) {
	return p.maxOfWindows(l.Name, window{in: in, out: l.Output(in), kernel: l.Kernel, stride: l.Stride, pad: l.Pad}, x)
}

// maxOfWindows adds the maximum of each window, as far as that lies in the input.
func (p assembler) maxOfWindows(name string, w window, x *gg.Node) (*gg.Node, error) {
	planeX, planeY := w.in.H*w.in.W, w.area()
	planes := p.n * w.in.C
	argmax := make([]int32, planes*planeY)
	forward := func(y, x []float32) {
		parallel.For(p.net.threads, planes, func(_, i int) {
			w.maxPlane(y[i*planeY:(i+1)*planeY], argmax[i*planeY:(i+1)*planeY], x[i*planeX:(i+1)*planeX])
		})
	}
	backward := func(dx, _, dy []float32) {
		parallel.For(p.net.threads, planes, func(_, i int) {
			d := dx[i*planeX : (i+1)*planeX]
			clear(d)
			for j, from := range argmax[i*planeY : (i+1)*planeY] {
				d[from] += dy[i*planeY+j]
			}
		})
	}
	return p.unary(name, x, w.out, forward, backward)
}

// maxPlane pools one channel of one image and notes where each maximum was.
func (w window) maxPlane(y []float32, argmax []int32, x []float32) {
	for oy := range w.out.H {
		y0, y1 := max(0, oy*w.stride-w.pad), min(w.in.H, oy*w.stride-w.pad+w.kernel)
		for ox := range w.out.W {
			x0, x1 := max(0, ox*w.stride-w.pad), min(w.in.W, ox*w.stride-w.pad+w.kernel)
			from := y0*w.in.W + x0
			for iy := y0; iy < y1; iy++ {
				for j := iy*w.in.W + x0; j < iy*w.in.W+x1; j++ {
					from = larger(x, from, j)
				}
			}
			y[oy*w.out.W+ox], argmax[oy*w.out.W+ox] = x[from], int32(from)
		}
	}
}

// larger returns j if x[j] > x[i], otherwise i. It selects an integer because the compiler does that
// without a branch, which would be mispredicted half of the time.
func larger(x []float32, i, j int) int {
	if x[j] > x[i] {
		i = j
	}
	return i
}

// avgMaxPool adds the sum of global average and global maximum pooling.
func (p assembler) avgMaxPool(name string, x *gg.Node, in model.Shape) (*gg.Node, error) {
	area, planes := in.H*in.W, p.n*in.C
	argmax := make([]int32, planes)
	forward := func(y, x []float32) {
		parallel.For(p.net.threads, planes, func(_, i int) {
			plane := x[i*area : (i+1)*area]
			best, from := plane[0], 0
			var sum float64
			for j, v := range plane {
				sum += float64(v)
				if v > best {
					best, from = v, j
				}
			}
			y[i], argmax[i] = float32(sum/float64(area))+best, int32(from)
		})
	}
	backward := func(dx, _, dy []float32) {
		parallel.For(p.net.threads, planes, func(_, i int) {
			plane := dx[i*area : (i+1)*area]
			mean := dy[i] / float32(area)
			for j := range plane {
				plane[j] = mean
			}
			plane[argmax[i]] += dy[i]
		})
	}
	return p.unary(name, x, model.Shape{C: in.C, H: 1, W: 1}, forward, backward)
}

// l2Norm adds the division of rows by their length. With y = x/|x|, dx = (dy - y (y.dy)) / |x|.
func (p assembler) l2Norm(name string, x *gg.Node, in model.Shape) (*gg.Node, error) {
	size := in.Size()
	unit := make([]float32, p.n*size)
	inverse := make([]float64, p.n)
	forward := func(y, x []float32) {
		for i := range p.n {
			var sum float64
			for _, v := range x[i*size : (i+1)*size] {
				sum += float64(v) * float64(v)
			}
			length := math.Sqrt(sum)
			inverse[i] = 1 / length
			// A row that is too short to have a direction is divided by L2Eps instead, and gets no gradient.
			if length < model.L2Eps {
				inverse[i] = 0
				length = model.L2Eps
			}
			for j, v := range x[i*size : (i+1)*size] {
				y[i*size+j] = float32(float64(v) / length)
			}
		}
		copy(unit, y)
	}
	backward := func(dx, _, dy []float32) {
		for i := range p.n {
			y, d := unit[i*size:(i+1)*size], dy[i*size:(i+1)*size]
			var dot float64
			for j, v := range d {
				dot += float64(v) * float64(y[j])
			}
			for j, v := range d {
				dx[i*size+j] = float32((float64(v) - float64(y[j])*dot) * inverse[i])
			}
		}
	}
	return p.unary(name, x, in, forward, backward)
}
