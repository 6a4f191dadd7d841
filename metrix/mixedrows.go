package metrix

// MixedRows are the embeddings of V mixed examples that went through the network: images mixed at its input, or
// feature maps mixed inside it. Row v is the mix of the batch's rows First[v] and Second[v].
//
// P(a) and N(a) are the positives and the negatives of an anchor a, and Mix.Pairs is PositiveNegative or AnchorNegative.
// An anchor a uses the mixed rows of its own class: the rows whose First is in P(a)
// (PositiveNegative), or is a itself (AnchorNegative), and whose Second is in N(a). Such a row has
// label Lambda: it is a positive of weight Lambda and a negative of weight 1 - Lambda. A proxy
// anchor uses the rows whose First is of its class and whose Second is not. Where proxies are the
// candidates (proxy_nca), the mixed part still compares examples with the mixes of examples,
// as no proxy goes through the network. Proxies then get no gradient from the mixed part.
//
// A range of anchors reads only the mixed rows of its own classes, so the caller may leave the others out. The exception is a form
// whose Reduction is a mean over terms, which needs all rows to count the terms. If a worker owns whole classes, its mixed
// examples thus need not leave it. That does not hold if a class is spread over shards (sampler.Config.Spread).
//
// The loss costs one inner product of length Dim for each anchor and each row that it uses, and twice that for the gradient.
type MixedRows struct {
	Embeddings    []float32 // V x Dim, unit rows
	First, Second []int32   // rows of the global batch
	Lambda        []float32 // share of First, and the label, in [0, 1]
}

// Operator returns the Operator that makes the mixed rows from the rows of the batch.
func (m *MixedRows) Operator() Operator {
	o := make(Operator, len(m.First))
	for v := range o {
		o[v] = Pair{m.First[v], m.Second[v], m.Lambda[v]}
	}
	return o
}

// network is the part of an evaluation (the state of one call of Loss.Evaluate) that deals with MixedRows. It is named after
// the mixes that went through the network, and holds no model. arrange prepares it. Then networkTerm is called for each anchor by a
// worker, which here is one goroutine of the evaluation, and anchorGradientMatrix returns the result.
//
// The range is the anchors that this call evaluates. The evaluation numbers the classes, first those of the range: class number n is
// e.rangeClasses[n], if that exists. e.anchors lists the range's A anchors, by class. The index i of an anchor is its position there,
// and e.anchors[i].index its number in the whole batch.
type network struct {
	rows            *MixedRows // nil if the evaluation has no such mixes
	exampleAnchors  bool       // the anchors are examples and not proxies, so First may be the anchor itself
	dim             int        // length of an embedding
	order           []int32    // indices of the mixed rows, sorted by the class of First, for the classes of the range
	mostRowsOfClass int        // the largest number of mixed rows of one class
	usedPairs       int        // number of pairs of an anchor of the whole batch and a mixed row that it uses, for a mean over terms

	anchors    matrix    // the anchors' rows: the caller's embeddings, or the unit proxies
	mixedGrad  []float32 // the caller's Gradient.Mixed
	anchorGrad []float32 // A x Dim, the gradient with respect to the anchors
	// classOfRow is scratch memory of sortByClass: the class number of each mixed row, or -1 if the range does not use the row.
	classOfRow []int
}

// arrange resets net for an evaluation, keeping only its buffers, and sorts the mixed rows by class. Rows whose two partners are of the
// same class are of no use, and are left out.
func (net *network) arrange(l *Loss, grad Gradient, b Batch) {
	e := &l.e
	*net = network{order: net.order[:0], anchorGrad: net.anchorGrad, classOfRow: net.classOfRow}
	if e.mix.Weight == 0 || e.mix.Rows == nil {
		return
	}
	net.rows, net.dim, net.mixedGrad = e.mix.Rows, b.Dim, grad.Mixed
	net.exampleAnchors = l.form.Anchors == Example
	anchorRows := b.Embeddings
	if !net.exampleAnchors {
		anchorRows = l.rows.proxies // These are scaled to unit length.
	}
	net.anchors = dense(anchorRows, len(anchorRows)/b.Dim, b.Dim)
	net.sortByClass(e, b.Labels)
	if e.differentiate { // Gradients are wanted.
		net.anchorGrad = resize(net.anchorGrad, len(e.anchors)*b.Dim)
		clear(net.anchorGrad)
	}
}

