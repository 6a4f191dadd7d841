package metrix

// Factors returns the factors of the sums before the outermost function, for callers that compute the loss elsewhere. Their order is
// clean positive, clean negative, mixed positive, mixed negative. They follow from the labels, so they are not available for a
// form whose reduction is MeanOverNonZero.
func (l *Loss) Factors(b Batch, mix Mix) [4]float64 {
	if l.form.Reduction == MeanOverAnchors && !l.form.MeanOverPresent && !l.form.averages(mix) {
		return [4]float64{1, 1, 1, 1}
	}
	e := &l.e
	// The range of anchors is empty, so the batch is only sorted and counted, and no similarity is computed.
	e.form, e.mix, e.lo, e.hi, e.differentiate = &l.form, mix, 0, 0, false
	l.sort(b)
	e.network.arrange(l, Gradient{}, b)
	l.reduce()
	return [4]float64{e.cleanBy.positive, e.cleanBy.negative, e.mixedBy.positive, e.mixedBy.negative}
}

// CountsMixes reports whether Loss.Factors depends on the pairs in mix.Rows. If not, these may be left empty.
func (f Form) CountsMixes(mix Mix) bool {
	return f.Reduction == MeanOverTerms || f.Reduction == MeanOverAnchors && f.averages(mix)
}

// reduce sets the factors of the two parts. A factor is 1 for the mean over all anchors. It is anchors/present for a
// mean over the anchors that have a positive (in the mixed part, that have a mix). It is anchors/terms
// for a mean over the terms, or over the strictly positive terms.
func (l *Loss) reduce() {
	e := &l.e
	anchors := 1 / e.share
	e.cleanBy, e.mixedBy = factors{1, 1}, factors{1, 1}
	if l.form.MeanOverPresent {
		e.cleanBy.positive, e.mixedBy.positive = ratio(anchors, e.present), ratio(anchors, e.mixing())
	}
	// n counts the terms in the order of Factors: clean positive, clean negative, mixed positive, mixed negative.
	var n [4]int
	switch l.form.Reduction {
	case MeanOverAnchors:
		if l.form.CountsMixes(e.mix) {
			e.mixedBy.positive = ratio(anchors, e.countTerms()[2])
		}
		return
	case MeanOverTerms:
		n = e.countTerms()
	case MeanOverNonZero:
		l.team.each(len(e.groups), func(thread, i int) { e.workers[thread].countGroup(e.groups[i]) })
		for _, sc := range e.workers {
			for i, c := range sc.counts {
				n[i] += c
			}
		}
	}
	e.cleanBy = factors{ratio(anchors, n[0]), ratio(anchors, n[1])}
	e.mixedBy = factors{ratio(anchors, n[2]), ratio(anchors, n[3])}
}

// averages reports whether the form takes the mean over the terms of a mix, whatever its Reduction is.
func (f *Form) averages(mix Mix) bool {
	return f.averagesMixes && mix.Weight > 0 && f.Listwise != nil && f.Listwise.Terms != nil
}

// ratio returns a/n, and 0 for n = 0: there is nothing to average.
func ratio(a float64, n int) float64 {
	if n == 0 {
		return 0
	}
	return a / float64(n)
}

// mixing returns how many anchors of the whole batch have a mix.
func (e *evaluation) mixing() (n int) {
	for class, anchors := range e.classes {
		if e.pairCount(class) > 0 {
			n += anchors
		}
	}
	return n
}

