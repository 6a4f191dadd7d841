package gorgonia

import (
	"math"

	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
)

// positive is max(x, 0) without a branch: signs of activations are random, so a branch would be
// mispredicted half of the time.
func positive(x float32) float32 {
	b := math.Float32bits(x)
	// The shift copies the sign into all bits, so all bits of a negative x are cleared.
	return math.Float32frombits(b &^ uint32(int32(b)>>31))
}

// gate is d where y, the output of a ReLU, is above 0, and 0 elsewhere; without a branch.
func gate(d, y float32) float32 {
	// The bits of y are 0 or a positive integer. Negating and shifting them gives 0 for the first, and all ones for the second.
	mask := uint32(-int32(math.Float32bits(y)) >> 31)
	return math.Float32frombits(math.Float32bits(d) & mask)
}

// relu adds max(x, 0). The backward pass takes the sign from the output.
func (p assembler) relu(name string, x *gg.Node, shape model.Shape) (*gg.Node, error) {
	o := &op{name: name, out: p.batchShape(shape)}
	o.run = func(y []float32, in [][]float32) error {
		spans(p.net.threads, len(y), func(lo, hi int) {
			src := in[0][lo:hi]
			for i, v := range src {
				y[lo+i] = positive(v)
			}
		})
		return nil
	}
	o.diff = func(in gg.Nodes, out, dy *gg.Node) (gg.Nodes, error) { return p.reluBack(name, in[0], out, dy) }
	return p.apply(o, x)
}

// reluBack adds the op that computes the gradient with respect to x: dy where the ReLU's output y is positive, and 0 elsewhere.
func (p assembler) reluBack(name string, x, y, dy *gg.Node) (gg.Nodes, error) {
	return p.back(name, x, func(dx []float32, from [][]float32) {
		spans(p.net.threads, len(dx), func(lo, hi int) {
			dst, y, dy := dx[lo:hi], from[0][lo:hi], from[1][lo:hi]
			for i := range dst {
				dst[i] = gate(dy[i], y[i])
			}
		})
	}, y, dy)
}

// add adds the sum of two branches, followed by a ReLU if asked for: one pass over memory instead of
// two.
func (p assembler) add(name string, a, b *gg.Node, shape model.Shape, relu bool) (*gg.Node, error) {
	o := &op{name: name, out: p.batchShape(shape)}
	o.run = func(y []float32, in [][]float32) error {
		spans(p.net.threads, len(y), func(lo, hi int) {
			dst, a, b := y[lo:hi], in[0][lo:hi], in[1][lo:hi]
			if !relu {
				for i := range dst {
					dst[i] = a[i] + b[i]
				}
				return
			}
			for i := range dst {
				dst[i] = positive(a[i] + b[i])
			}
		})
		return nil
	}
	o.diff = func(_ gg.Nodes, out, dy *gg.Node) (gg.Nodes, error) {
		if !relu {
			return gg.Nodes{dy, dy}, nil
		}
		// The sum before the ReLU has no node, so out stands in for it as well. Both branches get the same gradient.
		d, err := p.reluBack(name, out, out, dy)
		return append(d, d...), err
	}
	return p.apply(o, a, b)
}
