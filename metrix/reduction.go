package metrix

// Evaluate always takes the mean over all anchors. Any other Reduction is expressed by a factor for each of the four sums, which are the
// positive and the negative part of the clean and of the mixed loss. For a mean over terms, the factor is anchors/terms. So this file
// counts terms: from the labels alone (countTerms), or from the similarities if only the terms above zero count (countClass).
//
// The receiver e is the evaluation of one batch, or a worker, which is one of its threads (evaluation.go). A mix.Weight of 0 means no mixup.
// mix.Rows is set if the mixes come out of the network, and nil if embeddings are mixed.
//
// Classes are numbered densely. e.anchorCounts has the number of anchors of each class in the whole batch, and e.candidateCount(class) that of its
// candidates; len(e.order) counts all candidates. e.memoryRowCount is the number of rows in the cross-batch memory, and e.memoryCounts has
// them by class. e.anchorsAreCandidates is true unless the form has proxies. The range is the anchors that this evaluation covers.

// Factors returns the factors of the sums before the outermost function, for callers that compute the loss elsewhere. Their order is
// clean positive, clean negative, mixed positive, mixed negative. They follow from the labels, so they are not available for a
// form whose reduction is MeanOverNonZero.
func (l *Loss) Factors(b Batch, mix Mix) [4]float64 {
	if l.form.Reduction == MeanOverAnchors && !l.form.MeanOverPresent && !l.form.averagesMixTerms(mix) {
		return [4]float64{1, 1, 1, 1}
	}
	e := &l.e
	// The range of anchors [e.lo, e.hi) is empty, so the batch is only sorted by class and counted, and no similarity is computed.
	e.form, e.mix, e.lo, e.hi, e.differentiate = &l.form, mix, 0, 0, false
	l.sort(b)
	e.network.arrange(l, Gradient{}, b) // This counts the pairs of mix.Rows. No gradient is wanted.
	l.setFactors()
	return [4]float64{e.cleanFactors.positive, e.cleanFactors.negative, e.mixedFactors.positive, e.mixedFactors.negative}
}

// CountsMixes reports whether Loss.Factors depends on the pairs in mix.Rows. If not, these may be left empty.
func (f Form) CountsMixes(mix Mix) bool {
	return f.Reduction == MeanOverTerms || (f.Reduction == MeanOverAnchors && f.averagesMixTerms(mix))
}

// termCounts has a number of terms for each part of the clean and of the mixed loss. A Listwise has only the positive parts.
type termCounts [4]int

// The indices of termCounts.
const (
	cleanPositive = iota
	cleanNegative
	mixedPositive
	mixedNegative
)

// setFactors sets e.cleanFactors and e.mixedFactors, each of which has a factor for the positive and for the negative part. A factor
// is 1 for the mean over all anchors. With MeanOverPresent, the positive one is anchors/present, where an anchor is present if it has a
// positive, or in the mixed loss a mix. It is anchors/terms for a mean over the terms, or over the strictly positive terms.
func (l *Loss) setFactors() {
	e := &l.e
	anchors := 1 / e.anchorShare // the number of anchors of the global batch
	e.cleanFactors, e.mixedFactors = factors{1, 1}, factors{1, 1}
	if l.form.MeanOverPresent {
		e.cleanFactors.positive = ratio(anchors, e.anchorsWithPositive)
		e.mixedFactors.positive = ratio(anchors, e.anchorsWithMix())
	}
	var n termCounts
	switch l.form.Reduction {
	case MeanOverAnchors:
		if l.form.CountsMixes(e.mix) { // Some listwise losses average their mixed terms even under this reduction.
			e.mixedFactors.positive = ratio(anchors, e.countTerms()[mixedPositive])
		}
		return
	case MeanOverTerms:
		n = e.countTerms()
	case MeanOverNonZero:
		// The threads count class by class, each in its own counts. For this reduction, rangeClasses has the anchors of the whole batch.
		l.team.each(len(e.rangeClasses), func(thread, i int) { e.workers[thread].countClass(e.rangeClasses[i]) })
		for _, w := range e.workers {
			for i, c := range w.counts {
				n[i] += c
			}
		}
	}
	e.cleanFactors = factors{ratio(anchors, n[cleanPositive]), ratio(anchors, n[cleanNegative])}
	e.mixedFactors = factors{ratio(anchors, n[mixedPositive]), ratio(anchors, n[mixedNegative])}
}

// averagesMixTerms reports whether the mixed loss is a mean over its terms, whatever the Reduction is. That is so for a Listwise with
// averagesMixes that has several terms for each anchor.
func (f *Form) averagesMixTerms(mix Mix) bool {
	return f.averagesMixes && mix.Weight > 0 && f.Listwise != nil && f.Listwise.Terms != nil
}

// ratio returns a/n, and 0 for n = 0: there is nothing to average.
func ratio(a float64, n int) float64 {
	if n == 0 {
		return 0
	}
	return a / float64(n)
}

// anchorsWithMix returns how many anchors of the whole batch have a mix.
func (e *evaluation) anchorsWithMix() (n int) {
	for class, anchors := range e.anchorCounts {
		if e.pairCount(class) > 0 {
			n += anchors
		}
	}
	return n
}

