package xla

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/metrix"
)

// shardLoss writes the program for the part of the loss that the anchors of one shard contribute. Package metrix defines the loss. This
// file has the loss without mixup, and lossmixes.go has that of the mixes.
//
// A matrix of similarities has a row for each anchor and a column for each candidate. The candidates of the cross-batch memory come last.
// The similarities of mixed pairs have a third dimension between the two, for the first rows (first partners) of an anchor's pairs. As in
// package metrix, no mixed embedding is ever materialised. Similarities of mixes of length r are accurate to about 1e-7 / r^2.
//
// Without proxies, the rows of the batch are both anchors and candidates.
//
// The program is written once, so whatever changes from step to step or from shard to shard must be an argument. recordArgument
// declares any argument, shardArgument a vector of this shard, and batchArgument a named vector that is uploaded once for all shards of
// the device (script.go). Later steps call their callbacks again, which must therefore take their data from their parameter alone.
//
// Some losses are means over their non-zero summands. If comparison.needsCounts is set, the program only counts these, so that a
// second program can divide by the counts of all shards.
//
// write calls the stages in their order, and each leaves its tensors in the fields below.
// They use these operations of the embedded builder:
//
//	matmul(x, y, i, j)          sums over dimension i of x and dimension j of y
//	broadcast(x, like, at...)   has the shape of like, whose dimensions at are those of x
//	constant(like, v)           has the shape and type of like, and all elements v; literal takes v as text
//	iota(like, d)               has the shape of like, and each element is its index along dimension d
//	reshape(x, dims...)         gives a scalar if dims is empty
//	concat(d, xs...), sum(x, d) work along dimension d
//	do("select", mask, x, y)    is x where mask holds, and otherwise y
//
// A tensor literal, such as tensor{dims: ...}, is no value of the program, and only serves as like.
type shardLoss struct {
	*invocation
	comparison               *comparison // the batch, the loss and the mixup of the step
	firstAnchor, anchorCount int         // the shard's anchors, as a range among all anchors
	shard                    int         // index of the shard in the batch
	script                   *script     // the script that is being recorded

	numbers           tensor // the scalars that change with the step, as one vector; see lambdaIndex
	anchors, columns  side   // the shard's anchors, and all candidates with the cross-batch memory
	firstAnchorTensor tensor // firstAnchor as an argument, so that shards share the program
	anchorIndices     tensor // indices of the anchors in the batch
	h, negativeMask   tensor // [anchors][columns]: the similarities, and a mask of the negatives

	cleanLoss, mixedLoss  tensor // the clean and the mixed loss
	dh                    tensor // gradient with respect to h
	dAnchors, dCandidates tensor // gradients with respect to the rows of anchors and candidates
	dMixed                tensor // gradient with respect to rows that were mixed before the loss

	// writeMixes, if not nil, makes mixed rows within the program and compares them, given the labels of the batch.
	writeMixes              func(labels tensor)
	allAnchors, dAllAnchors tensor // the anchors of all shards, and what writeMixes adds to their gradient

	counts      []tensor // numbers of summands above zero, if the program only counts
	totalCounts tensor   // the counts of all shards, if the program computes the factors from them
}

// The indices of a step's numbers, which a program takes as one vector. A pair of factors multiplies the positive and the negative part
// of the loss; see metrix.Loss.Factors. If each row draws its own lambda and pair type, these follow (perclass.go).
const (
	lambdaIndex       = 0
	mixedWeightIndex  = 1 // the weight of the mixed loss
	cleanFactorsIndex = 2 // the pair of factors of the clean loss
	mixedFactorsIndex = 4 // the pair of factors of the mixed loss
)

// lossPart is the loss without mixup, or the loss of the mixes.
type lossPart int

const (
	cleanPart lossPart = iota
	mixedPart
)

// summandKinds is the number of counts of non-zero summands: positive and negative, each clean and mixed.
const summandKinds = 4

// side is one side of a comparison: rows [count][Dim] with their classes [count].
type side struct{ rows, labels tensor }

// noClass is a class that no row has.
const noClass = math.MinInt32

