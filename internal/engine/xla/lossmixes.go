package xla

import (
	"github.com/metrixml/metrix/metrix"
)

// This file writes the loss of mixes, as part of the program of lossprogram.go. A mix is lambda times its first row, plus 1 - lambda times
// its second row, which is a negative of the anchor.
//
// The methods of shardLoss add operations to the program for one shard's anchors. The columns are the candidates, followed by the
// cross-batch memory. s.h has the similarities [anchors][columns] without mixup, and s.dh is their gradient. matmul(x, y, i, j) sums
// over dimension i of x and dimension j of y. broadcast(x, like, at...) makes the dimensions of x the dimensions at of like.
// leading(n, x, d) takes the first n elements of dimension d. sum(x, d) sums over dimension d, and iota(like, d) has each element's
// index along it. constant(like, v) and literal(like, text) have the shape and the type of like. A tensor{} literal only gives a shape or
// a type. do("select", mask, x, y) takes x where mask is set, and y elsewhere. indexSelect(x, indices) takes rows of x.
//
// A program serves all steps, so shardArgument, batchArgument and perAnchor take functions that compute an argument for each step.
// evaluate applies the loss to a pairTable, and returns its value and the gradient of the similarities. In the table, s has the similarities, member
// is 1 for the mixes that count for an anchor, and label says to which degree each is a positive. A mix's first row is the anchor itself
// or one of its positives, according to the pair type. mixesAnchors says that it is always the anchor, and pairTypesDiffer that this
// depends on the class.

// compareMixes writes the mixed loss, if there is one. labels are those of the batch. It sets s.mixedLoss, and adds to the gradients in s.
func (s *shardLoss) compareMixes(labels tensor) {
	x := s.comparison
	if x.Mix.Weight == 0 { // the step has no mixup
		return
	}
	switch {
	case s.writeMixes != nil: // a fused step mixes feature maps within the program
		s.writeMixes(labels)
	case x.Mix.Rows != nil: // the host has the embeddings of mixed images or feature maps
		s.compareMixedRows(s.givenMixes())
	case x.firstRowCount > 0: // embeddings are mixed, unless no anchor has a first row
		s.compareEmbeddingMixes()
	}
}

// embeddingMixes is what the backward pass through the mixes of embeddings needs. Each anchor has comparison.firstRowCount first rows,
// and each of these is mixed with m columns. Tensors are [anchors][first rows][m], unless noted.
type embeddingMixes struct {
	columns tensor // [m][Dim], the rows that may be second rows
	firsts  tensor // [anchors x first rows][Dim], the first rows

	firstWeight, secondWeight tensor // lambda / |mix| and (1 - lambda) / |mix|
	similarities              tensor // between each anchor and its mixes
	isFirstRow                tensor // marks the column of the mix's first row
	beginsWithAnchor          tensor // marks the mixes whose first row is the anchor; set only if pair types differ
	zero                      tensor // zeros, which also serve as the shape to broadcast to
}

