package xla

import (
	"strconv"

	"github.com/metrixml/metrix/internal/numeric/classorder"
)

// The mixes that an anchor is compared with have a row of its class as their first partner. If the rows of a class lie in several shards,
// the fused step divides the batch in the order of the classes instead. Every device has all embeddings and feature maps, so nothing
// more is transferred. Gradients return to the order of the batch by the inverse gather, because a scatter has no fixed order.
//
// The order lists the rows of the batch class by class, and a position is an index into that list. For the labels a, b, a, b, the
// order is 0, 2, 1, 3, so row 2 has position 1.

// orderByClass lets the programs of a comparison take the rows class by class. It changes nothing if the rows of each class are adjacent.
func (x *comparison) orderByClass() {
	x.order = classorder.Of(x.Batch.Labels)
	if x.order == nil {
		return
	}
	// Everything that the comparison has for each row is put into the order. In x.numbers, the draws follow the step's scalars.
	x.Batch.Labels = classorder.Apply(x.order, x.Batch.Labels)
	x.slotOf = classorder.Apply(x.order, x.slotOf)
	x.Mix.Draws = classorder.Apply(x.order, x.Mix.Draws)
	x.numbers = appendDraws(x.numbers[:scalarCount], x.Mix.Draws)
}

// orderOfRows gives the program the row at each position of the order, and the position of each row.
func (s *shardLoss) orderOfRows() (rows, positions tensor) {
	n := s.comparison.Batch.Size()
	both := batchArgument(s, "order", func(x *comparison) []int32 { return append(x.order[:n:n], x.order.Positions()...) })
	return s.narrow(both, 0, 0, n), s.narrow(both, 0, n, 2*n)
}

// orderedShard is the part of the order whose rows a shard mixes with all others.
type orderedShard struct {
	*shardLoss
	from      tensor // the shard's first position in the order
	rows      tensor // the indices of the shard's rows in the batch
	positions tensor // the position of each row of the batch in the order
}

// orderedShard returns the n positions of the order that begin at from.
func (s *shardLoss) orderedShard(from tensor, n int) orderedShard {
	rows, positions := s.orderOfRows()
	return orderedShard{s, from, s.dynamicSlice(rows, from, n), positions}
}

// toBatch returns a tensor with the dimensions of like, which has the values of the shard's rows at their indices in the batch, and
// zeros elsewhere.
func (o orderedShard) toBatch(values, like tensor) tensor {
	n := values.dims[0]
	// For each row of the batch, at is its index in values, and inside says whether that is in [0, n), so that the row is the shard's.
	at := o.do("subtract", o.positions, o.broadcast(o.from, o.positions))
	inside := o.do("and", o.compare("GE", at, o.literal(at, "0")), o.compare("LT", at, o.literal(at, strconv.Itoa(n))))
	found := o.reshape(o.indexSelect(o.reshape(values, n, values.size()/n), at), like.dims...) // a gather clamps its indices
	return o.do("select", o.broadcast(inside, like, 0), found, o.constant(like, 0))
}
