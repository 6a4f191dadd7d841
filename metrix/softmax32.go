package metrix

import (
	"context"
	"math"
	"slices"
)

// softmax32 evaluates arcface and cosface (softmaxWithMargin) for Form.Float32. With many classes, the general evaluation spends
// much of its time on a normalised copy of the proxies, on a transposition and on exponentials in float64. softmax32 needs none of them.
//
// Its matrix has a row for each class and a column for each anchor, so that vector lanes are anchors. The classes are taken in blocks
// of blockRows. With raw proxies w, unit rows x and the scale c:
//
//	forward   z = c w.x / |w|,  and for each block b:  top_b = max z,  E = e^(z - top_b),  sum_b = SUM E,  without the own class
//	combine   level = log SUM_b sum_b e^top_b,  l = softplus(level - c rho(s_own)),  in float64
//	backward  G = dl/ds / |w| = l' c e^(top_b - level) E / |w|,  dX = G^T W,  dW = G X without its part along w
//
// Here s = w.x / |w| is a similarity, s_own is that with the anchor's own class, rho applies the margin to it, and l is the anchor's loss.
// The three stages run in this order, and overwrite terms, weights and target as the fields' comments say. A block of classes is
// multiplied in tiles of tileRows classes. Blocks and the order of their sums are fixed, so threads change no bit.
//
// The range is the anchors [lo, hi) that a call of evaluate covers. In the other methods, lo and hi are classes. reuseMatrix returns a
// matrix with arbitrary contents in one of the stores. The products of gemm.go add to their result. Their left operand is a strided view,
// which from(i, k) lets begin at that element.
type softmax32 struct {
	margin       marginSoftmax // has the scale c and the function rho
	team         team          // the threads, each with its own buffers for matrix products
	batch        Batch         // the batch of the present call
	inverseNorms []float32     // 1 / |w| of each class's proxy

	anchors matrix    // the embeddings x of the range's anchors
	labels  []int32   // labels of the anchors
	operand packed    // the right operand of the products: the transposed anchors in forward, and the anchors in backward
	terms   matrix    // classes x anchors, padded to whole vectors: the products w.x, then E, and then G
	tops    matrix    // blocks x anchors: top_b
	weights matrix    // blocks x anchors: sum_b, and then the factor that turns E into dl/ds
	target  []float64 // for each anchor: the similarity with its class's proxy, and then dl/ds of that similarity

	// These slices are the memory of the matrices, which later calls reuse.
	termsStore, topsStore, weightsStore, transposedStore, partsStore []float32
}

const (
	// If the squared norms of the proxies and the scale lie between these bounds, float32 holds everything that follows from them.
	leastMagnitude, mostMagnitude = 1e-12, 1e12
	// leastWeight is the factor below which a block gets no gradient from an anchor. It keeps subnormal numbers, which are slow, out
	// of the matrix products.
	leastWeight = 0x1p-50
	// The blocks are divided into parts, each of which has a thread and its own sum of dX. There are at most mostParts, and all but
	// the last have at least leastPartBlocks blocks. Other values change results.
	mostParts, leastPartBlocks = 32, 8
)

// newSoftmax32 returns nil for a form that needs the general evaluation.
func newSoftmax32(f Form, threads int) *softmax32 {
	if !f.Float32 || f.softmax == nil || f.Reduction != MeanOverAnchors || !hasSafeMagnitude(f.softmax.scale) {
		return nil
	}
	s := &softmax32{margin: *f.softmax, team: newTeam(threads)}
	for i := range s.team.buffers {
		s.team.buffers[i].fused = true // The products use fused multiply-adds.
	}
	return s
}

// hasSafeMagnitude reports whether x lies between leastMagnitude and mostMagnitude. It is false for NaN.
func hasSafeMagnitude(x float64) bool { return x > leastMagnitude && x < mostMagnitude }

// takesSoftmax32 reports whether softmax32 can evaluate a batch: it has no mix and no memory, at least two proxies, and a proxy for
// every label.
func takesSoftmax32(b Batch, mix Mix) bool {
	classes := b.Classes()
	withoutProxy := func(label int32) bool { return label < 0 || int(label) >= classes }
	return classes > 1 && mix.Weight == 0 && len(b.MemoryLabels) == 0 && !slices.ContainsFunc(b.Labels, withoutProxy)
}

// proxies returns the batch's raw proxies as a matrix, with a row for each class. It copies nothing.
func (s *softmax32) proxies() matrix { return dense(s.batch.Proxies, s.batch.Classes(), s.batch.Dim) }