// compareEmbeddingMixes compares the anchors with mixes of embeddings, without materialising these. For an anchor a, a first row p
// and a negative n,
//
//	s(a, mix(p, n)) = firstWeight h[a, p] + secondWeight h[a, n]
func (s *shardLoss) compareEmbeddingMixes() {
	x := s.comparison
	m := x.candidateCount() // the number of columns that may be second rows
	if x.Mix.Memory {       // The negatives in the cross-batch memory are mixed too.
		m += x.paddedMemory
	}
	e := embeddingMixes{columns: s.leading(m, s.columns.rows, 0)}
	firstTable := shardArgument(s, (*shardLoss).firstRowTable) // [anchors x first rows], the column of each, padded with -1
	e.firsts = s.indexSelect(e.columns, firstTable)
	// g has the similarities between the two rows of each mix.
	g := s.reshape(s.matmul(e.firsts, e.columns, 1, 1), s.anchorCount, x.firstRowCount, m)
	lambda := s.lambdas(g)
	e.firstWeight, e.secondWeight = s.mixWeights(lambda, s.squaredLengths(lambda, g, e.firsts, e.columns))

	// firstIndices has the column of each mix's first row. hFirst and hSecond will have h[a, p] and h[a, n] for each mix.
	firstIndices := s.broadcast(s.reshape(firstTable, s.anchorCount, x.firstRowCount), g, 0, 1)
	e.isFirstRow = s.compare("EQ", firstIndices, s.iota(g, 2))
	e.zero = s.constant(g, 0)
	hSecond := s.broadcast(s.leading(m, s.h, 1), g, 0, 2)
	// If the first row is the anchor itself, h[a, p] is the constant 1. Otherwise it is selected from h.
	hFirst := s.constant(g, 1)
	if !x.mixesAnchors() {
		hFirst = s.broadcast(s.sum(s.do("select", e.isFirstRow, hSecond, e.zero), 2), g, 0, 1)
	}
	// If only some anchors are their own first rows, those get the constant afterwards.
	if x.pairTypesDiffer() {
		e.beginsWithAnchor = s.compare("EQ", firstIndices, s.broadcast(s.anchorIndices, g, 0))
		hFirst = s.do("select", e.beginsWithAnchor, s.constant(g, 1), hFirst)
	}
	e.similarities = s.do("add", s.do("multiply", e.firstWeight, hFirst), s.do("multiply", e.secondWeight, hSecond))

	// A mix takes part in the loss if its second row may be mixed, and its first row is no padding. Its label is its lambda.
	mixable := s.broadcast(s.mixableNegatives(m), g, 0, 2)
	member := s.convert("f32", s.do("and", mixable, s.compare("GE", firstIndices, s.literal(firstIndices, "0"))))
	var dSimilarities tensor
	t := pairTable{builder: s.builder, s: e.similarities, label: s.do("multiply", member, lambda), member: member}
	s.mixedLoss, dSimilarities = s.evaluate(t, mixedPart)
	s.backwardEmbeddingMixes(e, dSimilarities)
}

// backwardEmbeddingMixes is the backward pass of compareEmbeddingMixes. The gradient goes to h directly, and to the
// candidates through the lengths of the mixes.
func (s *shardLoss) backwardEmbeddingMixes(e embeddingMixes, dSimilarities tensor) {
	x, m := s.comparison, e.columns.dims[0]
	dhFirst := s.do("multiply", dSimilarities, e.firstWeight)
	dhSecond := s.do("multiply", dSimilarities, e.secondWeight)
	// h[a, n] takes part in one mix for each first row, and h[a, p] in one mix for each column. Their gradients are these sums.
	dh := s.sum(dhSecond, 1)
	if !x.mixesAnchors() {
		readsH := e.isFirstRow // the constant h[a, a] gets no gradient
		if x.pairTypesDiffer() {
			readsH = s.do("and", e.isFirstRow, s.do("not", e.beginsWithAnchor))
		}
		perFirstRow := s.broadcast(s.sum(dhFirst, 2), e.zero, 0, 1)
		dh = s.do("add", dh, s.sum(s.do("select", readsH, perFirstRow, e.zero), 1))
	}
	// dh has only the first m columns, so it is padded with zeros to the width of h. The three lists give the padding of each dimension
	// before, after and between the elements.
	s.dh = s.do("add", s.dh, s.pad(dh, s.constant(tensor{dtype: "f32"}, 0), []int{0, 0}, []int{0, s.h.dims[1] - m}, []int{0, 0}))

	// dg is the gradient with respect to the similarities between the two rows of each mix, [anchors x first rows][m]. These enter only
	// through the length of the mix, which gives dg = -dSimilarities x firstWeight x secondWeight x similarities.
	dg := s.reshape(s.do("negate", s.do("multiply", s.do("multiply", dhFirst, e.secondWeight), e.similarities)), s.anchorCount*x.firstRowCount, m)
	// The gradient of the first rows goes to their columns by a product, because a scatter has no fixed order.
	oneHot := s.convert("f32", s.reshape(e.isFirstRow, dg.dims...))
	dSeconds := s.matmul(dg, e.firsts, 0, 0)
	dFirsts := s.matmul(oneHot, s.matmul(dg, e.columns, 1, 0), 0, 0)
	// The columns of the cross-batch memory get no gradient, so they are cut off.
	for _, d := range []tensor{dSeconds, dFirsts} {
		s.dCandidates = s.do("add", s.dCandidates, s.leading(x.candidateCount(), d, 0))
	}
}

// firstRowTable lists the first rows of the pairs of the shard's anchors.
func (s *shardLoss) firstRowTable() []int32 {
	return s.comparison.firstRowTable(s.firstAnchor, s.firstAnchor+s.anchorCount)
}

