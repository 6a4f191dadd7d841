package metrix

import "slices"

// This file has the two ends of an evaluation of a range of anchors. arrange puts the batch's rows into the order of their classes, and
// backward turns the gradient of the similarities into that of the rows. l.e is the evaluation (evaluation.go), which has the layout and
// the matrices: G has the similarities among the candidates X, and H those of the anchors A with the candidates.

// rows is the batch in layout order, read in place. The layout sorts the candidates by class, with the classes of the range's anchors
// first. R counts the candidates of those classes (layout.rangeRows), and N counts all candidates.
type rows struct {
	candidates, anchors selection // unit rows; anchors is unused where anchors are candidates
	memory              matrix    // the caller's Batch.Memory, not a copy

	labels  []int32   // class of each proxy
	proxies []float32 // the proxies, normalised to unit length
	scales  []float64 // 1 / norm of each raw proxy

	anchorIndex []int     // the row of each anchor in the batch, or among the proxies
	result      []float32 // the memory behind the result of backwardRows
}

// normalizeProxies normalises the proxies of a batch, once for all its ranges.
func (l *Loss) normalizeProxies(b Batch) {
	r := &l.rows
	r.proxies, r.scales = resize(r.proxies, len(b.Proxies)), resize(r.scales, b.Classes())
	raw, unit := dense(b.Proxies, b.Classes(), b.Dim), dense(r.proxies, b.Classes(), b.Dim)
	l.team.blocks(raw.rows, blockRows, func(_, lo, hi int) {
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
	r.labels = resize(r.labels, b.Classes())
	for proxy := range r.labels {
		r.labels[proxy] = int32(proxy / max(l.form.Centers, 1))
	}
	if l.form.Anchors == Proxy {
		anchorLabels = r.labels
	}
	if l.form.Candidates == Proxy {
		candidateLabels = r.labels
	}
	e.classOf, e.sampled = anchorLabels, b.Sampled
	lo, hi := e.lo, e.hi
	if l.form.Reduction == MeanOverNonZero { // counting the non-zero terms needs every anchor
		lo, hi = 0, len(anchorLabels)
	}
	e.orderByClass(b)
	// Ranges count the anchors class by class (Batch.ByClass) only in forms without proxies. nil is the anchors' own order.
	e.ranks = nil
	if e.anchorsAreCandidates {
		e.ranks = e.byClass
	}
	e.build(anchorLabels, candidateLabels, b.MemoryLabels, lo, hi, e.anchorsAreCandidates)
	e.arrangeMixes(b.Labels)
	e.share = 1 / float64(len(anchorLabels))
}

// orderByClass sets e.byClass. All ranges of a batch share it, so it is computed only when the labels have changed.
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

// arrange sorts the batch and selects its rows in that order.
func (l *Loss) arrange(b Batch) {
	l.sort(b)
	e, r := &l.e, &l.rows
	of := func(kind Kind) matrix {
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
	r.candidates, r.anchors = of(l.form.Candidates).gather(e.order), of(l.form.Anchors).gather(r.anchorIndex)
}

// destination takes a gradient d with respect to unit rows, and adds its row i to row index[i] of the caller's gradient. For
// proxies it first propagates d back through their normalisation.
type destination func(d matrix, index []int)

// destination returns the destination for rows of a kind, or nil if the caller does not want their gradient.
func (l *Loss) destination(grad Gradient, b Batch, kind Kind) destination {
	switch {
	case kind == Proxy && grad.Proxies != nil:
		to, raw := dense(grad.Proxies, b.Classes(), b.Dim), dense(b.Proxies, b.Classes(), b.Dim)
		return func(d matrix, index []int) {
			normalizeBackward(to, d, raw, l.rows.scales, func(i int) int { return index[i] })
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
	if to := l.destination(grad, b, l.form.Candidates); to != nil {
		l.backwardCandidates(to)
	}
	to := l.destination(grad, b, l.form.Anchors)
	if to == nil {
		return
	}
	deliver := func(d matrix) {
		l.team.blocks(d.rows, blockRows, func(_, lo, hi int) { to(d.rowRange(lo, hi), r.anchorIndex[lo:hi]) })
	}
	// byMixes is the anchors' gradient from mixed rows that went through the network, and may be empty. Where the anchors are
	// candidates, backwardCandidates has added the rest of their gradient already.
	byMixes := e.network.gradient()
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

// backwardRows returns d [X; M] for a gradient d with respect to similarities. It is valid until the next call.
func (l *Loss) backwardRows(d matrix) matrix {
	r := &l.rows
	result := claim(&r.result, d.rows, r.memory.cols)
	clear(result.data)
	// multiply adds to result. The columns of d for the candidates come first, and those for the memory rows follow.
	l.team.multiply(result, d.strided(), r.candidates)
	l.team.multiply(result, d.columns(r.candidates.rows, d.cols).strided(), r.memory.all())
	return result
}

// backwardCandidates computes dX and passes it to the destination. Only the first R rows of dG are not zero. Their leading square is
// made symmetric in place, and then they give rows [0, R) of the result. The transpose of their other columns gives rows [R, N).
// Rows are finished block by block, while they are in the cache.
func (l *Loss) backwardCandidates(to destination) {
	e, r := &l.e, &l.rows
	rangeRows := e.dg.rows
	l.team.symmetrize(e.dg, rangeRows)
	top := l.backwardRows(e.dg)
	// finish adds dH^T A, where anchors are not candidates, to the rows of dX from position lo on, and delivers them.
	finish := func(w *buffers, dx matrix, lo int) {
		if !e.anchorsAreCandidates && e.dh.rows > 0 {
			w.multiply(dx, e.dh.transposed().from(lo, 0), r.anchors)
		}
		to(dx, e.order[lo:lo+dx.rows])
	}
	// These are the rows [0, R).
	l.team.blocks(rangeRows, blockRows, func(thread, lo, hi int) { finish(&l.team.buffers[thread], top.rowRange(lo, hi), lo) })
	// These are the rows [R, N). lo and hi count from R.
	l.team.blocks(len(e.order)-rangeRows, blockRows, func(thread, lo, hi int) {
		w := &l.team.buffers[thread]
		dx := claim(&w.block, hi-lo, top.cols)
		clear(dx.data)
		if rangeRows > 0 {
			w.multiply(dx, e.dg.transposed().from(rangeRows+lo, 0), r.candidates.head(rangeRows))
		}
		finish(w, dx, rangeRows+lo)
	})
}
