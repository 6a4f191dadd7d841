package xla

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/metrixml/metrix/model"
)

// logisticGELU is x / (1 + exp(-Slope x - Cube x^3)).
func (l *lowering) logisticGELU(layer *model.GELU, x tensor) (tensor, back) {
	square := func() tensor { return l.do("multiply", x, x) }
	below := func() tensor {
		line := l.do("add", l.number(x, layer.Slope), l.scale(square(), layer.Cube))
		return l.do("logistic", l.do("multiply", x, line))
	}
	return l.do("multiply", x, below()), func(dy tensor) tensor {
		f := below()
		slope := l.do("add", l.number(x, layer.Slope), l.scale(square(), 3*layer.Cube))
		slope = l.do("multiply", l.do("multiply", f, l.do("subtract", l.number(f, 1), f)), slope)
		return l.do("multiply", dy, l.do("add", f, l.do("multiply", x, slope)))
	}
}

// rotary sees queries and keys as [rows][tokens][heads of both][halves][points]. It rotates each point by an angle that follows from its
// patch's position, and leaves the values as they are. The backward pass rotates the other way.
func (l *lowering) rotary(layer *model.Rotary, x tensor) (tensor, back) {
	n, area, size := x.dims[0], x.dims[1]*x.dims[2], x.dims[3]/3/layer.Heads
	angles := layer.Angles(area, size)
	// table returns a constant of [tokens][points] with f of the angles. The tokens before the patches get the value before.
	table := func(f func(float64) float64, before float64) tensor {
		rows := make([]string, area)
		for t := range rows {
			values := slices.Repeat([]float64{before}, size/2)
			for k := 0; t >= layer.Skip && k < len(values); k++ {
				values[k] = f(angles[t-layer.Skip][k])
			}
			rows[t] = "[" + list(values, func(v float64) string { return fmt.Sprintf("%.9e", v) }) + "]"
		}
		return l.fill(tensor{kind: "f32", dims: []int{area, size / 2}}, "["+strings.Join(rows, ", ")+"]")
	}
	turn := func(x tensor, way float64) tensor {
		flat := l.reshape(x, n, area, 3*layer.Heads, 2, size/2)
		turned := l.narrow(flat, 2, 0, 2*layer.Heads)
		a, b := l.narrow(turned, 3, 0, 1), l.narrow(turned, 3, 1, 2)
		cosine, sine := l.spread(table(math.Cos, 1), a, 1, 4), l.spread(table(func(v float64) float64 { return way * math.Sin(v) }, 0), a, 1, 4)
		first := l.do("subtract", l.do("multiply", a, cosine), l.do("multiply", b, sine))
		second := l.do("add", l.do("multiply", a, sine), l.do("multiply", b, cosine))
		return l.reshape(l.join(2, l.join(3, first, second), l.narrow(flat, 2, 2*layer.Heads, 3*layer.Heads)), x.dims...)
	}
	return turn(x, 1), func(dy tensor) tensor { return turn(dy, -1) }
}