// lambdas returns the lambda of each mixed pair, with the dimensions of g: [anchors][first rows][columns].
func (s *shardLoss) lambdas(g tensor) tensor {
	switch mix := s.comparison.Mix; {
	case mix.PerPair != nil: // each pair has its own lambda
		columns := g.dims[2]
		return s.reshape(shardArgument(s, func(s *shardLoss) []float32 { return s.comparison.lambdas(s.firstRowTable(), columns) }), g.dims...)
	case mix.Draws != nil: // each anchor has one
		return s.broadcast(perAnchor(s, func(x *comparison, row int) float32 { return x.Mix.Draws[row].Lambda }), g, 0)
	}
	return s.broadcast(s.stepNumber(lambdaIndex), g) // the whole step has one
}

// squaredLengths returns the squared length of the mixes, from the similarities g of their partners. For nearly opposite rows, g gives
// the length only roughly, which could change whether summands are above zero. So for a mean over the non-zero summands, it is computed from the rows.
// The formula is lambda^2 |first|^2 + (1 - lambda)^2 |second|^2 + 2 lambda (1 - lambda) g. The rough path takes both lengths as 1.
func (s *shardLoss) squaredLengths(lambda, g, firsts, columns tensor) tensor {
	rest := s.do("subtract", s.constant(lambda, 1), lambda)
	if s.comparison.loss.Reduction != metrix.MeanOverNonZero {
		squares := s.do("add", s.do("multiply", lambda, lambda), s.do("multiply", rest, rest))
		return s.do("add", squares, s.do("multiply", s.scale(s.do("multiply", lambda, rest), 2), g))
	}
	lambda, rest, firsts, columns = s.convert("f64", lambda), s.convert("f64", rest), s.convert("f64", firsts), s.convert("f64", columns)
	g64 := s.reshape(s.matmul(firsts, columns, 1, 1), g.dims...)
	// squaredNorms broadcasts the squared length of each row along the given dimensions of g.
	squaredNorms := func(rows tensor, at ...int) tensor {
		x := s.sum(s.do("multiply", rows, rows), 1)
		if len(at) > 1 { // The first rows span two dimensions, [anchors][first rows].
			x = s.reshape(x, g.dims[:2]...)
		}
		return s.broadcast(x, g64, at...)
	}
	first := s.do("multiply", s.do("multiply", lambda, lambda), squaredNorms(firsts, 0, 1))
	second := s.do("multiply", s.do("multiply", rest, rest), squaredNorms(columns, 2))
	return s.convert("f32", s.do("add", s.do("add", first, second), s.do("multiply", s.scale(s.do("multiply", lambda, rest), 2), g64)))
}

// mixWeights returns lambda and 1 - lambda, divided by the length of each mix. A mix of opposite rows has no direction, and both weights
// are then 0.
func (s *shardLoss) mixWeights(lambda, squared tensor) (first, second tensor) {
	rest := s.do("subtract", s.constant(lambda, 1), lambda)
	const leastSquared = 1e-6
	inverse := s.do("select", s.compare("LT", squared, s.constant(squared, leastSquared)), s.constant(squared, 0), s.do("rsqrt", squared))
	return s.do("multiply", lambda, inverse), s.do("multiply", rest, inverse)
}

// mixableNegatives says which of the first m columns are mixed for an anchor: all its negatives, or only the hardest ones.
// Of equally similar negatives, the first wins.
func (s *shardLoss) mixableNegatives(m int) tensor {
	// If the batch is mixed in blocks, amongPartners keeps only the negatives in the anchor's block and in the memory.
	negative := s.amongPartners(s.leading(m, s.negativeMask, 1))
	if s.comparison.Mix.Hardest == 0 {
		return negative
	}
	// A column is mixed if fewer than Hardest negatives are harder. In the shape cube, dimension 1 is this column, and dimension 2 is
	// the other.
	h, cube := s.leading(m, s.h, 1), tensor{dims: []int{s.anchorCount, m, m}}
	this, other := s.broadcast(h, cube, 0, 1), s.broadcast(h, cube, 0, 2)
	earlier := s.compare("LT", s.iota(cube, 2), s.iota(cube, 1))
	harder := s.do("or", s.compare("GT", other, this), s.do("and", s.compare("EQ", other, this), earlier))
	harderCount := s.sum(s.convert("f32", s.do("and", harder, s.broadcast(negative, cube, 0, 2))), 2)
	return s.do("and", negative, s.compare("LT", harderCount, s.constant(harderCount, float64(s.comparison.Mix.Hardest))))
}

