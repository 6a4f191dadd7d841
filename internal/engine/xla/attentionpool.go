package xla

import (
	"math"

	"github.com/metrixml/metrix/model"
)

// attentionPool sees keys and values as [rows][heads][channels of a head][pixels], and the query as [heads][channels].
func (l *lowering) attentionPool(layer *model.AttentionPool, x tensor) (tensor, back) {
	n, area, c := x.dims[0], x.dims[2]*x.dims[3], x.dims[1]/2
	size, scale := c/layer.Heads, 1/math.Sqrt(float64(c/layer.Heads))
	all, one := l.reshape(x, n, 2, layer.Heads, size, area), []int{1, 1, 1, 1, 1}
	take := func(i int) tensor {
		return l.reshape(l.slice(all, []int{0, i, 0, 0, 0}, []int{n, i + 1, layer.Heads, size, area}, one), n, layer.Heads, size, area)
	}
	latent, weight, bias := l.reshape(l.param(layer.Latent), 1, c), l.param(layer.Q), l.param(layer.B)
	query := l.reshape(l.do("add", l.reshape(l.dot("f32", 0, weight, latent, 1, 1), c), bias), layer.Heads, size)
	k, v := take(0), take(1)
	// over multiplies x by a vector for each head, or for each head of each row, and sums over the head's channels.
	over := func(x, by tensor, at ...int) tensor { return l.sum(l.do("multiply", x, l.spread(by, x, at...)), 2) }
	weights := func() tensor { // [rows][heads][pixels]
		s := l.scale(over(k, query, 1, 2), scale)
		e := l.do("exponential", l.do("subtract", s, l.spread(l.largest(s, 2), s, 0, 1)))
		return l.do("divide", e, l.spread(l.sum(e, 2), e, 0, 1))
	}
	y := l.sum(l.do("multiply", v, l.spread(weights(), v, 0, 1, 3)), 3)
	return l.reshape(y, n, c, 1, 1), func(dy tensor) tensor {
		dy = l.reshape(dy, n, layer.Heads, size)
		p := weights()
		dp := over(v, dy, 0, 1, 2)
		ds := l.do("subtract", dp, l.spread(l.sum(l.do("multiply", dp, p), 2), dp, 0, 1))
		ds = l.spread(l.scale(l.do("multiply", p, ds), scale), k, 0, 1, 3)
		dq := l.reshape(l.sum(l.do("multiply", k, ds), 0, 3), 1, c)
		l.gradient(layer.B, dq)
		l.gradient(layer.Q, l.dot("f32", 0, dq, latent, 0, 0))
		l.gradient(layer.Latent, l.dot("f32", 0, dq, weight, 1, 0))
		dk := l.do("multiply", ds, l.spread(query, ds, 1, 2))
		dv := l.do("multiply", l.spread(dy, v, 0, 1, 2), l.spread(p, v, 0, 1, 3))
		return l.reshape(l.join(1, dk, dv), x.dims...)
	}
}
