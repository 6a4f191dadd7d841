package gorgonia

import (
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
)

// depthwise adds to the graph a convolution of each channel by itself, with stride 1 and padding that keeps the size. x has p.n rows
// of the shape in. A tap is one position of the kernel, and the weights are [channels][taps].
func (p assembler) depthwise(l *model.Depthwise, x *gg.Node, in model.Shape) (*gg.Node, error) {
	w := window{in: in, out: in, kernel: l.Kernel, stride: 1, pad: l.Kernel / 2}
	area, taps := in.H*in.W, l.Kernel*l.Kernel
	// lines calls do for each run of n pixels that a kernel tap connects. from is the run's offset in the input, and to in the output.
	lines := func(tap int, do func(from, to, n int)) {
		ky, kx := tap/l.Kernel, tap%l.Kernel
		// The tap falls into the input, and not into the padding, for the output pixels [y0, y1) x [x0, x1).
		y0, y1 := w.insideRange(ky, in.H, in.H)
		x0, x1 := w.insideRange(kx, in.W, in.W)
		for y := y0; y < y1 && x0 < x1; y++ {
			inY, inX := y+ky-w.pad, x0+kx-w.pad
			do(inY*in.W+inX, y*in.W+x0, x1-x0)
		}
	}
	// convolve convolves each channel. Its transpose gives the gradient with respect to the input.
	convolve := func(dst, src, weight []float32, transposed bool) {
		clear(dst)
		parallel.For(p.net.threads, p.n*in.C, func(_, plane int) { // A plane is one channel of one row.
			dst, src := dst[plane*area:][:area], src[plane*area:][:area]
			channel := plane % in.C
			for tap, factor := range weight[channel*taps:][:taps] {
				lines(tap, func(from, to, n int) {
					if transposed {
						from, to = to, from
					}
					line := src[from:][:n]
					for j := range line {
						dst[to+j] += factor * line[j]
					}
				})
			}
		})
	}
	return p.weighted(weighted{
		name: l.Name, w: l.W, b: l.B, out: in,
		forward: func(y, x, weight []float32) { convolve(y, x, weight, false) },
		// The gradient of a tap is the sum, over all rows, of the inputs that it reads times the gradients of the outputs that it feeds.
		weightGrad: func(dw, x, dy []float32) {
			parallel.For(p.net.threads, in.C, func(_, c int) {
				for tap := range taps {
					var sum float64
					for i := range p.n {
						at := (i*in.C + c) * area
						lines(tap, func(from, to, n int) { sum += dotSums(x[at+from:][:n], dy[at+to:][:n]).dot })
					}
					dw[c*taps+tap] += float32(sum)
				}
			})
		},
		inputGrad: func(dx, weight, dy []float32) { convolve(dx, dy, weight, true) },
	}, x)
}
