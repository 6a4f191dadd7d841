package metrix

// This file evaluates a Listwise, a loss that takes all similarities of an anchor at once. The receiver e is the state of one goroutine
// (evaluation.go), and no worker of a run. e.g is the Gram matrix G of the candidates, and e.dg its gradient. e.s, e.c, e.between, e.list,
// e.listY and e.slope are scratch memory. w is the weight of the mixed loss, e.mix.Weight.
//
// A view is what one anchor sees: its row of similarities h, their gradient dh, and its positives and negatives as runs of columns.
// These runs are packed into one slice for the loss, whose gradient is then unpacked into the same columns.

// cleanList returns the anchor's share of the clean loss of a Listwise and adds its gradient.
func (e *worker) cleanList(v view) float64 {
	n := e.neighbors(v)
	// e.anchorShare is 1 over the number of anchors, and the factor turns that mean into the form's reduction.
	scale := e.anchorShare * e.cleanFactors.positive
	if e.differentiate {
		n.DS = e.c[:len(n.S)]
		clear(n.DS)
		e.dSelf = 0
		// In a Virtual form an anchor can be a mix that is shorter than 1, so its similarity with itself has a gradient too.
		if e.anchorsAreCandidates && e.form.Virtual {
			n.dSelf = &e.dSelf
		}
		if e.form.Listwise.Between {
			// The loss reports its gradient with respect to the similarities of positive p with the negatives. That goes to p's row of dG.
			n.AddBetween = func(p int, ds []float64) {
				for i := range ds {
					ds[i] *= scale
				}
				unpack(e.dg.row(column(v.positives, p)), ds, v.negatives)
			}
		}
	}
	value, _ := e.form.Listwise.Loss(n)
	if e.differentiate {
		unpackScaled(v.dh, n.DS, v.positives, scale)
		unpackScaled(v.dh, n.DS[n.Positives:], v.negatives, scale)
		if e.dSelf != 0 {
			v.dh[v.self] += float32(scale * e.dSelf)
		}
	}
	return scale * value
}

// countList returns how many terms of an anchor's loss are above 0.
func (e *worker) countList(v view) int {
	_, terms := e.form.Listwise.Loss(e.neighbors(v))
	return terms
}

// neighbors packs the similarities and labels of an anchor's view into Neighbors, without gradients.
func (e *worker) neighbors(v view) Neighbors {
	// The similarities of the positives come first in e.s, and then those of the negatives.
	positives := len(pack(e.s, v.h, v.positives))
	negatives := len(pack(e.s[positives:], v.h, v.negatives))
	n := Neighbors{S: e.s[:positives+negatives], Y: e.labels(positives, negatives), Positives: positives, Class: v.class}
	if e.anchorsAreCandidates { // The anchor has a column of its own, with its similarity to itself.
		n.shortfall = 1 - float64(v.h[v.self])
	}
	if e.form.Listwise.Between { // The loss also needs the similarities of each positive with the negatives.
		e.between = resize(e.between, negatives)
		n.Between = func(p int) []float64 {
			return pack(e.between, e.g.row(column(v.positives, p)), v.negatives)
		}
	}
	return n
}

// column returns the i-th column of the runs s, or -1 if they have fewer.
func column(s []span, i int) int {
	for _, r := range s {
		if n := r.hi - r.lo; i >= n {
			i -= n
			continue
		}
		return r.lo + i
	}
	return -1
}

// mixedList returns the anchor's unweighted share of the mixed loss of a Listwise, and adds w times its gradient. It keeps the
// similarities of all pairs of one anchor, O(P N), as every positive of such a loss is weighed against all negatives.
func (e *worker) mixedList(v view) float64 {
	m := e.pairsOf(v)
	s, y := e.collect(m)
	value, slope := e.listOf(s, y)
	if slope == nil { // No gradient is wanted.
		return value
	}
	// e.each visits the mixes in the same order as in collect: those of one first row p with one run n of negatives at a time.
	at := 0
	e.each(m, func(p int, n span, s []float64, _ []float32) {
		e.backward(m, p, n, slope[at:at+len(s)], s)
		at += len(s)
	})
	return value
}

// collect returns the similarities and labels of all mixes of an anchor.
func (e *worker) collect(m mixes) (s []float64, y []float32) {
	e.list, e.listY = e.list[:0], e.listY[:0]
	e.each(m, func(_ int, _ span, s []float64, y []float32) {
		e.list, e.listY = append(e.list, s...), append(e.listY, y...)
	})
	return e.list, e.listY
}

// listOf returns an anchor's unweighted share of the mixed loss of a Listwise, for mixes with the similarities s and the labels y.
// If gradients are wanted, slope is w times the derivative of that share with respect to s.
func (e *worker) listOf(s []float64, y []float32) (value float64, slope []float64) {
	n := Neighbors{S: s, Y: y, Positives: -1} // -1 says that S has mixes, which are not divided into positives and negatives.
	if e.differentiate {
		e.slope = resize(e.slope, len(s))
		n.DS = e.slope
		clear(n.DS)
	}
	value, _ = e.form.Listwise.Loss(n)
	scale := e.anchorShare * e.mixedFactors.positive
	for i := range n.DS {
		n.DS[i] *= scale * e.mix.Weight
	}
	return scale * value, n.DS
}
