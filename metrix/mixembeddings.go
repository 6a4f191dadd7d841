package metrix

import "math"

// This file evaluates the mixed loss of embedding mixup without forming a mixed row. The similarity of an anchor a to the mix of the
// rows p and n follows from G, the matrix of the similarities among the unmixed rows.
//
// e is the state of the evaluation. e.g is G, and e.dg its gradient; a view's h and dh are the anchor's own similarities and their
// gradient. e.lambda, e.first and e.second have the weights of each mix, at row p and column n. Rows and columns are sorted by class,
// and a run, or span, is a range of adjacent columns. The type worker is the state of one goroutine, not a worker of a run.
//
// P(a) and N(a) are the positives and the negatives of a, and M(a) the pairs that are mixed for it. lam is the weight of a mix's first
// row. The columns of the cross-batch memory follow those of the batch. e.s, e.c and y are reusable buffers of a goroutine's scratch.

// minSquaredLength is the squared length below which a mix of two unit rows has no direction: they are
// opposite to within rounding. Its similarity is 0 with everything and it passes no gradient.
const minSquaredLength = 1e-6

// cancellationLimit is the squared length of a mix below which the length is computed from the rows themselves. The formula with their float32
// similarity would lose most of its digits by cancellation, since that similarity is then near -1.
const cancellationLimit = 1e-2

// prepareMixes fills first, second and lambda for the rows of one class:
//
//	s(a, mix(p,n)) = ( lam G[a,p] + (1-lam) G[a,n] ) / sqrt( lam^2 + (1-lam)^2 + 2 lam (1-lam) G[p,n] )
//
// The denominator does not depend on the anchor, so it is computed once per pair of the batch.
// first is lam and second is 1-lam, each divided by it. The partners of the class are the columns that it may be mixed with.
func (l *Loss) prepareMixes(sc *scratch, class layoutClass) {
	e := &l.e
	partners := e.partnersOf(sc, class)
	for p := class.lo; p < class.hi; p++ {
		// With one lambda for the whole step, e.lambda has a single row, which is filled already.
		lambda := e.lambda.row(min(p, e.lambda.rows-1))
		switch {
		case e.mix.PerPair != nil: // Each pair has its own lambda.
			drawn := sc.y[:len(lambda)]
			// PerPair numbers the rows as the batch does, so its lambdas are permuted into the order of the columns (e.order). The
			// memory rows follow in their own order.
			e.mix.PerPair(drawn, e.order[p])
			for j, i := range e.order {
				lambda[j] = drawn[i]
			}
			copy(lambda[len(e.order):], drawn[len(e.order):])
		case e.mix.Draws != nil: // Each class has its own lambda.
			for _, run := range partners {
				for j := run.lo; j < run.hi; j++ {
					lambda[j] = e.classMixes[class.number].Lambda
				}
			}
		}
		for _, run := range partners {
			l.prepareRun(p, run, lambda)
		}
	}
}

// prepareRun fills first and second for the mixes of row p with a run of columns. lambda is indexed by column.
func (l *Loss) prepareRun(p int, run span, lambda []float32) {
	e := &l.e
	g, first, second := e.g.row(p), e.first.row(p), e.second.row(p)
	for j := run.lo; j < run.hi; j++ {
		lam := float64(lambda[j])
		oneMinusLam := 1 - lam
		squaredLength := lam*lam + oneMinusLam*oneMinusLam + 2*lam*oneMinusLam*float64(g[j])
		if squaredLength < cancellationLimit {
			squaredLength = l.rows.mixSquaredLength(p, j, lam)
		}
		if squaredLength < minSquaredLength {
			first[j], second[j] = 0, 0
			continue
		}
		inverseLength := 1 / math.Sqrt(squaredLength)
		first[j], second[j] = float32(lam*inverseLength), float32(oneMinusLam*inverseLength)
	}
}

// mixSquaredLength returns |lam x_i + (1-lam) x_j|^2. i is a candidate, and j a column: a candidate, or a memory row after them.
func (r *rows) mixSquaredLength(i, j int, lam float64) (sum float64) {
	rowsOfJ := r.candidates
	if j >= rowsOfJ.rows {
		rowsOfJ, j = r.memory.all(), j-rowsOfJ.rows
	}
	rowJ := rowsOfJ.row(j)
	for k, x := range r.candidates.row(i) {
		v := lam*float64(x) + (1-lam)*float64(rowJ[k])
		sum += v * v
	}
	return sum
}

// mixes is M(a): the first rows of its pairs, and the negatives each of them is mixed with. Its fields first and second are these
// columns, whereas the evaluation's matrices of the same names are their weights.
type mixes struct {
	view          // the anchor; it provides h and dh
	first         []span
	second        []span
	firstIsAnchor bool // the first row is the anchor itself, so s(a, a) is the constant 1
}

// pairsOf returns M(a) for the pair type of the anchor's class: P(a) x N(a) or {a} x N(a).
func (e *worker) pairsOf(v view) mixes {
	// The columns from len(e.order) on are memory rows, whose positives are never mixed. mixedNegatives may keep only the hardest
	// negatives. Its result is valid until its next call.
	m := mixes{view: v, first: spansBefore(v.positives, len(e.order)), second: e.mixedNegatives(v)}
	if e.mixesAnchor(v.layoutClass.number) {
		m.firstIsAnchor = true
		m.first = []span{{v.self, v.self + 1}} // self is the anchor's own column.
	}
	return m
}

