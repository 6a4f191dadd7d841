package xla

import (
	"math"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// A sequence of tokens is an image of one column, so a token is a pixel: [rows][tokens][1][channels].

// gelu multiplies x by the normal distribution function of x. A layer with a Slope uses a logistic approximation of that function.
func (l *lowering) gelu(layer *model.GELU, x tensor) (tensor, backwardFunc) {
	if layer.Slope != 0 {
		return l.logisticGELU(layer, x)
	}
	cdf := func() tensor { // the cumulative distribution function of the normal distribution
		half := l.constant(x, 0.5)
		return l.do("add", half, l.do("multiply", half, l.do("chlo.erf", l.scale(x, math.Sqrt2/2))))
	}
	return l.do("multiply", x, cdf()), func(dy tensor) tensor {
		density := l.scale(l.do("exponential", l.scale(l.do("multiply", x, x), -0.5)), 1/math.Sqrt(2*math.Pi))
		return l.do("multiply", dy, l.do("add", cdf(), l.do("multiply", x, density)))
	}
}

// layerScale multiplies each channel, which is dimension 3, by a weight of its own (LayerScale).
func (l *lowering) layerScale(layer *model.Scale, x tensor) (tensor, backwardFunc) {
	weight := l.broadcast(l.param(layer.W), x, 3)
	return l.do("multiply", x, weight), func(dy tensor) tensor {
		if l.network.Trains(layer.W) { // otherwise the input is not saved
			l.setGradient(layer.W, l.sum(l.do("multiply", dy, x), 0, 1, 2))
		}
		return l.do("multiply", dy, weight)
	}
}

// tokens puts class token and registers before the patches and adds positions. The sequence of a row is then:
//
//	[0, class)          the class token; class is 1 if there is one, and otherwise 0
//	[class, skip)       the registers
//	[skip, skip+area)   the patches
func (l *lowering) tokens(layer *model.Tokens, x tensor) (tensor, backwardFunc) {
	// x has n rows of area patches with c channels.
	n, area, c, skip := x.dims[0], x.dims[1]*x.dims[2], x.dims[3], layer.Before()
	class := skip - layer.Registers
	// vectors returns a parameter as count tokens, or zeros if the layer lacks it.
	vectors := func(r model.Ref, count int) tensor {
		if r == model.None {
			return l.constant(tensor{dtype: "f32", dims: []int{count, c}}, 0)
		}
		return l.reshape(l.param(r), count, c)
	}
	// table is what is added to every row: the class token with its position, the registers, which have none, and the patches' positions.
	positions := vectors(layer.Position, class+area)
	var added []tensor
	if class > 0 {
		added = append(added, l.do("add", vectors(layer.Class, 1), l.narrow(positions, 0, 0, 1)))
	}
	if layer.Registers > 0 {
		added = append(added, vectors(layer.Register, layer.Registers))
	}
	table := l.concat(0, append(added, l.narrow(positions, 0, class, class+area))...)
	// The patches get skip tokens of zeros in front, which the table then fills.
	y := l.pad(l.reshape(x, n, area, c), l.constant(tensor{dtype: x.dtype}, 0), []int{0, skip, 0}, make([]int, 3), make([]int, 3))
	y = l.do("add", y, l.broadcast(table, y, 1, 2))
	return l.reshape(y, n, skip+area, 1, c), func(dy tensor) tensor {
		dy = l.reshape(dy, y.dims...)
		dTable := l.sum(dy, 0) // All rows share the table.
		if class > 0 {
			l.setGradient(layer.Class, l.narrow(dTable, 0, 0, 1))
		}
		if layer.Registers > 0 {
			l.setGradient(layer.Register, l.narrow(dTable, 0, class, skip))
		}
		if layer.Position != model.None {
			dPositions := l.narrow(dTable, 0, skip, skip+area)
			if class > 0 {
				dPositions = l.concat(0, l.narrow(dTable, 0, 0, 1), dPositions)
			}
			l.setGradient(layer.Position, dPositions)
		}
		return l.reshape(l.narrow(dy, 1, skip, skip+area), x.dims...)
	}
}

// poolTokens gives the class token, the mean of the patches, or both, in that order along the channels.
func (l *lowering) poolTokens(layer *model.PoolTokens, x tensor) (tensor, backwardFunc) {
	n, count, c := x.dims[0], x.dims[1]*x.dims[2], x.dims[3]
	flat := l.reshape(x, n, count, c)
	patches := engine.Part{Lo: layer.Skip, Hi: count}
	var parts []tensor
	if layer.Class {
		parts = append(parts, l.reshape(l.narrow(flat, 1, 0, 1), n, c))
	}
	if layer.Mean {
		parts = append(parts, l.scale(l.sum(l.narrow(flat, 1, patches.Lo, patches.Hi), 1), 1/float64(patches.Len())))
	}
	y := l.concat(1, parts...)
	return l.reshape(y, n, 1, 1, y.dims[1]), func(dy tensor) tensor {
		dy = l.reshape(dy, y.dims...)
		dx := l.constant(flat, 0)
		// addGradient adds the gradient of one pooled part, which begins at the channel from, to the gradients of the tokens p.
		// Each of these gets an equal share, and the other tokens are padded with zeros.
		addGradient := func(from int, p engine.Part) {
			d := l.broadcast(l.scale(l.narrow(dy, 1, from, from+c), 1/float64(p.Len())), tensor{dims: []int{n, p.Len(), c}}, 0, 2)
			dx = l.do("add", dx, l.pad(d, l.constant(tensor{dtype: d.dtype}, 0), []int{0, p.Lo, 0}, []int{0, count - p.Hi, 0}, make([]int, 3)))
		}
		if layer.Class {
			addGradient(0, engine.Part{Hi: 1})
		}
		if layer.Mean {
			addGradient(y.dims[1]-c, patches) // The mean is in the last c channels.
		}
		return l.reshape(dx, x.dims...)
	}
}

// padVector puts zeros around the channels.
func (l *lowering) padVector(layer *model.Pad, x tensor) (tensor, backwardFunc) {
	y := l.pad(x, l.constant(tensor{dtype: x.dtype}, 0), []int{0, 0, 0, layer.Before}, []int{0, 0, 0, layer.After}, make([]int, 4))
	return y, func(dy tensor) tensor { return l.narrow(dy, 3, layer.Before, layer.Before+x.dims[3]) }
}
