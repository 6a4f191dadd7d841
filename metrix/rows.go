package metrix

import "slices"

// This file has the two ends of an evaluation of a range of anchors. arrange puts the batch's rows into the order of their classes, and
// backward turns the gradient of the similarities into that of the rows. l.e is the evaluation (evaluation.go), which has the layout and
// the matrices: G has the similarities among the candidates X, and H those of the anchors A with the candidates. e.dg and e.dh are
// their gradients dG and dH. l.team is the threads, and l.team.blocks runs a function in parallel on blocks of blockRows rows.

// rows is the batch in layout order, read in place. The layout sorts the candidates by class, with the classes of the range's anchors
// first. R counts the candidates of those classes (layout.rangeRows), and N counts all candidates.
type rows struct {
	candidates, anchors selection // unit rows; anchors is unused where anchors are candidates
	memory              matrix    // the caller's Batch.Memory, not a copy

	proxyLabels []int32   // class of each proxy
	proxies     []float32 // the proxies, normalised to unit length
	scales      []float64 // 1 / norm of each raw proxy

	anchorIndex  []int     // the row of each anchor in the batch, or among the proxies
	productStore []float32 // the memory behind the result of backwardRows
}

// normalizeProxies normalises the proxies of a batch, once for all its ranges.
func (l *Loss) normalizeProxies(b Batch) {
	r := &l.rows
	r.proxies, r.scales = resize(r.proxies, len(b.Proxies)), resize(r.scales, b.Classes())
	raw, unit := dense(b.Proxies, b.Classes(), b.Dim), dense(r.proxies, b.Classes(), b.Dim)
	l.team.blocks(raw.rows, blockRows, func(_, lo, hi int) {
		// squaredNorms calls the function for each row of the block. A row of zeros gets the scale 0.
		squaredNorms(raw.rowRange(lo, hi), func(i int, row []float32, squared float64) {
			r.scales[lo+i] = inverseRoot(squared)
			scaleRow(unit.row(lo+i), row, r.scales[lo+i])
		})
	})
}

// sort sorts the batch by class for the range's anchors. It builds the layout from the labels, and reads no embedding.
func (l *Loss) sort(b Batch) {
	e, r := &l.e, &l.rows
	e.anchorsAreCandidates = !l.form.UsesProxies()
	anchorLabels, candidateLabels := b.Labels, b.Labels
	// Batch.Classes counts the proxies. A class may have several (Form.Centers), which are adjacent.
	r.proxyLabels = resize(r.proxyLabels, b.Classes())
	for proxy := range r.proxyLabels {
		r.proxyLabels[proxy] = int32(proxy / max(l.form.Centers, 1))
	}
	if l.form.Anchors == Proxy {
		anchorLabels = r.proxyLabels
	}
	if l.form.Candidates == Proxy {
		candidateLabels = r.proxyLabels
	}
	e.classOf, e.sampled = anchorLabels, b.Sampled // Sampled lists the classes of a step with Partial FC, and is nil otherwise.
	lo, hi := e.lo, e.hi                           // This is the range of anchors that the layout is built for.
	if l.form.Reduction == MeanOverNonZero {       // counting the non-zero terms needs every anchor
		lo, hi = 0, len(anchorLabels)
	}
	e.orderByClass(b)
	// e.ranks is the order in which lo and hi count the anchors, and nil is their own order. Batch.ByClass counts them class by
	// class instead, but only in forms without proxies.
	e.ranks = nil
	if e.anchorsAreCandidates {
		e.ranks = e.byClass
	}
	// build makes the layout: e.order has the candidate at each position, and e.anchors has the anchors [lo, hi).
	e.build(anchorLabels, candidateLabels, b.MemoryLabels, lo, hi, e.anchorsAreCandidates)
	e.arrangeMixes(b.Labels)                       // This gives each class of the layout its lambda and its type of pairs.
	e.anchorShare = 1 / float64(len(anchorLabels)) // This is one anchor's weight in the mean over the batch.
}

// orderByClass sets e.byClass, which lists the rows class by class, or is nil without Batch.ByClass. All ranges of a batch share it,
// so it is computed only when the labels differ from e.orderedLabels, for which it was computed last.
func (e *evaluation) orderByClass(b Batch) {
	var labels []int32
	if b.ByClass {
		labels = b.Labels
	}
	if !slices.Equal(labels, e.orderedLabels) {
		e.byClass = b.order()
		e.orderedLabels = append(e.orderedLabels[:0], labels...)
	}
}

// arrange sorts the batch, and makes l.rows a view of its rows in that order. normalizeProxies must have run for this batch.
func (l *Loss) arrange(b Batch) {
	l.sort(b)
	e, r := &l.e, &l.rows
	unitRowsOf := func(kind Kind) matrix {
		if kind == Proxy {
			return dense(r.proxies, b.Classes(), b.Dim)
		}
		return dense(b.Embeddings, b.Size(), b.Dim)
	}
	r.anchorIndex = r.anchorIndex[:0]
	for _, a := range e.anchors {
		r.anchorIndex = append(r.anchorIndex, a.index)
	}
	r.memory = dense(b.Memory, len(b.MemoryLabels), b.Dim)
	r.candidates, r.anchors = unitRowsOf(l.form.Candidates).gather(e.order), unitRowsOf(l.form.Anchors).gather(r.anchorIndex)
}

