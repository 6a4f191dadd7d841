package metrix

import "github.com/metrixml/metrix/internal/numeric/classorder"

// evaluation is the state of one call of Evaluate: the batch in layout order, the similarities and their gradients. Its buffers are
// reused between calls. A call computes the loss of a range of anchors. The sizes of the matrices are:
//
//	A  the anchors of the range
//	R  the candidates in the classes of those anchors (layout.rangeRows)
//	N  all candidates
//	M  the memory rows, whose columns follow those of the candidates
//
// The matrices are:
//
//	g, dg   R x (N+M)  similarity of candidates, and the loss's gradient with respect to it
//	h, dh   A x (N+M)  similarity of anchors to candidates; views into g and dg where anchors are
//	                   candidates themselves
//	first   R x mixed  lambda / |mix(p, n)|, so that s(a, mix(p, n)) = first h[p] + second h[n];
//	                   mixed columns are N, or N+M where memory rows are mixed too
//	second  R x mixed  (1 - lambda) / |mix(p, n)|
//	lambda  R x mixed, or one row for all where lambda is drawn per step
//
// The layout (layout.go) sorts the candidates by class, and a column is a position in that order. A run, or span, is a range of
// adjacent columns.
type evaluation struct {
	// layout has the anchors, the candidates' order, the number of memory rows (memory), and the runs of each class in the memory (runs).
	layout
	form *Form
	mix  Mix
	// The anchors are themselves candidates in every form without proxies.
	anchorsAreCandidates bool

	lo, hi  int     // range of anchors in the result; the layout has all anchors if the reduction needs them
	classOf []int32 // class of each anchor of the global batch
	sampled []int32 // maps classOf to real class numbers if only a sample of the proxies is used, or is nil; see Batch.Sampled

	byClass       classorder.Order // order of the batch's rows, see Batch.ByClass
	orderedLabels []int32          // the labels from which byClass was computed; empty without Batch.ByClass

	groupColumns [][]span // columns of each group of negatives; empty without Form.GroupClasses, or for a single group

	g, dg, h, dh          matrix
	first, second, lambda matrix
	mixableColumns        int        // the number of leading columns that may be mixed
	differentiate         bool       // gradients are wanted
	classMixes            []classMix // how each class is mixed, by class number

	anchorShare                float64 // 1 / anchors of the global batch: the weight of one anchor in the mean
	cleanFactors, mixedFactors factors
	cleanTerms, mixedTerms     []float64 // each anchor's share of the clean and of the mixed loss, by index in layout.anchors
	// network is the state for mixed rows that went through the network (Mix.Rows).
	network network

	// The stores are the memory behind the matrices of the same names.
	gStore, dgStore, hStore, dhStore     []float32
	firstStore, secondStore, lambdaStore []float32
	workers                              []worker // one for each goroutine
}

// factors multiply the positive and the negative part of an anchor before tau. They turn the mean over all anchors into
// another mean, such as that over terms. A Listwise has one part, which takes the positive factor.
type factors struct{ positive, negative float64 }

// worker is the state of one goroutine, which evaluates one anchor after the other. It has nothing to do with the workers of a run.
// Its methods call their receiver e, as those of the evaluation that it embeds do.
type worker struct {
	*evaluation
	scratch
}

// scratch has the working buffers of one goroutine, O(N) in size.
type scratch struct {
	s, c               []float64 // similarities of one row of pairs, and the gradient with respect to them
	y                  []float32 // the labels of clean pairs; reused for drawn lambdas
	positive, negative terms     // terms of the positive and of the negative part
	negatives          []span
	partners, mixable  []span // the columns that a class is mixed with, and the negatives among them
	viewPositives      []span // P(a) and N(a) of the current view
	viewNegatives      []span
	groupNegativeRuns  []span     // N(a) within a group of negatives
	hardest            []hit      // the negatives that are most similar to the current anchor
	counts             termCounts // numbers of strictly positive terms
	// list and listY are the similarities and labels of all mixes of an anchor, for a Listwise, and slope is their gradient.
	list, slope []float64
	listY       []float32
	// between backs the result of Neighbors.Between.
	between []float64
	dSelf   float64   // dLoss/ds(a, a), see Neighbors
	rowGrad []float64 // gradient with respect to an anchor's row
	used    []int32   // the mixed rows that the current anchor uses
}