// evaluate is Loss.Evaluate in float32. It reports false, and leaves grad alone, if the norm of a proxy is out of range. The
// caller then takes the general evaluation. If ctx ends, the results are incomplete.
func (s *softmax32) evaluate(ctx context.Context, grad Gradient, b Batch, lo, hi int) (v Value, ok bool) {
	if lo == hi {
		return v, true
	}
	s.team.ctx = ctx
	s.batch = b
	s.anchors = dense(b.Embeddings, b.Size(), b.Dim).rowRange(lo, hi)
	s.labels = b.Labels[lo:hi]
	s.forward()
	if slices.Contains(s.inverseNorms, 0) { // invertNorms marks a norm that is out of range by 0.
		return v, false
	}
	value := s.combine()
	if grad.Embeddings != nil { // Anchors are compared only with proxies, so no other row gets a gradient.
		grad.Embeddings = grad.Embeddings[lo*b.Dim : hi*b.Dim]
	}
	s.backward(grad)
	return Value{Clean: value, Total: value}, true
}

// forward computes the norms, E, top_b, sum_b and the similarities with the own proxies.
func (s *softmax32) forward() {
	proxies, width := s.proxies(), padded(s.anchors.rows) // width is the number of anchors, rounded up to whole vectors.
	blocks := (proxies.rows + blockRows - 1) / blockRows
	s.terms = reuseMatrix(&s.termsStore, proxies.rows, width)
	s.tops = reuseMatrix(&s.topsStore, blocks, width)
	s.weights = reuseMatrix(&s.weightsStore, blocks, width)
	s.inverseNorms = resize(s.inverseNorms, proxies.rows)
	s.target = resize(s.target, s.anchors.rows)
	s.operand.pack(s.transposedAnchors(width))
	// Each call handles the block of classes [lo, hi), on the thread with the given number.
	s.team.blocks(proxies.rows, blockRows, func(thread, lo, hi int) {
		clear(s.terms.data[lo*width : hi*width])
		for c := lo; c < hi; c += tileRows {
			end := min(c+tileRows, hi)
			invertNorms(s.inverseNorms[c:end], proxies.rowRange(c, end)) // this also prefetches the next rows
			// This gives the products w.x of the tile's proxies with all anchors.
			s.team.buffers[thread].multiplyPacked(s.terms.rowRange(c, end), proxies.strided().from(c, 0), &s.operand)
		}
		s.eachTarget(lo, hi, func(anchor, class int) {
			s.target[anchor] = float64(s.terms.row(class)[anchor] * s.inverseNorms[class])
			// A logit of minus infinity keeps the anchor's own class out of the block's maximum, and makes its term negligible.
			s.terms.row(class)[anchor] = float32(math.Inf(-1))
		})
		s.exponentiate(lo, hi)
	})
}

// invertNorms writes 1 / |w| of each row, or 0 where that is out of range.
func invertNorms(dst []float32, w matrix) {
	clear(dst)
	for i := range dst {
		squared := float64(dot32(w.row(i), w.row(i)))
		if hasSafeMagnitude(squared) {
			dst[i] = float32(inverseRoot(squared))
		}
	}
}

// transposedAnchors returns the anchors as columns, padded with zeros to width columns.
func (s *softmax32) transposedAnchors(width int) matrix {
	t := reuseMatrix(&s.transposedStore, s.anchors.cols, width)
	clear(t.data)
	for i := range s.anchors.rows {
		for k, v := range s.anchors.row(i) {
			t.data[k*width+i] = v
		}
	}
	return t
}

// eachTarget visits the anchors whose own class is in [lo, hi). anchor is an index among the range's anchors.
func (s *softmax32) eachTarget(lo, hi int, visit func(anchor, class int)) {
	for i, label := range s.labels {
		if lo <= int(label) && int(label) < hi {
			visit(i, int(label))
		}
	}
}

// exponentiate turns the products of the block [lo, hi) into E, and stores the block's top_b and sum_b.
func (s *softmax32) exponentiate(lo, hi int) {
	top, sums := s.tops.row(lo/blockRows), s.weights.row(lo/blockRows)
	for i := range top {
		top[i] = float32(-2 * s.margin.scale) // below every z, and finite also if the block has only the own class
	}
	// The products become the logits z, and top their maximum for each anchor.
	for c := lo; c < hi; c++ {
		scaleAndMax(s.terms.row(c), top, float32(s.margin.scale)*s.inverseNorms[c])
	}
	// The logits become E, and are added to sums.
	clear(sums)
	for c := lo; c < hi; c++ {
		expAndSum(s.terms.row(c), sums, top)
	}
}