// write writes the program. Its results are the clean and the mixed loss in one vector, the gradient with respect to the rows, and those
// with respect to proxies and mixed rows if there are any. A program that only counts returns the summandKinds counts instead.
func (s *shardLoss) write() []tensor {
	s.readNumbers()
	s.firstAnchorTensor = s.reshape(s.recordArgument(func(s *shardLoss) tensor { return s.scalarArgument(s.firstAnchor) }))
	rows, rowsBackward := s.rowsOfBatch()
	batchSide := side{rows, s.labels()}
	anchors, candidates := batchSide, batchSide
	var proxiesBackward backwardFunc
	// Proxies take the place of the batch's rows on one of the two sides.
	if s.comparison.hasProxies() {
		if s.comparison.loss.Anchors == metrix.Proxy {
			anchors, proxiesBackward = s.proxies()
		} else {
			candidates, proxiesBackward = s.proxies()
		}
	}
	s.setSides(anchors, candidates)
	s.compareClean()
	s.compareMixes(batchSide.labels) // sets the mixed loss and adds to the gradients, if the step mixes
	if s.comparison.needsCounts {
		return []tensor{s.joinCounts()}
	}
	return s.writeBackward(rowsBackward, proxiesBackward)
}

// readNumbers sets s.numbers. For a mean over the non-zero summands, the program may compute the factors itself. Each is then the number of
// anchors over the count of its summands, or 0 without any.
func (s *shardLoss) readNumbers() {
	// Each term of a sum of losses has its own numbers, so termKey adds the term to the vector's name.
	s.numbers = batchArgument(s, s.comparison.termKey("numbers"), func(x *comparison) []float32 { return x.numbers })
	if counts := s.totalCounts; counts.exists() {
		hasSummands := s.compare("GT", counts, s.constant(counts, 0))
		quotients := s.do("divide", s.constant(counts, float64(s.comparison.anchorCount)), counts)
		factors := s.do("select", hasSummands, quotients, counts) // Without summands, the count itself is the 0.
		// The four computed factors replace the uploaded ones, and follow lambda and the mixed weight.
		beforeFactors := s.part(s.numbers, engine.Part{Hi: cleanFactorsIndex})
		s.numbers = s.concat(0, beforeFactors, s.convert("f32", factors))
	}
}

// setSides takes the shard's anchors from all anchors, appends the memory to the candidates, and begins both gradients at zero.
func (s *shardLoss) setSides(anchors, candidates side) {
	s.allAnchors = anchors.rows
	s.anchors = side{s.dynamicSlice(anchors.rows, s.firstAnchorTensor, s.anchorCount), s.dynamicSlice(anchors.labels, s.firstAnchorTensor, s.anchorCount)}
	s.anchorIndices = s.do("add", s.iota(s.anchors.labels, 0), s.broadcast(s.firstAnchorTensor, s.anchors.labels))
	s.columns = s.withMemory(candidates)
	s.dAnchors = s.constant(s.anchors.rows, 0)
	s.dCandidates = s.constant(candidates.rows, 0)
}

// joinCounts returns the summandKinds counts of non-zero summands as one vector.
func (s *shardLoss) joinCounts() tensor {
	const perPart = summandKinds / 2
	if len(s.counts) == perPart { // nothing is mixed
		s.counts = append(s.counts, s.literal(tensor{dtype: "i32", dims: []int{perPart}}, "0"))
	}
	return s.concat(0, s.counts...)
}

// writeBackward writes the backward pass from the similarities to the rows and the proxies, and returns the flat results of write.
func (s *shardLoss) writeBackward(rowsBackward, proxiesBackward backwardFunc) []tensor {
	x := s.comparison
	// h is anchors times columns transposed, so the gradient of each side is dh times the other side.
	s.dAnchors = s.do("add", s.dAnchors, s.matmul(s.dh, s.columns.rows, 1, 0))
	// The last columns of dh belong to the cross-batch memory, which gets no gradient.
	s.dCandidates = s.do("add", s.dCandidates, s.matmul(s.leading(x.candidateCount(), s.dh, 1), s.anchors.rows, 0, 0))

	// The gradient of the shard's anchors is placed among zeros for the other anchors, at the row of the first anchor and column 0.
	zeros := s.constant(s.allAnchors, 0)
	dAnchorSide := s.op("dynamic_update_slice", "", "f32", zeros.dims, zeros, s.dAnchors, s.firstAnchorTensor, s.literal(s.firstAnchorTensor, "0"))
	if s.dAllAnchors.exists() { // writeMixes has added to the gradient of the anchors of all shards.
		dAnchorSide = s.do("add", dAnchorSide, s.dAllAnchors)
	}
	results := []tensor{s.concat(0, s.reshape(s.cleanLoss, 1), s.reshape(s.mixedLoss, 1))}
	// The gradient of each side goes back to what stands there, as in write.
	switch {
	case !x.hasProxies():
		results = append(results, rowsBackward(s.do("add", s.dCandidates, dAnchorSide)))
	case x.loss.Anchors == metrix.Proxy:
		results = append(results, rowsBackward(s.dCandidates), proxiesBackward(dAnchorSide))
	default:
		results = append(results, rowsBackward(dAnchorSide), proxiesBackward(s.dCandidates))
	}
	if x.Mix.Rows != nil && s.writeMixes == nil { // the host has given the embeddings of the mixes
		results = append(results, s.dMixed)
	}
	for i, r := range results {
		results[i] = s.reshape(r, r.size())
	}
	return results
}