// view is what one anchor sees: its row of similarities, P(a) and N(a) as runs of its columns.
type view struct {
	// h and dh are the anchor's rows of similarities and of their gradient. dh is nil if only the value is computed.
	h, dh []float32
	// self is the anchor's own column, where anchors are candidates.
	self                 int
	class                int32 // the anchor's class, as Form.Margin and Neighbors.Class number it
	positives, negatives []span
	layoutClass          layoutClass // where the anchors and the candidates of that class lie in the layout
}

// viewOf returns the view of anchors[i], which belongs to the class own. The view uses scratch, and is valid until the next call.
// The candidates of that class are the columns [own.lo, own.hi), so the negatives lie on both sides of them.
func (e *worker) viewOf(own layoutClass, i int) view {
	v := view{self: e.anchors[i].self, class: e.classOf[e.anchors[i].index], layoutClass: own}
	if e.sampled != nil {
		v.class = e.sampled[v.class]
	}
	// row is the anchor's row of h. Where anchors are candidates, h is a view into g, whose rows go by position.
	row, candidates := i, len(e.order)
	positives, negatives := e.viewPositives[:0], e.viewNegatives[:0]
	if e.anchorsAreCandidates {
		row = v.self
		// The anchor is not its own positive.
		positives = addSpan(positives, own.lo, v.self)
		positives = addSpan(positives, v.self+1, own.hi)
	} else {
		positives = addSpan(positives, own.lo, own.hi)
	}
	negatives = addSpan(negatives, 0, own.lo)
	negatives = addSpan(negatives, own.hi, candidates)
	// The memory rows follow the candidates. Those of the anchor's class are positives, and the rest negatives.
	at := candidates                                // the first column that is in neither list yet
	for _, r := range e.runs[own.runLo:own.runHi] { // the class's runs, counted from the first memory row
		negatives = addSpan(negatives, at, candidates+r.lo)
		positives = addSpan(positives, candidates+r.lo, candidates+r.hi)
		at = candidates + r.hi
	}
	negatives = addSpan(negatives, at, candidates+e.memoryRowCount)
	e.viewPositives, e.viewNegatives = positives, negatives
	v.positives, v.negatives = positives, negatives
	v.h = e.h.row(row)
	if e.differentiate {
		v.dh = e.dh.row(row)
	}
	return v
}

// addSpan appends [lo, hi) unless it is empty.
func addSpan(s []span, lo, hi int) []span {
	if lo >= hi {
		return s
	}
	return append(s, span{lo, hi})
}

// spansBefore returns the runs of s that begin before a column. The runs must be in ascending order, and none may cross the column.
func spansBefore(s []span, column int) []span {
	for i, r := range s {
		if r.lo >= column {
			return s[:i]
		}
	}
	return s
}

// columnsIn returns the number of columns in all runs of s.
func columnsIn(s []span) (n int) {
	for _, r := range s {
		n += r.hi - r.lo
	}
	return n
}

// evaluateClass computes the loss terms and gradients of the anchors of one class. It writes rows of that class only.
func (e *worker) evaluateClass(class layoutClass) {
	for i := class.anchorLo; i < class.anchorHi; i++ {
		e.cleanTerms[i], e.mixedTerms[i] = 0, 0
		// Skip anchors that are in the layout only for the reduction. An anchor's rank is its number in the order that ranges divide.
		if at := e.anchors[i].rank; at < e.lo || at >= e.hi {
			continue
		}
		v := e.viewOf(class, i)
		// Each of the functions below returns the anchor's share of the loss, and accumulates its gradient if that is wanted.
		switch {
		case e.form.Listwise != nil:
			e.cleanTerms[i] = e.cleanList(v)
		case len(e.groupColumns) > 0:
			e.cleanTerms[i] = e.groupedTerm(v)
		default:
			e.cleanTerms[i] = e.cleanTerm(v, 1) // Only groups of negatives need another scale.
		}
		if e.mix.Weight == 0 { // This step has no mixup.
			continue
		}
		// The mixed term is computed from rows that went through the network if there are any, and otherwise from similarities alone.
		switch {
		case e.mix.Rows != nil:
			e.mixedTerms[i] = e.networkTerm(class, i)
		case e.form.Listwise != nil:
			e.mixedTerms[i] = e.mixedList(v)
		default:
			e.mixedTerms[i] = e.mixedTerm(v)
		}
	}
}