// pairCount returns |M(a)| of the anchors of a class, computed from the labels. At the input and feature levels every row
// of the batch is the first partner of some mix, if it has a negative (ChoosePairs). e.size counts the candidates of a class,
// len(e.order) all candidates, and e.remembered the memory rows of a class.
func (e *evaluation) pairCount(class int) int {
	firsts, negatives := e.size(class), len(e.order)-e.size(class)
	if block := e.classMixes[class].block; block.lo < block.hi {
		negatives = block.hi - block.lo - e.size(class)
	}
	// The first partners are the anchor alone, or else the candidates of its class, without the anchor if it is one of them (e.own).
	switch {
	case e.mixesAnchor(class):
		firsts = 1
	case e.own:
		firsts--
	}
	if e.mix.Memory {
		negatives += e.memory - e.remembered[class]
	}
	if e.mix.Hardest > 0 {
		negatives = min(negatives, e.mix.Hardest)
	}
	return firsts * negatives
}

// countTerms counts the terms of all anchors of the batch by their labels, in the order of Factors. e.classes has the number of
// anchors of each class. With mixed rows from the network, e.network.used counts the pairs of an anchor and a row that it uses.
func (e *evaluation) countTerms() (n [4]int) {
	terms := func(positives, negatives int) (int, int) {
		if e.form.Listwise != nil {
			return e.form.Listwise.Terms(positives, negatives), 0
		}
		return positives, negatives
	}
	own := 0
	if e.own {
		own = 1
	}
	for class, anchors := range e.classes {
		size, remembered := e.size(class), e.remembered[class]
		p, q := terms(size+remembered-own, len(e.order)-size+e.memory-remembered)
		n[0], n[1] = n[0]+anchors*p, n[1]+anchors*q
		if e.mix.Weight == 0 || e.mix.Rows != nil {
			continue
		}
		mixes := e.pairCount(class)
		p, q = terms(mixes, mixes)
		n[2], n[3] = n[2]+anchors*p, n[3]+anchors*q
	}
	if e.mix.Weight > 0 && e.mix.Rows != nil {
		n[2], n[3] = terms(e.network.used, e.network.used)
	}
	return n
}

// countGroup counts the strictly positive terms of all anchors of a class, whatever the range.
func (e *worker) countGroup(g group) {
	f := e.form
	for i := g.a0; i < g.a1; i++ {
		v := e.viewOf(g, i)
		if f.Listwise != nil {
			e.counts[0] += e.countList(v)
		} else {
			p := pack(e.s, v.h, v.positives)
			n := pack(e.s[len(p):], v.h, v.negatives)
			e.snapDuplicates(e.s[:len(p)+len(n)], v)
			y := e.labels(len(p), len(n))
			// The miner drops a pair by giving it a label in y that has no weight.
			e.mine(p, n, y)
			e.counts[0] += f.Positive.countPositive(p, y, byLabel)
			e.counts[1] += f.Negative.countPositive(n, y[len(p):], f.negativeWeight())
		}
		switch {
		case e.mix.Weight == 0:
		case e.mix.Rows != nil:
			_, s, y := e.network.row(e, g, i)
			e.countMixes(s, y)
		case f.Listwise != nil:
			s, y := e.collect(e.pairsOf(v))
			e.countMixes(s, y)
		default:
			e.each(e.pairsOf(v), func(_ int, _ span, s []float64, y []float32) { e.countMixes(s, y) })
		}
	}
}

// snapDuplicates sets the similarity with rows that equal the anchor to exactly 1. It equals the anchor's similarity with itself,
// which float32 rounding moves away from 1, so the pair would otherwise count as a term above zero.
func (e *evaluation) snapDuplicates(s []float64, v view) {
	if !e.own {
		return
	}
	self := float64(v.h[v.self])
	for j, x := range s {
		if x == self {
			s[j] = 1
		}
	}
}

// countMixes counts the strictly positive terms of mixes.
func (e *worker) countMixes(s []float64, y []float32) {
	if e.form.Listwise != nil {
		_, n := e.form.Listwise.Loss(Neighbors{S: s, Y: y, Positives: -1})
		e.counts[2] += n
		return
	}
	e.counts[2] += e.form.Positive.countPositive(s, y, byLabel)
	e.counts[3] += e.form.Negative.countPositive(s, y, e.form.negativeWeight())
}