// rowsOfBatch returns the rows of the batch, with the backward pass. If the batch is enlarged by mixes within a class, classMixes lists
// each of its rows as a mix of two embeddings. A matrix product then makes them, because the backward pass would otherwise be a scatter.
func (s *shardLoss) rowsOfBatch() (tensor, backwardFunc) {
	x := s.comparison
	embeddingCount := len(x.Batch.Embeddings) / x.Batch.Dim
	embeddings := s.reshape(batchArgument(s, "rows", func(x *comparison) []float32 { return x.Batch.Embeddings }), embeddingCount, x.Batch.Dim)
	// With an order, the program takes the rows class by class, and their gradients go back to the order of the batch.
	if x.order != nil {
		order, positions := s.orderOfRows()
		return s.indexSelect(embeddings, order), func(d tensor) tensor { return s.indexSelect(d, positions) }
	}
	if x.classMixes == nil {
		return embeddings, func(d tensor) tensor { return d }
	}
	first := s.partnerWeights("first", embeddingCount, func(p metrix.Pair) (int32, float32) { return p.I, p.Lambda })
	second := s.partnerWeights("second", embeddingCount, func(p metrix.Pair) (int32, float32) { return p.J, 1 - p.Lambda })
	mix := s.do("add", first, second)
	return s.matmul(mix, embeddings, 1, 0), func(d tensor) tensor { return s.matmul(mix, d, 0, 0) }
}

// partnerWeights returns a matrix [mixes][embeddings] for the mixes within classes. Each mix has the weight of one of its two partners in
// that partner's column, and zeros elsewhere. partner selects which of the two, and name distinguishes their uploads.
func (s *shardLoss) partnerWeights(name string, embeddingCount int, partner func(p metrix.Pair) (index int32, weight float32)) tensor {
	matrix := tensor{dims: []int{len(s.comparison.classMixes), embeddingCount}}
	weight := s.broadcast(batchArgument(s, name+" shares", func(x *comparison) []float32 {
		weights := make([]float32, len(x.classMixes))
		for i, p := range x.classMixes {
			_, weights[i] = partner(p)
		}
		return weights
	}), matrix, 0)
	index := s.broadcast(batchArgument(s, name+" partners", func(x *comparison) []int32 {
		indices := make([]int32, len(x.classMixes))
		for i, p := range x.classMixes {
			indices[i], _ = partner(p)
		}
		return indices
	}), matrix, 0)
	return s.do("select", s.compare("EQ", index, s.iota(matrix, 1)), weight, s.constant(weight, 0))
}

// proxies returns the proxies among the weights, normalised to unit rows, with the backward pass.
func (s *shardLoss) proxies() (side, backwardFunc) {
	// The proxies are the range Proxies of the flat block of weights, whose copy on the device is comparison.weights.
	blocks, dim := s.comparison.blocks, s.comparison.Batch.Dim
	weights := s.recordArgument(func(s *shardLoss) tensor { return s.argument("f32", len(blocks.Weights), s.comparison.weights) })
	raw := s.part(weights, blocks.Proxies)
	// l2Norm is a layer, and so takes the proxies as feature maps of one pixel.
	unit, toRaw := s.l2Norm(s.reshape(raw, blocks.Proxies.Len()/dim, dim, 1, 1))
	rows := s.reshape(unit, unit.dims[:2]...)
	classes := s.iota(tensor{dims: rows.dims[:1]}, 0)
	// A class may have several proxies (Centers), which are consecutive.
	if n := s.comparison.loss.Centers; n > 1 {
		classes = s.do("divide", classes, s.literal(classes, fmt.Sprint(n)))
	}
	return side{rows, classes}, func(d tensor) tensor { return toRaw(s.reshape(d, unit.dims...)) }
}