// destination takes a gradient d with respect to unit rows, and adds its row i to row index[i] of the caller's gradient. For
// proxies it first propagates d back through their normalisation.
type destination func(d matrix, index []int)

// destination returns the destination for rows of a kind, or nil if the caller does not want their gradient.
func (l *Loss) destination(grad Gradient, b Batch, kind Kind) destination {
	switch {
	case kind == Proxy && grad.Proxies != nil:
		proxyGrad, raw := dense(grad.Proxies, b.Classes(), b.Dim), dense(b.Proxies, b.Classes(), b.Dim)
		return func(d matrix, index []int) {
			normalizeBackward(proxyGrad, d, raw, l.rows.scales, func(i int) int { return index[i] })
		}
	case kind == Example && grad.Embeddings != nil:
		return func(d matrix, index []int) {
			for i, at := range index {
				addTo(grad.Embeddings[at*b.Dim:], d.row(i))
			}
		}
	}
	return nil
}

// backward adds to grad the gradient with respect to the rows, which follows from the gradient with respect to the similarities:
//
//	dX = (dG + dG^T) X + dG_M M + dH^T A,   dA = dH X + dH_M M
//
// where dG_M and dH_M are the columns of the memory rows M, which get no gradient.
func (l *Loss) backward(grad Gradient, b Batch) {
	e, r := &l.e, &l.rows
	if addGradient := l.destination(grad, b, l.form.Candidates); addGradient != nil {
		l.backwardCandidates(addGradient)
	}
	addGradient := l.destination(grad, b, l.form.Anchors)
	if addGradient == nil {
		return
	}
	deliver := func(d matrix) {
		l.team.blocks(d.rows, blockRows, func(_, lo, hi int) { addGradient(d.rowRange(lo, hi), r.anchorIndex[lo:hi]) })
	}
	// byMixes is the anchors' gradient from mixed rows that went through the network, and may be empty. Where the anchors are
	// candidates, backwardCandidates has added the rest of their gradient already.
	byMixes := e.network.anchorGradientMatrix()
	if !e.anchorsAreCandidates {
		da := l.backwardRows(e.dh)
		if l.form.Anchors == Proxy { // adds both gradients first, since their sum goes back through the normalisation
			addTo(da.data, byMixes.data)
			byMixes = matrix{}
		}
		deliver(da)
	}
	deliver(byMixes)
}

// backwardRows multiplies a gradient d with respect to similarities by the candidates X, stacked on the memory rows M. The result is
// valid until the next call.
func (l *Loss) backwardRows(d matrix) matrix {
	r := &l.rows
	result := reuseMatrix(&r.productStore, d.rows, r.memory.cols) // memory.cols is Batch.Dim, even without memory rows.
	clear(result.data)
	// multiply adds to result. The columns of d for the candidates come first, and those for the memory rows follow.
	l.team.multiply(result, d.strided(), r.candidates)
	l.team.multiply(result, d.columns(r.candidates.rows, d.cols).strided(), r.memory.all())
	return result
}

// backwardCandidates computes dX and passes it to the destination. It overwrites e.dg, which stores only the first R rows of dG, as
// the others are zero. The transpose of their leading R x R square is added to it, and then they give rows [0, R) of dX. The transpose
// of their columns [R, N) gives rows [R, N). Rows are finished block by block, while they are in the processor's cache.
func (l *Loss) backwardCandidates(addGradient destination) {
	e, r := &l.e, &l.rows
	rangeRows := e.dg.rows
	l.team.symmetrize(e.dg, rangeRows)
	top := l.backwardRows(e.dg) // These are the first R rows of dX, still without dH^T A.
	// finish adds dH^T A, where anchors are not candidates, to the rows of dX from position lo on, and delivers them. scratch
	// is the calling thread's memory for products. from(lo, 0) is the view that begins at row lo.
	finish := func(scratch *buffers, dx matrix, lo int) {
		if !e.anchorsAreCandidates && e.dh.rows > 0 {
			scratch.multiply(dx, e.dh.transposed().from(lo, 0), r.anchors)
		}
		addGradient(dx, e.order[lo:lo+dx.rows])
	}
	// These are the rows [0, R).
	l.team.blocks(rangeRows, blockRows, func(thread, lo, hi int) { finish(&l.team.buffers[thread], top.rowRange(lo, hi), lo) })
	// These are the rows [R, N). lo and hi count from R.
	l.team.blocks(len(e.order)-rangeRows, blockRows, func(thread, lo, hi int) {
		scratch := &l.team.buffers[thread]
		dx := reuseMatrix(&scratch.block, hi-lo, top.cols)
		clear(dx.data)
		if rangeRows > 0 {
			scratch.multiply(dx, e.dg.transposed().from(rangeRows+lo, 0), r.candidates.head(rangeRows))
		}
		finish(scratch, dx, rangeRows+lo)
	})
}