// mixedTerm returns the anchor's share of the mixed loss, unweighted,
//
//	lm(a) = tau( sig+( SUM_{(v,y)} y rho+(s(a,v)) ) + sig-( SUM_{(v,y)} (1-y) rho-(s(a,v)) ) ),
//
// over the mixes (v, y) of M(a) with their label y = lambda, and adds the mixup's weight times its gradient.
// To store nothing per pair, it goes over the pairs three times, one first row at a time: for the greatest exponent, for the sums, and
// for the gradient.
func (e *worker) mixedTerm(v view) float64 {
	form, m := e.form, e.pairsOf(v)
	similarityRange := emptyExtent()
	e.each(m, func(_ int, _ span, s []float64, _ []float32) { similarityRange.add(s) })
	// The references are the greatest exponents of the two parts. They are subtracted from every exponent, to avoid overflow.
	refPos, refNeg := form.Positive.reference(similarityRange), form.Negative.reference(similarityRange)
	// e.positive and e.negative are buffers, which the method of fills with rho(s) for one part. sum then weighs each mix by its label y
	// in the positive part (byLabel), and by 1-y in the negative one, or by 1 with AllInDenominator.
	var pos, neg float64
	e.each(m, func(_ int, _ span, s []float64, y []float32) {
		pos += e.positive.of(&form.Positive, s, refPos).sum(y, byLabel)
		neg += e.negative.of(&form.Negative, s, refNeg).sum(y, form.negativeWeight())
	})
	// combine applies sig+, sig- and tau. cPos and cNeg are the derivatives of the value with respect to the two sums.
	// mixedFactors turn the mean over all anchors into the mean that the form asks for.
	value, cPos, cNeg := e.combine(e.mixedFactors, Sum{pos, refPos}, Sum{neg, refNeg})
	if !e.differentiate {
		return value
	}
	cPos, cNeg = cPos*e.mix.Weight, cNeg*e.mix.Weight
	e.each(m, func(p int, n span, s []float64, y []float32) {
		// c becomes dL/ds of each mix, to which both parts add.
		c := e.c[:len(s)]
		clear(c)
		e.positive.of(&form.Positive, s, refPos).addSlope(c, y, byLabel, cPos)
		e.negative.of(&form.Negative, s, refNeg).addSlope(c, y, form.negativeWeight(), cNeg)
		e.backward(m, p, n, c, s)
	})
	return value
}

// each calls visit with the similarities and labels of the mixes of first row p with the run n of
// negatives, for every p and n of M(a).
func (e *worker) each(m mixes, visit func(p int, n span, s []float64, y []float32)) {
	for _, firsts := range m.first {
		for p := firsts.lo; p < firsts.hi; p++ {
			similarity := 1.0 // s(a, p)
			if !m.firstIsAnchor {
				similarity = float64(m.h[p])
			}
			lambda := e.lambda.row(min(p, e.lambda.rows-1)) // e.lambda has a single row if the step has one lambda.
			for _, n := range m.second {
				s := e.s[:n.hi-n.lo]
				similarities(s, similarity, m.h[n.lo:n.hi], e.first.row(p)[n.lo:n.hi], e.second.row(p)[n.lo:n.hi])
				visit(p, n, s, lambda[n.lo:n.hi])
			}
		}
	}
}

// similarities writes s(a, mix(p, n)) for one p and a run of n. toFirst is s(a, p), and toSecond has each s(a, n).
func similarities(dst []float64, toFirst float64, toSecond, first, second []float32) {
	toSecond, first, second = toSecond[:len(dst)], first[:len(dst)], second[:len(dst)]
	for j := range dst {
		dst[j] = toFirst*float64(first[j]) + float64(toSecond[j])*float64(second[j])
	}
}

// backward propagates c = dL/ds of the mixes of p with the run n to the similarities they came from:
//
//	ds/dG[a,p] = first,   ds/dG[a,n] = second,   ds/dG[p,n] = -s first second,
//
// the last because first = lam r, second = (1-lam) r with r = 1/|mix| and dr/dG[p,n] = -lam (1-lam) r^3.
func (e *evaluation) backward(m mixes, p int, n span, c, s []float64) {
	first, second := e.first.row(p)[n.lo:n.hi], e.second.row(p)[n.lo:n.hi]
	dAnchorSecond, dFirstSecond := m.dh[n.lo:n.hi], e.dg.row(p)[n.lo:n.hi]
	// Slices of one length let the compiler drop the bounds checks in the loop.
	first, second, dAnchorSecond, dFirstSecond, s =
		first[:len(c)], second[:len(c)], dAnchorSecond[:len(c)], dFirstSecond[:len(c)], s[:len(c)]
	var dAnchorFirst float64
	for j, slope := range c {
		a, b := float64(first[j]), float64(second[j])
		dAnchorFirst += slope * a
		dAnchorSecond[j] += float32(slope * b)
		dFirstSecond[j] -= float32(slope * s[j] * a * b)
	}
	if !m.firstIsAnchor { // s(a, a) is a constant, and has no gradient.
		m.dh[p] += float32(dAnchorFirst)
	}
}