// labels returns the labels of the batch.
func (s *shardLoss) labels() tensor {
	// Classes that are numbered in order and equally large need no upload.
	if rowsPerClass := s.comparison.rowsPerClass; rowsPerClass > 0 {
		indices := s.iota(tensor{dims: []int{s.comparison.Batch.Size()}}, 0)
		return s.do("divide", indices, s.literal(indices, fmt.Sprint(rowsPerClass)))
	}
	return batchArgument(s, s.comparison.termKey("labels"), func(x *comparison) []int32 { return x.Batch.Labels })
}

// withMemory appends the rows of the cross-batch memory to the candidates. The memory is padded to paddedMemory rows, so that
// its growth needs few programs. The rows of the padding have the label noClass.
func (s *shardLoss) withMemory(candidates side) side {
	memorySize, dim := s.comparison.paddedMemory, s.comparison.Batch.Dim
	if memorySize == 0 {
		return candidates
	}
	rows := s.recordArgument(func(s *shardLoss) tensor {
		// The rows are on the device: n values in the buffer at. An error is kept in s.err, since the callback cannot return one.
		stored, err := s.comparison.memoryRows()
		s.err = errors.Join(s.err, err)
		return s.argument("f32", stored.n, stored.at)
	})
	labels := batchArgument(s, "memory labels", func(x *comparison) []int32 {
		labels := x.Batch.MemoryLabels
		return slices.Concat(labels, slices.Repeat([]int32{noClass}, x.paddedMemory-len(labels)))
	})
	return side{s.concat(0, candidates.rows, s.reshape(rows, memorySize, dim)), s.concat(0, candidates.labels, labels)}
}

// evaluate returns the loss of a table of pairs, and the gradient with respect to their similarities. A program that only counts records the
// numbers of non-zero summands instead, and gets zeros.
func (s *shardLoss) evaluate(t pairTable, part lossPart) (value, ds tensor) {
	if s.comparison.needsCounts {
		positive, negative := s.comparison.loss.nonZeroSummands(t)
		s.counts = append(s.counts, s.countTrue(positive), s.countTrue(negative))
		return s.constant(tensor{dtype: "f64"}, 0), s.constant(t.s, 0)
	}
	// t.s is the matrix of similarities, and rowShape is the shape of a vector with one number for each of its rows.
	rowShape := tensor{dtype: "f64", dims: t.s.dims[:1]}
	groups := t.s.dims[0] / s.anchorCount // 1 unless the negatives are grouped; an anchor then has a row for each group
	perRow := func(i int) tensor { return s.broadcast(s.convert("f64", s.stepNumber(i)), rowShape) }
	factors := [2]tensor{perRow(cleanFactorsIndex), perRow(cleanFactorsIndex + 1)}
	// The loss is a weighted sum over the rows, so the weight is also the gradient with respect to a row's loss.
	weight := s.constant(rowShape, s.comparison.loss.weight/float64(s.comparison.anchorCount*groups))
	if part == mixedPart {
		factors = [2]tensor{perRow(mixedFactorsIndex), perRow(mixedFactorsIndex + 1)}
		weight = s.do("multiply", weight, perRow(mixedWeightIndex))
	}
	rowLosses, backward := s.comparison.loss.formula(t, factors)
	return s.sum(s.do("multiply", rowLosses, weight), 0), backward(weight)
}

// countTrue counts the elements of x that are true.
func (s *shardLoss) countTrue(x tensor) tensor {
	allDims := append([]int{0}, innerDims(x)...)
	return s.reshape(s.reduce("add", s.convert("i32", x), s.literal(tensor{dtype: "i32"}, "0"), allDims...), 1)
}

// stepNumber returns element i of s.numbers.
func (s *shardLoss) stepNumber(i int) tensor {
	return s.reshape(s.part(s.numbers, engine.Part{Lo: i, Hi: i + 1}))
}

