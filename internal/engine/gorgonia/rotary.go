package gorgonia

import (
	"math"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
)

// rotary adds a rotary position embedding: it rotates queries and keys by the positions of their patches. The backward pass
// applies the inverse rotation.
func (p assembler) rotary(l *model.Rotary, x *gg.Node, in model.Shape) (*gg.Node, error) {
	area, size := in.H*in.W, in.C/3/l.Heads
	angles := l.Angles(area, size)
	// rotate rotates forwards if direction is 1, and backwards if it is -1. In each head, the channels k and k + size/2 are a point in the
	// plane. The values, and the l.Skip tokens before the patches, stay as they are.
	rotate := func(dst, src []float32, direction float64) {
		copy(dst, src)
		parallel.For(p.net.threads, p.n*2*l.Heads, func(_, i int) {
			// A row begins with the heads of its queries and of its keys. head is the offset of one of them.
			row, index := i/(2*l.Heads), i%(2*l.Heads)
			head := (row*in.C + index*size) * area
			for t, ofToken := range angles {
				for k, angle := range ofToken {
					sin, cos := math.Sincos(direction * angle)
					a := head + k*area + l.Skip + t
					b := a + size/2*area
					u, v := float64(src[a]), float64(src[b])
					dst[a], dst[b] = float32(cos*u-sin*v), float32(sin*u+cos*v)
				}
			}
		})
	}
	return p.unary(l.Name, x, in, func(y, x []float32) { rotate(y, x, 1) }, func(dx, _, dy []float32) { rotate(dx, dy, -1) })
}
