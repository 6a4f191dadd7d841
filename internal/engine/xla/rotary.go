package xla

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/metrixml/metrix/model"
)

// logisticGELU is x / (1 + exp(-Slope x - Cube x^3)).
func (l *lowering) logisticGELU(layer *model.GELU, x tensor) (tensor, backwardFunc) {
	square := func() tensor { return l.do("multiply", x, x) }
	cdf := func() tensor {
		line := l.do("add", l.constant(x, layer.Slope), l.scale(square(), layer.Cube))
		return l.do("logistic", l.do("multiply", x, line))
	}
	return l.do("multiply", x, cdf()), func(dy tensor) tensor {
		f := cdf()
		slope := l.do("add", l.constant(x, layer.Slope), l.scale(square(), 3*layer.Cube))
		slope = l.do("multiply", l.do("multiply", f, l.do("subtract", l.constant(f, 1), f)), slope)
		return l.do("multiply", dy, l.do("add", f, l.do("multiply", x, slope)))
	}
}

// rotary sees queries and keys as [rows][tokens][heads of both][halves][points]. It rotates each point by an angle that follows from its
// patch's position, and leaves the values as they are. The backward pass rotates the other way.
func (l *lowering) rotary(layer *model.Rotary, x tensor) (tensor, backwardFunc) {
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
			rows[t] = "[" + commaSeparated(values, func(v float64) string { return fmt.Sprintf("%.9e", v) }) + "]"
		}
		return l.literal(tensor{dtype: "f32", dims: []int{area, size / 2}}, "["+strings.Join(rows, ", ")+"]")
	}
	rotate := func(x tensor, direction float64) tensor {
		flat := l.reshape(x, n, area, 3*layer.Heads, 2, size/2)
		queriesAndKeys := l.narrow(flat, 2, 0, 2*layer.Heads)
		a, b := l.narrow(queriesAndKeys, 3, 0, 1), l.narrow(queriesAndKeys, 3, 1, 2)
		cosine, sine := l.broadcast(table(math.Cos, 1), a, 1, 4), l.broadcast(table(func(v float64) float64 { return direction * math.Sin(v) }, 0), a, 1, 4)
		first := l.do("subtract", l.do("multiply", a, cosine), l.do("multiply", b, sine))
		second := l.do("add", l.do("multiply", a, sine), l.do("multiply", b, cosine))
		return l.reshape(l.concat(2, l.concat(3, first, second), l.narrow(flat, 2, 2*layer.Heads, 3*layer.Heads)), x.dims...)
	}
	return rotate(x, 1), func(dy tensor) tensor { return rotate(dy, -1) }
}
