package gorgonia

import (
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
	"gonum.org/v1/gonum/blas"
	gg "gorgonia.org/gorgonia"
)

// weighted holds the kernels of a layer that multiplies by a weight, and may add a bias to each channel.
type weighted struct {
	name       string
	w, b       model.Ref
	out        model.Shape
	forward    func(y, x, weight []float32)
	weightGrad func(dw, x, dy []float32) // adds to dw
	inputGrad  func(dx, weight, dy []float32)
}

// weighted adds the layer l to the graph.
func (p assembler) weighted(l weighted, x *gg.Node) (*gg.Node, error) {
	weight := p.net.param(l.w)
	return p.unary(l.name, x, l.out, func(y, x []float32) {
		l.forward(y, x, weight)
		if l.b != model.None {
			addChannels(p.net.threads, y, p.net.param(l.b), l.out.H*l.out.W)
		}
	}, func(dx, x, dy []float32) {
		p.addGradient(l.w, func(dw []float32) { l.weightGrad(dw, x, dy) })
		p.addBiasGradient(l.b, l.out, dy)
		if dx != nil {
			l.inputGrad(dx, weight, dy)
		}
	}, l.w, l.b)
}

// linear adds y = x weight^T + bias over flattened rows: one matrix product for all rows.
func (p assembler) linear(l *model.Linear, x *gg.Node, in model.Shape) (*gg.Node, error) {
	product := p.net.blas.Sgemm
	return p.weighted(weighted{
		name: l.Name, w: l.W, b: l.B, out: l.Output(in),
		forward: func(y, x, weight []float32) {
			product(blas.NoTrans, blas.Trans, p.n, l.Out, l.In, 1, x, l.In, weight, l.In, 0, y, l.Out)
		},
		weightGrad: func(dw, x, dy []float32) {
			product(blas.Trans, blas.NoTrans, l.Out, l.In, p.n, 1, dy, l.Out, x, l.In, 1, dw, l.In)
		},
		inputGrad: func(dx, weight, dy []float32) {
			product(blas.NoTrans, blas.NoTrans, p.n, l.In, l.Out, 1, dy, l.Out, weight, l.In, 0, dx, l.In)
		},
	}, x)
}

// conv adds a convolution. Each image is one matrix product of the weight, Out x depth, with the image's columns (im2col), depth x area.
// depth is the number of input values under one output position. A pointwise convolution (1 x 1, without stride or padding) takes the
// image itself as its columns. Images are spread over the threads.
func (p assembler) conv(l *model.Conv, x *gg.Node, in model.Shape) (*gg.Node, error) {
	w := window{in: in, out: l.Output(in), kernel: l.Kernel, stride: l.Stride, pad: l.Pad}
	sizeX, sizeY, product := w.in.Size(), w.out.Size(), p.net.blas.Sgemm
	columns := func(worker int, x []float32) []float32 {
		if w.pointwise() {
			return x
		}
		cols := p.net.scratch(worker, w.depth()*w.area())
		w.columns(cols, x)
		return cols
	}
	return p.weighted(weighted{
		name: l.Name, w: l.W, b: l.B, out: w.out,
		forward: func(y, x, weight []float32) {
			parallel.For(p.net.threads, p.n, func(worker, i int) {
				product(blas.NoTrans, blas.NoTrans, w.out.C, w.area(), w.depth(),
					1, weight, w.depth(), columns(worker, x[i*sizeX:][:sizeX]), w.area(), 0, y[i*sizeY:][:sizeY], w.area())
			})
		},
		weightGrad: func(dw, x, dy []float32) { // the sum over images of dy cols^T
			p.sumImages(dw, w.area(), func(worker, i int, beta float32, dw []float32) {
				product(blas.NoTrans, blas.Trans, w.out.C, w.depth(), w.area(),
					1, dy[i*sizeY:][:sizeY], w.area(), columns(worker, x[i*sizeX:][:sizeX]), w.area(), beta, dw, w.depth())
			})
		},
		inputGrad: func(dx, weight, dy []float32) { // weight^T dy, folded back from columns to images (col2im)
			parallel.For(p.net.threads, p.n, func(worker, i int) {
				image := dx[i*sizeX:][:sizeX]
				cols := image
				if !w.pointwise() {
					cols = p.net.scratch(worker, w.depth()*w.area())
				}
				product(blas.Trans, blas.NoTrans, w.depth(), w.area(), w.out.C,
					1, weight, w.depth(), dy[i*sizeY:][:sizeY], w.area(), 0, cols, w.area())
				if !w.pointwise() {
					w.image(image, cols)
				}
			})
		},
	}, x)
}

// sumImages adds a sum over the images of the call to dst, with the same bits for any number of
// threads: images are cut into groups that depend on the call's size alone, each group is summed in
// order into a buffer of its own, and the buffers are added in order. A group has several images if they are
// small, because adding the buffers would otherwise cost as much as the products. add must compute
// dst = term(i) + beta dst.
func (p assembler) sumImages(dst []float32, area int, add func(worker, i int, beta float32, dst []float32)) {
	// A group has about minPixels pixels or more, but there are two groups if the rows allow it. The buffers of all groups together
	// have at most maxFloats values, unless a single buffer is larger.
	const maxGroups, maxFloats, minPixels = 8, 1 << 24, 64
	groups := min(p.n, maxGroups, max(2, p.n*area/minPixels))
	groups = max(1, min(groups, maxFloats/len(dst)))
	part := p.net.arena.get(groups * len(dst))
	defer p.net.arena.put(part)
	parallel.For(p.net.threads, groups, func(worker, g int) {
		sum := part[g*len(dst) : (g+1)*len(dst)]
		beta := float32(0)
		for i := g * p.n / groups; i < (g+1)*p.n/groups; i++ {
			add(worker, i, beta, sum)
			beta = 1
		}
	})
	spans(p.net.threads, len(dst), func(lo, hi int) {
		for g := range groups {
			addTo(dst[lo:hi], part[g*len(dst)+lo:g*len(dst)+hi])
		}
	})
}

// addBiasGradient adds the sum of dy over rows and pixels to the gradient of a per-channel bias.
func (p assembler) addBiasGradient(ref model.Ref, shape model.Shape, dy []float32) {
	area := shape.H * shape.W
	p.addGradient(ref, func(dst []float32) {
		parallel.For(p.net.threads, shape.C, func(_, c int) {
			var sum float64
			for i := range p.n {
				for _, v := range dy[(i*shape.C+c)*area:][:area] {
					sum += float64(v)
				}
			}
			dst[c] += float32(sum)
		})
	})
}

// addChannels adds one value per channel to the pixels of every row.
func addChannels(threads int, y, bias []float32, area int) {
	parallel.For(threads, len(y)/(len(bias)*area), func(_, i int) {
		for c, b := range bias {
			plane := y[(i*len(bias)+c)*area:][:area]
			for j := range plane {
				plane[j] += b
			}
		}
	})
}

// addTo adds src to dst.
func addTo(dst, src []float32) {
	dst = dst[:len(src)]
	for i, v := range src {
		dst[i] += v
	}
}