// pairCount returns the number of pairs that are mixed for each anchor of a class, |M(a)|, computed from the labels. That is the
// number of first partners times that of the negatives. At the input and feature levels every row of the batch is the first partner
// of some mix, if it has a negative (ChoosePairs).
func (e *evaluation) pairCount(class int) int {
	firsts, negatives := e.candidateCount(class), len(e.order)-e.candidateCount(class)
	// A class may be mixed only with a block of rows (Mix.Blocks), which includes its own. An empty block stands for all rows.
	if block := e.classMixes[class].block; block.lo < block.hi {
		negatives = block.hi - block.lo - e.candidateCount(class)
	}
	// The first partners are the anchor alone, or else the candidates of its class, without the anchor if it is one of them.
	switch {
	case e.mixesAnchor(class):
		firsts = 1
	case e.anchorsAreCandidates:
		firsts--
	}
	if e.mix.Memory { // The rows of other classes in the cross-batch memory are negatives too.
		negatives += e.memoryRowCount - e.memoryCounts[class]
	}
	if e.mix.Hardest > 0 { // Only so many of the most similar negatives are mixed.
		negatives = min(negatives, e.mix.Hardest)
	}
	return firsts * negatives
}

// countTerms counts the terms of all anchors of the batch by their labels.
func (e *evaluation) countTerms() (n termCounts) {
	// terms returns the numbers of terms in the positive and in the negative part, for an anchor with so many positives and negatives.
	terms := func(positives, negatives int) (int, int) {
		if e.form.Listwise != nil {
			return e.form.Listwise.Terms(positives, negatives), 0
		}
		return positives, negatives
	}
	self := 0 // an anchor is not its own positive
	if e.anchorsAreCandidates {
		self = 1
	}
	for class, anchors := range e.anchorCounts {
		inBatch, inMemory := e.candidateCount(class), e.memoryCounts[class]
		positives := inBatch + inMemory - self
		negatives := len(e.order) - inBatch + e.memoryRowCount - inMemory
		positiveTerms, negativeTerms := terms(positives, negatives)
		n[cleanPositive] += anchors * positiveTerms
		n[cleanNegative] += anchors * negativeTerms
		if e.mix.Weight == 0 || e.mix.Rows != nil { // Mixes from the network are counted below, for the whole batch.
			continue
		}
		mixes := e.pairCount(class)
		positiveTerms, negativeTerms = terms(mixes, mixes) // a mix is both a positive and a negative
		n[mixedPositive] += anchors * positiveTerms
		n[mixedNegative] += anchors * negativeTerms
	}
	// usedPairs counts the pairs of an anchor and a mixed row that it uses, over the whole batch.
	if e.mix.Weight > 0 && e.mix.Rows != nil {
		n[mixedPositive], n[mixedNegative] = terms(e.network.usedPairs, e.network.usedPairs)
	}
	return n
}

// countClass adds the strictly positive terms of all anchors of a class to e.counts, whatever the range.
func (e *worker) countClass(class layoutClass) {
	f := e.form
	for i := class.anchorLo; i < class.anchorHi; i++ {
		// The view has the anchor's row of similarities, v.h, and the ranges of its columns that are positives and negatives.
		v := e.viewOf(class, i)
		if f.Listwise != nil {
			e.counts[cleanPositive] += e.countList(v)
		} else {
			// p and n are the anchor's similarities with its positives and its negatives, one after the other in the buffer e.s.
			p := pack(e.s, v.h, v.positives)
			n := pack(e.s[len(p):], v.h, v.negatives)
			e.snapDuplicates(e.s[:len(p)+len(n)], v)
			y := e.labels(len(p), len(n)) // This is 1 for each positive, and then 0 for each negative.
			// The miner drops a pair by giving it a label in y that has no weight.
			e.mine(p, n, y)
			// The last argument says how a label weighs a term: a positive by y, and a negative as the form says, usually by 1 - y.
			e.counts[cleanPositive] += f.Positive.countPositive(p, y, byLabel)
			e.counts[cleanNegative] += f.Negative.countPositive(n, y[len(p):], f.negativeWeight())
		}
		if e.mix.Weight == 0 {
			continue
		}
		// The similarities s and the labels y of the anchor's mixes come from the network's outputs, or from mixing the embeddings of its
		// pairs (pairsOf). A Listwise needs all of the latter at once (collect), and other forms take them piece by piece (each).
		switch {
		case e.mix.Rows != nil:
			_, s, y := e.network.rowsUsedBy(e, class, i)
			e.countMixes(s, y)
		case f.Listwise != nil:
			s, y := e.collect(e.pairsOf(v))
			e.countMixes(s, y)
		default:
			e.each(e.pairsOf(v), func(_ int, _ span, s []float64, y []float32) { e.countMixes(s, y) })
		}
	}
}

// snapDuplicates sets the similarities in s of rows that equal the anchor to exactly 1. Such a row has the anchor's similarity with
// itself, which float32 rounding moves away from 1, so the pair would otherwise count as a term above zero.
func (e *evaluation) snapDuplicates(s []float64, v view) {
	if !e.anchorsAreCandidates {
		return
	}
	self := float64(v.h[v.self]) // v.self is the anchor's own column.
	for j, x := range s {
		if x == self {
			s[j] = 1
		}
	}
}

// countMixes adds the strictly positive terms of some mixes to e.counts. s has their similarities with the anchor, and y their labels.
func (e *worker) countMixes(s []float64, y []float32) {
	if e.form.Listwise != nil {
		// The loss's second result is its number of terms above zero. Positives is -1 in a list of mixes.
		_, n := e.form.Listwise.Loss(Neighbors{S: s, Y: y, Positives: -1})
		e.counts[mixedPositive] += n
		return
	}
	e.counts[mixedPositive] += e.form.Positive.countPositive(s, y, byLabel)
	e.counts[mixedNegative] += e.form.Negative.countPositive(s, y, e.form.negativeWeight())
}