// compareClean compares the anchors with the candidates. It sets the similarities, the clean loss and its gradient dh, and
// sets the mixed loss to zero.
func (s *shardLoss) compareClean() {
	s.h = s.matmul(s.anchors.rows, s.columns.rows, 1, 1)
	labels := s.broadcast(s.columns.labels, s.h, 1)
	positive := s.compare("EQ", s.broadcast(s.anchors.labels, s.h, 0), labels)
	otherClass := s.do("not", positive)
	notPadding := s.compare("NE", labels, s.literal(labels, fmt.Sprint(noClass)))
	s.negativeMask = s.do("and", otherClass, notPadding)
	// Grouped negatives have their own comparison (lossgroups.go).
	if s.comparison.grouping.groups > 0 {
		s.cleanLoss, s.dh = s.compareGroups()
		s.mixedLoss = s.constant(s.cleanLoss, 0)
		return
	}
	// itself marks the column that is the anchor's own row, which is no positive. With proxies, no column is that row.
	itself := s.compare("EQ", s.broadcast(s.anchorIndices, s.h, 0), s.iota(s.h, 1))
	if !s.comparison.hasProxies() {
		positive = s.do("and", positive, s.do("not", itself))
	}
	negative := s.negativeMask
	if s.comparison.loss.usesMiner {
		positive, negative = s.mine(s.h, positive, negative)
	}
	h := s.h // The loss sees h, in which some similarities are replaced by 1. s.h keeps them as they are.
	// Some losses count the anchor among its own positives, with the constant similarity 1.
	if s.comparison.loss.anchorIsPositive {
		h = s.do("select", itself, s.constant(h, 1), h)
		positive = s.do("or", positive, itself)
	}
	// A row that equals the anchor must not count as a summand through float32 rounding. Such a row has the same similarity as the
	// anchor has with itself (self), which then becomes exactly 1. Listwise losses are exempt.
	if s.comparison.needsCounts && !s.comparison.hasProxies() && s.comparison.loss.Listwise == nil {
		self := s.sum(s.do("select", itself, h, s.constant(h, 0)), 1)
		h = s.do("select", s.compare("EQ", h, s.broadcast(self, h, 0)), s.constant(h, 1), h)
	}
	// label is 1 for a positive, and member is 1 for every pair that takes part in the loss.
	t := pairTable{builder: s.builder, s: h, label: s.convert("f32", positive), member: s.convert("f32", s.do("or", positive, negative))}
	// A loss that ranks the positives gets a list of their columns. It comes in the table that otherwise has the first rows of mixes.
	if s.comparison.loss.listsPositives {
		t.isAnchor = itself
		t.positiveColumns = s.reshape(shardArgument(s, (*shardLoss).firstRowTable), s.anchorCount, s.comparison.firstRowCount)
	}
	// A loss with a margin for each class gets them as a vector. It has proxies, so it is the first term and needs no termKey.
	if s.comparison.loss.Margin != nil {
		t.margin = batchArgument(s, "margins", (*comparison).margins)
	}
	s.cleanLoss, s.dh = s.evaluate(t, cleanPart)
	if s.comparison.loss.anchorIsPositive { // The constant 1 has no gradient.
		s.dh = s.do("select", itself, s.constant(s.dh, 0), s.dh)
	}
	s.mixedLoss = s.constant(s.cleanLoss, 0)
}

// mine is the miner of the multi-similarity loss. It keeps a positive if its similarity is below that of the most similar negative plus
// epsilon. It keeps a negative if its similarity is above that of the least similar positive minus epsilon.
func (s *shardLoss) mine(h, positive, negative tensor) (minedPositive, minedNegative tensor) {
	// bound is epsilon plus the maximum of x within a mask, for each anchor.
	bound := func(mask, x tensor) tensor {
		most := s.reduceMax(s.do("select", mask, x, s.minusInfinity(x)), 1)
		return s.broadcast(s.do("add", most, s.constant(most, s.comparison.loss.epsilon)), x, 0)
	}
	// With negated similarities, the test for negatives has the same form as that for positives.
	minusH := s.do("negate", h)
	minedPositive = s.do("and", positive, s.compare("LT", h, bound(negative, h)))
	minedNegative = s.do("and", negative, s.compare("LT", minusH, bound(positive, minusH)))
	return minedPositive, minedNegative
}
