package xla

import (
	"strconv"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/classorder"
	"github.com/metrixml/metrix/metrix"
)

// With metrix.Mix.Draws and Blocks, the classes of a batch are mixed in different ways. A draw is the lambda and the pair type of a row's
// class. The pair type says whether negatives are mixed with the anchor itself or with its positives. Blocks are equal parts of
// the batch, and an anchor's mixes use only the negatives of its own block.
//
// A program gets what differs as arguments, so that it stays the same from step to step. The draws follow the step's other numbers in
// their vector, and take no upload of their own.

// scalarCount is how many of the numbers of a step come before the draws: lambda, the weight of the mixed part, and the loss's factors.
const scalarCount = cleanFactorsIndex + termKinds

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
	all, rows := batchArgument(s, "numbers", func(x *comparison) []float32 { return x.numbers }), len(s.comparison.Mix.Draws)
	lambdas = s.part(all, engine.Part{Lo: scalarCount, Hi: scalarCount + rows})
	types = s.part(all, engine.Part{Lo: scalarCount + rows, Hi: scalarCount + 2*rows})
	return s.dynamicSlice(lambdas, first, n), s.dynamicSlice(types, first, n)
}

// perAnchor gives the program a value for each of its anchors, which follows from a row of the anchor's class. A proxy without rows
// in the batch mixes nothing, and gets the zero value.
func perAnchor[E element](s *shardLoss, of func(x *comparison, row int) E) tensor {
	return shardArgument(s, func(s *shardLoss) []E {
		values := make([]E, s.anchorCount)
		for i := range values {
			if s.comparison.loss.Anchors == metrix.Example {
				values[i] = of(s.comparison, s.firstAnchor+i)
			} else if rows := s.comparison.rowsOfClass[int32(s.firstAnchor+i)]; len(rows) > 0 {
				values[i] = of(s.comparison, int(rows[0]))
			}
		}
		return values
	})
}

// pairTypesDiffer reports whether each class has its own pair type.
func (x *comparison) pairTypesDiffer() bool { return !x.hasProxies() && x.Mix.Draws != nil }

// mixesItself reports whether an anchor is itself mixed with its negatives, and not its positives.
func (x *comparison) mixesItself(anchor int) bool {
	if x.pairTypesDiffer() {
		return x.Mix.Draws[anchor].Pairs == metrix.AnchorNegative
	}
	return x.mixesAnchors()
}

// suitsPairType says which mixes begin with a row that the pair type of an anchor asks for, given the first row of each mix. The
// result has the dimensions of like: anchors, and mixes.
func (s *shardLoss) suitsPairType(first, like tensor) tensor {
	if !s.comparison.pairTypesDiffer() {
		relation := "NE"
		if s.comparison.mixesAnchors() {
			relation = "EQ"
		}
		return s.compare(relation, s.broadcast(s.anchorIndices, like, 0), s.broadcast(first, like, 1))
	}
	_, types := s.draws(s.firstIndex, s.anchorCount)
	wantsPositives := s.compare("NE", types, s.constant(types, float64(metrix.AnchorNegative)))
	itself := s.compare("EQ", s.broadcast(s.anchorIndices, like, 0), s.broadcast(first, like, 1))
	return s.do("xor", itself, s.broadcast(wantsPositives, like, 0))
}

// findBlocks sets x.blockOf if the blocks follow the order of the classes, and that is not the order of the rows.
func (x *comparison) findBlocks() {
	if x.Mix.Blocks <= 1 || !x.Batch.ByClass {
		return
	}
	x.blockOf = classorder.Of(x.Batch.Labels).Positions()
	for row := range x.blockOf {
		x.blockOf[row] /= int32(x.Batch.Size() / x.Mix.Blocks)
	}
}

// amongPartners limits the negatives that are mixed for each anchor to those of its block, and those of the memory.
func (s *shardLoss) amongPartners(negative tensor) tensor {
	x := s.comparison
	if x.Mix.Blocks <= 1 || x.loss.Candidates == metrix.Proxy {
		return negative
	}
	size, column := x.Batch.Size()/x.Mix.Blocks, s.iota(negative, 1)
	var ofAnchor, ofColumn tensor
	if x.blockOf == nil {
		ofAnchor = perAnchor(s, func(_ *comparison, row int) int32 { return int32(row / size) })
		ofColumn = s.do("divide", column, s.literal(column, strconv.Itoa(size)))
	} else {
		ofAnchor = perAnchor(s, func(x *comparison, row int) int32 { return x.blockOf[row] })
		ofRow := batchArgument(s, "blocks", func(x *comparison) []int32 { return x.blockOf })
		memory := negative.dims[1] - x.Batch.Size()
		ofColumn = s.broadcast(s.pad(ofRow, s.literal(tensor{dtype: "i32"}, "0"), []int{0}, []int{memory}, []int{0}), negative, 1)
	}
	inBlock := s.compare("EQ", ofColumn, s.broadcast(ofAnchor, negative, 0))
	inMemory := s.compare("GE", column, s.literal(column, strconv.Itoa(x.Batch.Size())))
	return s.do("and", negative, s.do("or", inBlock, inMemory))
}