// sortByClass is a stable counting sort of the mixed rows by the class of First. Each class of the range's anchors gets its rows as
// net.order[mixLo:mixHi]. It also counts net.usedPairs, over all classes.
func (net *network) sortByClass(e *evaluation, labels []int32) {
	net.classOfRow = resize(net.classOfRow, len(net.rows.First))
	// The first pass counts the rows of each class in its mixHi, which starts at 0. A class without a number has no anchors.
	for v, first := range net.rows.First {
		net.classOfRow[v] = -1
		classNumber, known := e.classNumbers[labels[first]]
		if !known || labels[first] == labels[net.rows.Second[v]] {
			continue
		}
		net.usedPairs += net.usersOfRow(e, classNumber)
		if classNumber < len(e.rangeClasses) {
			net.classOfRow[v] = classNumber
			e.rangeClasses[classNumber].mixHi++
		}
	}
	// The second pass gives each class its place in net.order, as a range that is still empty.
	start := 0
	for classNumber := range e.rangeClasses {
		class := &e.rangeClasses[classNumber]
		count := class.mixHi
		net.mostRowsOfClass = max(net.mostRowsOfClass, count)
		class.mixLo, class.mixHi = start, start
		start += count
	}
	net.order = resize(net.order, start)
	// The third pass appends each row to its class's range.
	for v, classNumber := range net.classOfRow {
		if classNumber >= 0 {
			net.order[e.rangeClasses[classNumber].mixHi] = int32(v)
			e.rangeClasses[classNumber].mixHi++
		}
	}
}

// usersOfRow returns how many anchors use a mixed row whose First is of class number n. e.anchorCounts has the anchors of each
// class in the whole batch, and e.mixesAnchor says whether the class is mixed by AnchorNegative.
func (net *network) usersOfRow(e *evaluation, n int) int {
	switch {
	case e.mixesAnchor(n):
		return 1 // only First itself
	case net.exampleAnchors:
		return e.anchorCounts[n] - 1 // all of the class except First
	}
	return e.anchorCounts[n] // the proxies of the class
}

// rowsUsedBy lists the mixed rows that anchor i uses, in their order. class is the anchor's class. s has their similarities to
// the anchor, and y their labels. The results use e's scratch, and are valid until the next call.
func (net *network) rowsUsedBy(e *worker, class layoutClass, i int) (used []int32, s []float64, y []float32) {
	anchorIndex := int32(e.anchors[i].index)
	anchorRow := net.anchors.row(int(anchorIndex))
	used = e.used[:0]
	for _, v := range net.order[class.mixLo:class.mixHi] {
		// With AnchorNegative an anchor uses the rows whose First it is, and otherwise those of the other rows of its class.
		isFirst := net.rows.First[v] == anchorIndex
		if net.exampleAnchors && isFirst != e.mixesAnchor(class.number) {
			continue
		}
		n := len(used)
		used = append(used, v)
		e.s[n], e.y[n] = dot64(anchorRow, net.mixedEmbedding(v)), net.rows.Lambda[v]
	}
	e.used = used
	return used, e.s[:len(used)], e.y[:len(used)]
}

// mixedEmbedding returns the embedding of mixed row v.
func (net *network) mixedEmbedding(v int32) []float32 {
	return net.rows.Embeddings[int(v)*net.dim:][:net.dim]
}

