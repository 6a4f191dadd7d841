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

// scalars is how many of the numbers of a step come before the draws: lambda, the weight of the mixed part, and the loss's factors.
const scalars = 2 + termKinds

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
func (s *share) draws(first tensor, n int) (lambdas, types tensor) {
	all, rows := kept(s, "numbers", func(x *comparison) []float32 { return x.numbers }), len(s.of.Mix.Draws)
	lambdas = s.part(all, engine.Part{Lo: scalars, Hi: scalars + rows})
	types = s.part(all, engine.Part{Lo: scalars + rows, Hi: scalars + 2*rows})
	return s.window(lambdas, first, n), s.window(types, first, n)
}

// perAnchor gives the program a value for each of its anchors, which follows from a row of the anchor's class. A proxy without rows
// in the batch mixes nothing, and gets the zero value.
func perAnchor[E element](s *share, of func(x *comparison, row int) E) tensor {
	return sent(s, func(s *share) []E {
		values := make([]E, s.n)
		for i := range values {
			if s.of.loss.Anchors == metrix.Example {
				values[i] = of(s.of, s.lo+i)
			} else if rows := s.of.members[int32(s.lo+i)]; len(rows) > 0 {
				values[i] = of(s.of, int(rows[0]))
			}
		}
		return values
	})
}

// pairTypesDiffer reports whether each class has its own pair type.
func (x *comparison) pairTypesDiffer() bool { return x.own() && x.Mix.Draws != nil }

// mixesItself reports whether an anchor is itself mixed with its negatives, and not its positives.
func (x *comparison) mixesItself(anchor int) bool {
	if x.pairTypesDiffer() {
		return x.Mix.Draws[anchor].Pairs == metrix.AnchorNegative
	}
	return x.withAnchor()
}

// suitsPairType says which mixes begin with a row that the pair type of an anchor asks for, given the first row of each mix. The
// result has the dimensions of like: anchors, and mixes.
func (s *share) suitsPairType(first, like tensor) tensor {
	if !s.of.pairTypesDiffer() {
		relation := "NE"
		if s.of.withAnchor() {
			relation = "EQ"
		}
		return s.compare(relation, s.spread(s.places, like, 0), s.spread(first, like, 1))
	}
	_, types := s.draws(s.first, s.n)
	wantsPositives := s.compare("NE", types, s.number(types, float64(metrix.AnchorNegative)))
	itself := s.compare("EQ", s.spread(s.places, like, 0), s.spread(first, like, 1))
	return s.do("xor", itself, s.spread(wantsPositives, like, 0))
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
func (s *share) amongPartners(negative tensor) tensor {
	x := s.of
	if x.Mix.Blocks <= 1 || x.loss.Candidates == metrix.Proxy {
		return negative
	}
	size, column := x.Batch.Size()/x.Mix.Blocks, s.numbering(negative, 1)
	var own, ofColumn tensor
	if x.blockOf == nil {
		own = perAnchor(s, func(_ *comparison, row int) int32 { return int32(row / size) })
		ofColumn = s.do("divide", column, s.fill(column, strconv.Itoa(size)))
	} else {
		own = perAnchor(s, func(x *comparison, row int) int32 { return x.blockOf[row] })
		ofRow := kept(s, "blocks", func(x *comparison) []int32 { return x.blockOf })
		memory := negative.dims[1] - x.Batch.Size()
		ofColumn = s.spread(s.pad(ofRow, s.fill(tensor{kind: "i32"}, "0"), []int{0}, []int{memory}, []int{0}), negative, 1)
	}
	inBlock := s.compare("EQ", ofColumn, s.spread(own, negative, 0))
	inMemory := s.compare("GE", column, s.fill(column, strconv.Itoa(x.Batch.Size())))
	return s.do("and", negative, s.do("or", inBlock, inMemory))
}
