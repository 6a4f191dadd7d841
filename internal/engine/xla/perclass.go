package xla

import (
	"strconv"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/classorder"
	"github.com/metrixml/metrix/metrix"
)

// This file has the parts of the loss's program that differ between the classes of a batch. There are two such differences:
//
//   - Mix.Draws, if not nil, has a draw for each row: the lambda and the pair type of the row's class. The pair type says whether
//     negatives are mixed with the anchor itself (metrix.AnchorNegative) or with its positives.
//   - Mix.Blocks, if above 1, cuts the batch into equal blocks. An anchor's mixes use only the negatives of its own block.
//
// A program gets what differs as arguments, so that it stays the same from step to step. The draws follow the step's other numbers in
// their vector, and take no upload of their own. For a batch of n rows, that vector has scalarCount scalars, n lambdas and n pair types.

// scalarCount is how many of the numbers of a step come before the draws: lambda, the weight of the mixed part, and the loss's factors.
const scalarCount = cleanFactorsIndex + summandKinds

// appendDraws appends the lambdas of all rows, and then their pair types.
func appendDraws(numbers []float32, draws []metrix.Draw) []float32 {
	for _, d := range draws {
		numbers = append(numbers, d.Lambda)
	}
	for _, d := range draws {
		numbers = append(numbers, float32(d.Pairs))
	}
	return numbers
}

// draws returns the lambdas and the pair types of n rows of the batch, from the row first on.
func (s *shardLoss) draws(first tensor, n int) (lambdas, types tensor) {
	all := batchArgument(s, "numbers", func(x *comparison) []float32 { return x.numbers })
	rows := len(s.comparison.Mix.Draws)
	lambdas = s.part(all, engine.Part{Lo: scalarCount, Hi: scalarCount + rows})
	types = s.part(all, engine.Part{Lo: scalarCount + rows, Hi: scalarCount + 2*rows})
	return s.dynamicSlice(lambdas, first, n), s.dynamicSlice(types, first, n)
}

// perAnchor gives the program a value for each of its anchors, which the function of computes from a row. That is the anchor's own row or,
// if the anchors are proxies, the first row of the proxy's class. A proxy without rows in the batch mixes nothing, and gets the zero value.
func perAnchor[E element](s *shardLoss, of func(x *comparison, row int) E) tensor {
	return shardArgument(s, func(s *shardLoss) []E {
		values := make([]E, s.anchorCount)
		for i := range values {
			anchor := s.firstAnchor + i // a row, or the class of a proxy
			if s.comparison.loss.Anchors == metrix.Example {
				values[i] = of(s.comparison, anchor)
			} else if rows := s.comparison.rowsOfClass[int32(anchor)]; len(rows) > 0 {
				values[i] = of(s.comparison, int(rows[0]))
			}
		}
		return values
	})
}

// pairTypesDiffer reports whether each class has its own pair type.
func (x *comparison) pairTypesDiffer() bool { return !x.hasProxies() && x.Mix.Draws != nil }

// mixesItself reports whether an anchor is itself mixed with its negatives, and not its positives. x.mixesAnchors answers that for
// all anchors at once, if they have the same pair type.
func (x *comparison) mixesItself(anchor int) bool {
	if x.pairTypesDiffer() {
		return x.Mix.Draws[anchor].Pairs == metrix.AnchorNegative
	}
	return x.mixesAnchors()
}

// suitsPairType says which mixes begin with a row that the pair type of an anchor asks for, given the first row of each mix. The
// result has the dimensions of like: anchors, and mixes. It only tests whether the first row is the anchor itself or another row; the
// caller checks that it is of the anchor's class.
func (s *shardLoss) suitsPairType(first, like tensor) tensor {
	if !s.comparison.pairTypesDiffer() {
		relation := "NE"
		if s.comparison.mixesAnchors() {
			relation = "EQ"
		}
		return s.compare(relation, s.broadcast(s.anchorIndices, like, 0), s.broadcast(first, like, 1))
	}
	_, types := s.draws(s.firstAnchorTensor, s.anchorCount)
	wantsPositives := s.compare("NE", types, s.constant(types, float64(metrix.AnchorNegative)))
	itself := s.compare("EQ", s.broadcast(s.anchorIndices, like, 0), s.broadcast(first, like, 1))
	// A mix suits if it begins with the anchor or the anchor wants positives, but not both.
	return s.do("xor", itself, s.broadcast(wantsPositives, like, 0))
}

// findBlocks sets x.blockOf, the block of each row, if the blocks are cut from the rows sorted by class (Batch.ByClass). Otherwise
// blockOf stays nil, and the blocks are ranges of rows.
func (x *comparison) findBlocks() {
	if x.Mix.Blocks <= 1 || !x.Batch.ByClass {
		return
	}
	blockRows := int32(x.Batch.Size() / x.Mix.Blocks)
	x.blockOf = classorder.Of(x.Batch.Labels).Positions() // Each position in the sorted batch is replaced by its block.
	for row, position := range x.blockOf {
		x.blockOf[row] = position / blockRows
	}
}

// amongPartners limits the negatives that are mixed for each anchor to those of its block, and those of the cross-batch memory.
// negative is a mask with a row for each anchor. Its columns are the rows of the batch, and then perhaps those of the memory.
func (s *shardLoss) amongPartners(negative tensor) tensor {
	x := s.comparison
	if x.Mix.Blocks <= 1 || x.loss.Candidates == metrix.Proxy {
		return negative
	}
	blockRows := x.Batch.Size() / x.Mix.Blocks
	column := s.iota(negative, 1)
	var anchorBlock, columnBlock tensor
	if x.blockOf == nil {
		anchorBlock = perAnchor(s, func(_ *comparison, row int) int32 { return int32(row / blockRows) })
		columnBlock = s.do("divide", column, s.literal(column, strconv.Itoa(blockRows)))
	} else {
		anchorBlock = perAnchor(s, func(x *comparison, row int) int32 { return x.blockOf[row] })
		rowBlock := batchArgument(s, "blocks", func(x *comparison) []int32 { return x.blockOf })
		// The memory's columns are appended as block 0. Their block does not matter, since inMemory admits them all.
		memoryColumns := negative.dims[1] - x.Batch.Size()
		padded := s.pad(rowBlock, s.literal(tensor{dtype: "i32"}, "0"), []int{0}, []int{memoryColumns}, []int{0})
		columnBlock = s.broadcast(padded, negative, 1)
	}
	inBlock := s.compare("EQ", columnBlock, s.broadcast(anchorBlock, negative, 0))
	inMemory := s.compare("GE", column, s.literal(column, strconv.Itoa(x.Batch.Size())))
	return s.do("and", negative, s.do("or", inBlock, inMemory))
}
