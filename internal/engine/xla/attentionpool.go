package xla

import (
	"math"

	"github.com/metrixml/metrix/model"
)

// attentionPool pools the pixels by attention with one learned query, which is a linear function of a latent vector. x is channels-first,
// with the keys before the values. These become [rows][heads][channels of a head][pixels], and the query is [heads][channels of a head].
func (l *lowering) attentionPool(layer *model.AttentionPool, x tensor) (tensor, backwardFunc) {
	n, area, c := x.dims[0], x.dims[2]*x.dims[3], x.dims[1]/2
	headSize, scale := c/layer.Heads, 1/math.Sqrt(float64(c/layer.Heads))
	keysAndValues, strides := l.reshape(x, n, 2, layer.Heads, headSize, area), []int{1, 1, 1, 1, 1}
	half := func(i int) tensor {
		return l.reshape(l.slice(keysAndValues, []int{0, i, 0, 0, 0}, []int{n, i + 1, layer.Heads, headSize, area}, strides), n, layer.Heads, headSize, area)
	}
	latent, weight, bias := l.reshape(l.param(layer.Latent), 1, c), l.param(layer.Q), l.param(layer.B)
	query := l.reshape(l.do("add", l.reshape(l.dot("f32", 0, weight, latent, 1, 1), c), bias), layer.Heads, headSize)
	k, v := half(0), half(1)
	// dotChannels multiplies x by a vector for each head, or for each head of each row, and sums over the head's channels.
	dotChannels := func(x, by tensor, at ...int) tensor { return l.sum(l.do("multiply", x, l.broadcast(by, x, at...)), 2) }
	softmax := func() tensor { // [rows][heads][pixels]
		s := l.scale(dotChannels(k, query, 1, 2), scale)
		e := l.do("exponential", l.do("subtract", s, l.broadcast(l.reduceMax(s, 2), s, 0, 1)))
		return l.do("divide", e, l.broadcast(l.sum(e, 2), e, 0, 1))
	}
	y := l.sum(l.do("multiply", v, l.broadcast(softmax(), v, 0, 1, 3)), 3)
	return l.reshape(y, n, c, 1, 1), func(dy tensor) tensor {
		dy = l.reshape(dy, n, layer.Heads, headSize)
		p := softmax() // computed again, and not saved
		dp := dotChannels(v, dy, 0, 1, 2)
		ds := l.do("subtract", dp, l.broadcast(l.sum(l.do("multiply", dp, p), 2), dp, 0, 1))
		ds = l.broadcast(l.scale(l.do("multiply", p, ds), scale), k, 0, 1, 3)
		dq := l.reshape(l.sum(l.do("multiply", k, ds), 0, 3), 1, c)
		l.setGradient(layer.B, dq)
		l.setGradient(layer.Q, l.dot("f32", 0, dq, latent, 0, 0))
		l.setGradient(layer.Latent, l.dot("f32", 0, dq, weight, 1, 0))
		dk := l.do("multiply", ds, l.broadcast(query, ds, 1, 2))
		dv := l.do("multiply", l.broadcast(dy, v, 0, 1, 2), l.broadcast(p, v, 0, 1, 3))
		return l.reshape(l.concat(1, dk, dv), x.dims...)
	}
}
