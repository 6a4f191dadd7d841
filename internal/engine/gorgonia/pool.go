package gorgonia

import (
	"math"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
)

// This file has the poolings with a maximum, and the L2 normalisation. Each method of assembler adds a layer to the graph, with the
// input x, whose p.n rows have the shape in. p.unary makes the layer from two kernels. forward(y, x) writes the output y.
// backward(dx, x, dy) overwrites dx with the gradient of the input, and may read what forward has left in captured variables.
// dx is never nil here: a layer without parameters is frozen if its input is, and its backward kernel is then skipped.

// maxPool adds a max pooling. The position of each maximum is kept for the backward pass.
func (p assembler) maxPool(l *model.MaxPool, x *gg.Node, in model.Shape) (*gg.Node, error) {
	return p.maxOfWindows(l.Name, window{in: in, out: l.Output(in), kernel: l.Kernel, stride: l.Stride, pad: l.Pad}, x)
}

// maxOfWindows adds a layer that takes the maximum of each window. The part of a window that lies outside the input is ignored.
func (p assembler) maxOfWindows(name string, w window, x *gg.Node) (*gg.Node, error) {
	inArea, outArea := w.in.H*w.in.W, w.area()
	planes := p.n * w.in.C
	argmax := make([]int32, planes*outArea) // for each output, the index of its maximum within the input plane
	forward := func(y, x []float32) {
		parallel.For(p.net.threads, planes, func(_, i int) {
			w.maxPlane(y[i*outArea:(i+1)*outArea], argmax[i*outArea:(i+1)*outArea], x[i*inArea:(i+1)*inArea])
		})
	}
	backward := func(dx, _, dy []float32) {
		parallel.For(p.net.threads, planes, func(_, i int) {
			dPlane := dx[i*inArea : (i+1)*inArea]
			clear(dPlane)
			for j, from := range argmax[i*outArea : (i+1)*outArea] {
				dPlane[from] += dy[i*outArea+j]
			}
		})
	}
	return p.unary(name, x, w.out, forward, backward)
}

// maxPlane pools one channel of one image from x into y. It notes the index in x of each maximum in argmax. Of equal values,
// the first wins.
func (w window) maxPlane(y []float32, argmax []int32, x []float32) {
	// The window of the output (oy, ox) is the rows [y0, y1) and the columns [x0, x1) of the input.
	for oy := range w.out.H {
		y0, y1 := max(0, oy*w.stride-w.pad), min(w.in.H, oy*w.stride-w.pad+w.kernel)
		for ox := range w.out.W {
			x0, x1 := max(0, ox*w.stride-w.pad), min(w.in.W, ox*w.stride-w.pad+w.kernel)
			maxAt := y0*w.in.W + x0
			for iy := y0; iy < y1; iy++ {
				for j := iy*w.in.W + x0; j < iy*w.in.W+x1; j++ {
					maxAt = indexOfLarger(x, maxAt, j)
				}
			}
			y[oy*w.out.W+ox], argmax[oy*w.out.W+ox] = x[maxAt], int32(maxAt)
		}
	}
}

// indexOfLarger returns j if x[j] > x[i], otherwise i. It selects an integer because the compiler does that
// without a branch, which would be mispredicted half of the time.
func indexOfLarger(x []float32, i, j int) int {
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
	unit := make([]float32, p.n*size) // a copy of y, which the backward kernel is not given
	inverseLength := make([]float64, p.n)
	forward := func(y, x []float32) {
		for i := range p.n {
			var sum float64
			for _, v := range x[i*size : (i+1)*size] {
				sum += float64(v) * float64(v)
			}
			length := math.Sqrt(sum)
			inverseLength[i] = 1 / length
			// A row that is too short to have a direction is divided by L2Eps instead, and gets no gradient.
			if length < model.L2Eps {
				inverseLength[i] = 0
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
			y, dyRow := unit[i*size:(i+1)*size], dy[i*size:(i+1)*size]
			var dot float64
			for j, v := range dyRow {
				dot += float64(v) * float64(y[j])
			}
			for j, v := range dyRow {
				dx[i*size+j] = float32((float64(v) - float64(y[j])*dot) * inverseLength[i])
			}
		}
	}
	return p.unary(name, x, in, forward, backward)
}