// combine returns the range's share of the loss, and leaves its derivatives in weights and target.
func (s *softmax32) combine() (value float64) {
	share := 1 / float64(s.batch.Size())
	factors := make([]float64, s.tops.rows) // e^(top_b - top) of each block, which brings its sum_b to the common maximum
	for i := range s.anchors.rows {
		top := math.Inf(-1)
		for b := range factors {
			top = max(top, float64(s.tops.row(b)[i]))
		}
		for b := range factors {
			factors[b] = float64(s.tops.row(b)[i]) - top
		}
		exp(factors) // This works in place.
		var sum float64
		for b, factor := range factors {
			sum += factor * float64(s.weights.row(b)[i])
		}
		// rho applies the margin of arcface or cosface, and returns its derivative too.
		withMargin, slope := s.margin.rho(s.target[i])
		l, dl := softplus(top + math.Log(sum) - s.margin.scale*withMargin) // The level is top + log(sum), and dl is l'.
		value += share * l
		// dSimilarity is l' c, times the anchor's share of the mean.
		dSimilarity := dl * (share * s.margin.scale)
		// The own class gets -l' c rho'. Another class gets l' c times its share of the sum, which is its E times factor / sum.
		s.target[i] = float64(flushToZero(-dSimilarity * slope))
		for b, factor := range factors {
			s.weights.row(b)[i] = flushToZero(dSimilarity * factor / sum)
		}
	}
	return value
}

// flushToZero rounds a weight to float32, and a negligible one to 0.
func flushToZero(weight float64) float32 {
	if math.Abs(weight) < leastWeight {
		return 0
	}
	return float32(weight)
}

// backward adds the gradients that are asked for. grad.Embeddings has only the rows of the range's anchors.
func (s *softmax32) backward(grad Gradient) {
	if grad.Embeddings == nil && grad.Proxies == nil {
		return
	}
	proxies := s.proxies()
	blocks := s.tops.rows
	// partClasses is the number of classes in a part, which has whole blocks. It does not depend on the number of threads.
	partClasses := max(leastPartBlocks, (blocks+mostParts-1)/mostParts) * blockRows
	// parts has a row for each part, with that part's sum of dX. The rows are added in order at the end.
	parts := reuseMatrix(&s.partsStore, (proxies.rows+partClasses-1)/partClasses, len(grad.Embeddings))
	s.operand.pack(s.anchors)
	s.team.blocks(proxies.rows, partClasses, func(thread, first, end int) {
		threadBuffers, partSum := &s.team.buffers[thread], parts.row(first/partClasses)
		clear(partSum)
		for lo := first; lo < end && s.team.ctx.Err() == nil; lo += blockRows {
			hi := min(lo+blockRows, end)
			s.differentiate(lo, hi)
			if grad.Embeddings != nil {
				// This adds G^T W of the block.
				threadBuffers.multiply(dense(partSum, s.anchors.rows, proxies.cols), s.terms.transposed().from(0, lo), proxies.rowRange(lo, hi).all())
			}
			if grad.Proxies != nil {
				s.backwardProxies(grad.Proxies, threadBuffers, lo, hi)
			}
		}
	})
	for i := range parts.rows {
		addTo(grad.Embeddings, parts.row(i))
	}
}

// differentiate turns E of the block [lo, hi) into G. Each E is multiplied by its anchor's weight for the block, and by 1 / |w|. The
// entry of an anchor's own class comes from target instead.
func (s *softmax32) differentiate(lo, hi int) {
	for c := lo; c < hi; c++ {
		scaleLanes(s.terms.row(c), s.weights.row(lo/blockRows), s.inverseNorms[c])
	}
	s.eachTarget(lo, hi, func(anchor, class int) {
		s.terms.row(class)[anchor] = float32(s.target[anchor]) * s.inverseNorms[class]
	})
}

// backwardProxies adds dW of the block [lo, hi) to dst, a few rows at a time while they are in the L1 cache. threadBuffers
// belong to the calling thread.
func (s *softmax32) backwardProxies(dst []float32, threadBuffers *buffers, lo, hi int) {
	proxies := s.proxies()
	for c := lo; c < hi; c += tileRows {
		d := reuseMatrix(&threadBuffers.block, min(tileRows, hi-c), proxies.cols)
		clear(d.data)
		threadBuffers.multiplyPacked(d, s.terms.strided().from(c, 0), &s.operand) // d = G X
		for i := range d.rows {
			proxy, inverse := proxies.row(c+i), s.inverseNorms[c+i]
			// This adds d - (w.d / |w|^2) w, which is d without its part along the proxy w.
			addRejection(dst[(c+i)*d.cols:], d.row(i), proxy, dot32(proxy, d.row(i))*inverse*inverse)
		}
	}
}