// mixedRows are the embeddings of mixes, with a value for each mix in the other fields.
type mixedRows struct {
	rows        tensor // [mixes][Dim]
	firstClass  tensor // the class of the first row
	secondClass tensor // the class of the second row
	firstIndex  tensor // the index of the first row in the batch
	lambda      tensor
}

// givenMixes gives the program the embeddings of the mixes that the host has.
func (s *shardLoss) givenMixes() mixedRows {
	classes := func(x *comparison, rows []int32) (out []int32) {
		for _, row := range rows {
			out = append(out, x.Batch.Labels[row])
		}
		return out
	}
	rows := batchArgument(s, "mixed", func(x *comparison) []float32 { return x.Mix.Rows.Embeddings })
	return mixedRows{
		rows:        s.reshape(rows, len(s.comparison.Mix.Rows.Lambda), s.comparison.Batch.Dim),
		firstClass:  batchArgument(s, "first classes", func(x *comparison) []int32 { return classes(x, x.Mix.Rows.First) }),
		secondClass: batchArgument(s, "second classes", func(x *comparison) []int32 { return classes(x, x.Mix.Rows.Second) }),
		firstIndex:  batchArgument(s, "firsts", func(x *comparison) []int32 { return x.Mix.Rows.First }),
		lambda:      batchArgument(s, "lambdas", func(x *comparison) []float32 { return x.Mix.Rows.Lambda }),
	}
}

// compareMixedRows compares anchors with the embeddings of mixed images or feature maps. An anchor is compared with the mixes whose
// first row is of its class. It sets s.mixedLoss, s.dAnchors and s.dMixed.
func (s *shardLoss) compareMixedRows(m mixedRows) {
	similar := s.matmul(s.anchors.rows, m.rows, 1, 1)                                                  // [anchors][mixes], like all masks below
	ofFirst, ofSecond := s.broadcast(m.firstClass, similar, 1), s.broadcast(m.secondClass, similar, 1) // the classes of a mix's two rows
	// A mix counts for an anchor if its first row is of the anchor's class, and its second row is not.
	used := s.do("and", s.compare("EQ", s.broadcast(s.anchors.labels, similar, 0), ofFirst), s.compare("NE", ofFirst, ofSecond))
	// If the anchors are rows and not proxies, the pair type says whether a mix must begin with the anchor or with one of its positives.
	if s.comparison.loss.Anchors == metrix.Example {
		used = s.do("and", used, s.suitsPairType(m.firstIndex, similar))
	}
	member, lambda := s.convert("f32", used), s.broadcast(m.lambda, similar, 1)
	var dSimilar tensor
	s.mixedLoss, dSimilar = s.evaluate(pairTable{builder: s.builder, s: similar, label: s.do("multiply", member, lambda), member: member}, mixedPart)
	s.dAnchors = s.matmul(dSimilar, m.rows, 1, 0)
	s.dMixed = s.matmul(dSimilar, s.anchors.rows, 0, 0)
}

// compareWithOwnClasses is compareMixedRows for the mixes whose first rows are of the given classes. If proxies are the anchors, it
// uses the proxies of these classes, whichever shard computes their clean loss.
func (s *shardLoss) compareWithOwnClasses(m mixedRows, classes tensor) {
	if s.comparison.loss.Anchors == metrix.Example { // The anchors are rows of the batch.
		s.compareMixedRows(m)
		return
	}
	// A copy of s, whose anchors are the proxies of the classes, writes into the same program. Its results are then copied back.
	// allAnchors has all proxies, and a side is rows with their classes. counts is set only in a program that counts the non-zero summands.
	ofClasses := *s
	ofClasses.anchorCount, ofClasses.anchors = classes.size(), side{s.indexSelect(s.allAnchors, classes), classes}
	ofClasses.compareMixedRows(m)
	// The gradient goes back to all proxies by a product with a one-hot matrix, because a scatter has no fixed order.
	shape := tensor{dims: []int{ofClasses.anchorCount, s.allAnchors.dims[0]}}
	oneHot := s.convert("f32", s.compare("EQ", s.broadcast(classes, shape, 0), s.iota(shape, 1)))
	s.counts, s.mixedLoss, s.dMixed = ofClasses.counts, ofClasses.mixedLoss, ofClasses.dMixed
	s.dAllAnchors = s.matmul(oneHot, ofClasses.dAnchors, 0, 0)
}
