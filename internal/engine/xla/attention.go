package xla

import (
	"math"
	"strconv"

	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/model"
)

// attention writes multi-head self-attention. The channels of x are the queries, the keys and the values, one after the other. The softmax
// is in single precision, and its result is saved for the backward pass in the precision of the activations.
//
// x is [rows][height][width][3 * channels], and each position is a token. The output is [rows][height][width][channels].
func (l *lowering) attention(layer *model.Attention, x tensor) (tensor, backwardFunc) {
	rows, tokens, headSize := x.dims[0], x.dims[1]*x.dims[2], x.dims[3]/3/layer.Heads
	if l.usesFusedAttention && x.dtype == "bf16" && gpumemory.CanFuseHeads(headSize) {
		return l.fusedAttention(layer, x)
	}
	channels := layer.Heads * headSize
	// Tokens are padded with zeros to a multiple of gpumemory.TokenMultiple, for the tensor cores. That is a power of two, so the mask
	// gives the distance to its next multiple.
	padding := -tokens & (gpumemory.TokenMultiple - 1)
	// splitHeads turns a channels-last value into [rows][heads][padded tokens][headSize], and mergeHeads turns it back.
	splitHeads := func(v tensor) tensor {
		v = l.transpose(l.reshape(v, rows, tokens, layer.Heads, headSize), 0, 2, 1, 3)
		none := make([]int, 4)
		afterTokens := []int{0, 0, padding, 0}
		return l.pad(v, l.constant(tensor{dtype: v.dtype}, 0), none, afterTokens, none)
	}
	mergeHeads := func(v tensor) tensor {
		return l.reshape(l.transpose(l.leading(tokens, v, 2), 0, 2, 1, 3), rows, x.dims[1], x.dims[2], channels)
	}
	q := splitHeads(l.narrow(x, 3, 0, channels))
	k := splitHeads(l.narrow(x, 3, channels, 2*channels))
	v := splitHeads(l.narrow(x, 3, 2*channels, 3*channels))

	// dot multiplies two matrices for each row and head. Its last two arguments are the dimension of each operand that it sums over:
	// (3, 3) gives A B^T, (3, 2) gives A B, and (2, 2) gives A^T B.
	const batchDims = 2 // rows and heads
	scale := 1 / math.Sqrt(float64(headSize))
	scores := l.scale(l.dot("f32", batchDims, q, k, 3, 3), scale) // [rows][heads][queries][keys]
	// Padded keys get the score -Inf.
	if padding > 0 {
		key := l.iota(scores, 3)
		scores = l.do("select", l.compare("LT", key, l.literal(key, strconv.Itoa(tokens))), scores, l.minusInfinity(scores))
	}
	overKeys := func(perQuery tensor) tensor { return l.broadcast(perQuery, scores, 0, 1, 2) }
	// p is the softmax of the scores over the keys.
	exps := l.do("exponential", l.do("subtract", scores, overKeys(l.reduceMax(scores, 3))))
	p := l.convert(x.dtype, l.do("divide", exps, overKeys(l.sum(exps, 3))))
	return mergeHeads(l.dot(x.dtype, batchDims, p, v, 3, 2)), func(dy tensor) tensor {
		dy = splitHeads(dy)
		dp := l.convert("f32", l.dot(x.dtype, batchDims, dy, v, 3, 3))
		p32 := l.convert("f32", p)
		// The backward pass of the softmax is p (dp - SUM dp p).
		dScores := l.do("subtract", dp, overKeys(l.sum(l.do("multiply", dp, p32), 3)))
		dScores = l.convert(x.dtype, l.scale(l.do("multiply", p32, dScores), scale))
		dq := l.dot(x.dtype, batchDims, dScores, k, 3, 2)
		dk := l.dot(x.dtype, batchDims, dScores, q, 2, 2)
		dv := l.dot(x.dtype, batchDims, p, dy, 2, 2)
		return l.concat(3, mergeHeads(dq), mergeHeads(dk), mergeHeads(dv))
	}
}