// cleanTerm returns the anchor's share of the clean loss,
//
//	l(a) = tau( sig+( SUM_{p in P(a)} rho+(s(a,p)) ) + sig-( SUM_{n in N(a)} rho-(s(a,n)) ) ),
//
// times scale, and adds its gradient to the anchor's row. A positive has label 1, a negative 0.
func (e *worker) cleanTerm(v view, scale float64) float64 {
	f := e.form
	// The similarities of the positives (p) and of the negatives (n) lie side by side in e.s. The labels y and, below, the gradient c
	// have the same order.
	p := pack(e.s, v.h, v.positives)
	n := pack(e.s[len(p):], v.h, v.negatives)
	y := e.labels(len(p), len(n))
	// The miner drops a pair by changing its label in y to one without weight. It returns the extents of the similarities that it keeps.
	keptPos, keptNeg := e.mine(p, n, y)
	// others are the similarities that the negative part sums. Usually these are n. With AllInDenominator they are p and n, as in a
	// softmax. Either way they end where n ends.
	others, yOthers := n, y[len(p):]
	if f.AllInDenominator {
		others, yOthers = e.s[:len(p)+len(n)], y
		keptNeg.join(keptPos)
	}
	// The argument after the labels says how a label weighs a term: byLabel weighs it by y. negativeWeight weighs it by 1 - y, or
	// by 1 with AllInDenominator.
	pos := e.positive.cleanSum(&f.Positive, p, y, byLabel, keptPos)
	neg := e.negative.cleanSum(&f.Negative, others, yOthers, f.negativeWeight(), keptNeg)
	value, cPos, cNeg := e.combine(e.cleanFactors, pos, neg) // cPos and cNeg are the derivatives with respect to pos and neg.
	value *= scale
	if !e.differentiate {
		return value
	}
	// c becomes the gradient with respect to the similarities. addSlope uses the terms that the calls of cleanSum have left.
	c := e.c[:len(p)+len(n)]
	clear(c)
	if !keptPos.empty() {
		e.positive.addSlope(c, y, byLabel, cPos)
	}
	if !keptNeg.empty() {
		e.negative.addSlope(c[len(c)-len(others):], yOthers, f.negativeWeight(), cNeg)
	}
	unpackScaled(v.dh, c, v.positives, scale)
	unpackScaled(v.dh, c[len(p):], v.negatives, scale)
	return value
}

// cleanSum returns SUM w(y) rho(s) over the similarities s with the labels y, with the rho of the part p. kept is the extent, from the
// least to the greatest, of the similarities whose weight is not zero. t keeps the single terms and their slopes, for addSlope.
func (t *terms) cleanSum(p *Part, s []float64, y []float32, w weight, kept extent) Sum {
	if kept.empty() {
		return Sum{}
	}
	// The terms are computed relative to a reference exponent, which the Sum carries, so that exponentials cannot overflow.
	ref := p.reference(kept)
	return Sum{t.of(p, s, ref).sum(y, w), ref}
}

// combine applies sig+, sig- and tau. It returns the anchor's share of the global mean, and the derivatives of that share with respect
// to the values of the two sums. Sigma and tau each return a value and its derivative.
func (e *evaluation) combine(by factors, pos, neg Sum) (value, cPos, cNeg float64) {
	sigPos, dSigPos := e.form.Positive.Sigma(pos)
	sigNeg, dSigNeg := e.form.Negative.Sigma(neg)
	outer, dOuter := e.form.tau(by.positive*sigPos + by.negative*sigNeg)
	dOuter *= e.anchorShare
	return outer * e.anchorShare, dOuter * by.positive * dSigPos, dOuter * by.negative * dSigNeg
}

// labels returns the labels of clean pairs: ones for the positives, followed by zeros for the negatives. It overwrites sc.y.
func (sc *scratch) labels(ones, zeros int) []float32 {
	y := sc.y[:ones+zeros]
	for i := range ones {
		y[i] = 1
	}
	clear(y[ones:])
	return y
}

// pack copies runs of a row to the front of dst, as float64, and returns that part of dst.
func pack(dst []float64, row []float32, spans []span) []float64 {
	n := 0
	for _, s := range spans {
		widen(dst[n:], row[s.lo:s.hi])
		n += s.hi - s.lo
	}
	return dst[:n]
}

// unpack adds c to runs of a row.
func unpack(row []float32, c []float64, spans []span) { unpackScaled(row, c, spans, 1) }

// unpackScaled is the reverse of pack, for gradients. It adds the leading values of c, times scale, to runs of a row, as float32.
func unpackScaled(row []float32, c []float64, spans []span, scale float64) {
	n := 0
	for _, s := range spans {
		addNarrowed(row[s.lo:s.hi], c[n:], scale)
		n += s.hi - s.lo
	}
}