// dot64 returns the inner product of two rows in float64, where products of float32 are exact, so
// that every processor gives the same bits.
func dot64(a, b []float32) float64 {
	var s float64
	b = b[:len(a)]
	for k, x := range a {
		s += float64(x) * float64(b[k])
	}
	return s
}

// networkTerm returns the unweighted share of anchor i in the mixed loss, over the mixed rows that it uses. If gradients are wanted, it also
// computes that share's gradient, times Mix.Weight. With c the derivative by the similarity of the anchor a and a mix v, the anchor
// gets c v, and the mix gets c a. One goroutine evaluates all anchors of a class, and only they use its mixed rows, so mixedGrad needs
// no lock.
func (e *worker) networkTerm(class layoutClass, i int) float64 {
	net := &e.network
	used, s, y := net.rowsUsedBy(e, class, i)
	value, slope := e.mixesOf(s, y)
	if slope == nil {
		return value
	}
	a := net.anchors.row(e.anchors[i].index)
	e.rowGrad = resize(e.rowGrad, net.dim) // The anchor's gradient is summed here, in float64.
	clear(e.rowGrad)
	for j, v := range used {
		c := slope[j]
		for k, x := range net.mixedEmbedding(v) {
			e.rowGrad[k] += c * float64(x)
		}
		if net.mixedGrad != nil {
			gradOfMix := net.mixedGrad[int(v)*net.dim:][:net.dim]
			for k, x := range a {
				gradOfMix[k] += float32(c * float64(x))
			}
		}
	}
	for k, x := range e.rowGrad {
		net.anchorGrad[i*net.dim+k] = float32(x)
	}
	return value
}

// mixesOf returns an anchor's unweighted share of the mixed loss, for mixes with the similarities s and the labels y.
// If gradients are wanted, slope is Mix.Weight times the derivative of that share with respect to s. Otherwise it is nil.
func (e *worker) mixesOf(s []float64, y []float32) (value float64, slope []float64) {
	f := e.form
	if f.Listwise != nil { // Such a loss is one function of all similarities, and has no two sums.
		return e.listOf(s, y)
	}
	// The terms are taken relative to the greatest exponent of each part, so that exponentials cannot overflow. An extent
	// is the least and the greatest similarity, from which reference finds that exponent. A Sum is Value * e^Log.
	similarityRange := emptyExtent()
	similarityRange.add(s)
	refPos, refNeg := f.Positive.reference(similarityRange), f.Negative.reference(similarityRange)
	// These are the two sums of the mixed loss: of y rho+(s), and of (1-y) rho-(s). combine applies sig+, sig- and tau to them, and
	// cPos and cNeg are the derivatives of the result by the two sums. of computes the terms rho(s) and keeps them in e.positive or
	// e.negative, where addSlope finds them later. byLabel weighs a term by y, and negativeWeight usually by 1-y. mixedFactors
	// adapt the two parts to the form's Reduction.
	pos := Sum{e.positive.of(&f.Positive, s, refPos).sum(y, byLabel), refPos}
	neg := Sum{e.negative.of(&f.Negative, s, refNeg).sum(y, f.negativeWeight()), refNeg}
	value, cPos, cNeg := e.combine(e.mixedFactors, pos, neg)
	if !e.differentiate {
		return value, nil
	}
	slope = e.c[:len(s)] // e.c is scratch memory, so slope is valid until the next call.
	clear(slope)
	e.positive.addSlope(slope, y, byLabel, cPos*e.mix.Weight)
	e.negative.addSlope(slope, y, f.negativeWeight(), cNeg*e.mix.Weight)
	return value, slope
}

// anchorGradientMatrix returns anchorGrad, in the order of e.anchors. It has no rows if no mixes went through the network.
func (net *network) anchorGradientMatrix() matrix {
	if net.rows == nil {
		return matrix{}
	}
	return dense(net.anchorGrad, len(net.anchorGrad)/net.dim, net.dim)
}
