package xla

import (
	"math"
	"strconv"

	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/model"
)

// attention sees queries, keys and values as [rows][heads][tokens][channels of a head]. The softmax is in single
// precision; its result is saved for the backward pass in the precision of the activations.
func (l *lowering) attention(layer *model.Attention, x tensor) (tensor, back) {
	n, count, size := x.dims[0], x.dims[1]*x.dims[2], x.dims[3]/3/layer.Heads
	if l.fused && x.kind == "bf16" && gpumemory.CanFuseHeads(size) {
		return l.fusedAttention(layer, x)
	}
	// Tokens are padded with zeros to a multiple of gpumemory.TokenMultiple, for the tensor cores. Padded keys get the score -Inf.
	padding, none := -count&(gpumemory.TokenMultiple-1), make([]int, 4)
	split := func(v tensor) tensor {
		v = l.transpose(l.reshape(v, n, count, layer.Heads, size), 0, 2, 1, 3)
		return l.pad(v, l.number(tensor{kind: v.kind}, 0), none, []int{0, 0, padding, 0}, none)
	}
	merge := func(v tensor) tensor {
		return l.reshape(l.transpose(l.leading(count, v, 2), 0, 2, 1, 3), n, x.dims[1], x.dims[2], layer.Heads*size)
	}
	take := func(i int) tensor { return split(l.narrow(x, 3, i*layer.Heads*size, (i+1)*layer.Heads*size)) }
	q, k, v, scale := take(0), take(1), take(2), 1/math.Sqrt(float64(size))
	s := l.scale(l.dot("f32", 2, q, k, 3, 3), scale) // [rows][heads][queries][keys]
	if padding > 0 {
		key := l.numbering(s, 3)
		s = l.do("select", l.compare("LT", key, l.fill(key, strconv.Itoa(count))), s, l.lowest(s))
	}
	e := l.do("exponential", l.do("subtract", s, l.spread(l.largest(s, 3), s, 0, 1, 2)))
	p := l.as(x.kind, l.do("divide", e, l.spread(l.sum(e, 3), e, 0, 1, 2)))
	return merge(l.dot(x.kind, 2, p, v, 3, 2)), func(dy tensor) tensor {
		dy = split(dy)
		dp, wide := l.as("f32", l.dot(x.kind, 2, dy, v, 3, 3)), l.as("f32", p)
		ds := l.do("subtract", dp, l.spread(l.sum(l.do("multiply", dp, wide), 3), dp, 0, 1, 2))
		ds = l.as(x.kind, l.scale(l.do("multiply", wide, ds), scale))
		dq, dk, dv := l.dot(x.kind, 2, ds, k, 3, 2), l.dot(x.kind, 2, ds, q, 2, 2), l.dot(x.kind, 2, p, dy, 2, 2)
		return l.join(3, merge(dq), merge(dk), merge(dv))
	}
}
