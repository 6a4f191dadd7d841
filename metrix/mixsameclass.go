package metrix

// virtual is the batch enlarged by the mixes of SameClass. Its order is row i, then the mixes of i with
// every later row of its class, then row i+1 and so on, so that a range of anchors of the batch is
// a range of the enlarged one.
//
//	batch      0        1     2           rows 0 and 2 of one class
//	enlarged   0  0&2   1     2
//
// A mix is lam x_i + (1-lam) x_j and is not put back on the sphere. Its similarity to any row is thus
// the mix of its partners' similarities, which is what the recall@k surrogate calls similarity mixup. It is an anchor
// and a candidate of its class like any other row, and its two partners are among its positives. The loss is
// the mean over the enlarged batch, which has K (K-1)/2 more rows for a class of K.
type virtual struct {
	operator Operator // makes the enlarged batch from the batch
	starts   []int    // for each row of the batch, its index in the enlarged batch; then the size of that batch

	// These fields have an entry, or a row, for each row of the enlarged batch.
	embeddings      []float32
	gradient        []float32
	labels          []int32
	lambda          []float32
	firsts, seconds []int32 // the two rows of the batch that are mixed
}

// Enlarged describes the enlarged batch of SameClass mixing, for callers that compute the loss elsewhere. rows makes the enlarged batch
// from b. starts has the index in it of each row of b, followed by its size. With Batch.ByClass, both follow the order of the classes.
func (m Mix) Enlarged(b Batch) (rows Operator, starts []int) {
	var v virtual
	v.build(b, m)
	return v.operator, v.starts
}

// build lists the rows of the enlarged batch.
func (v *virtual) build(b Batch, mix Mix) {
	v.firsts, v.seconds = v.firsts[:0], v.seconds[:0]
	v.starts, v.labels = resize(v.starts, b.Size()+1), v.labels[:0]
	order := b.order() // This is the batch's own order, unless Batch.ByClass is set.
	for position := range b.Labels {
		i := order.Row(position)
		class := b.Labels[i]
		v.starts[position] = len(v.labels)
		// j = 0 pairs row i with itself. That pair gets the lambda 1 below, and so is the row itself.
		for j, other := range b.Labels[i:] {
			if other == class {
				v.firsts, v.seconds = append(v.firsts, int32(i)), append(v.seconds, int32(i+j))
				v.labels = append(v.labels, class)
			}
		}
	}
	v.starts[b.Size()] = len(v.labels)
	v.lambda = mix.Lambdas(b.Size(), v.firsts, v.seconds)
	v.operator = v.operator[:0]
	for n, i := range v.firsts {
		lambda := v.lambda[n]
		if i == v.seconds[n] {
			lambda = 1
		}
		v.operator = append(v.operator, Pair{i, v.seconds[n], lambda})
	}
}

// evaluateVirtual evaluates the anchors [lo, hi) and their mixes in the enlarged batch.
func (l *Loss) evaluateVirtual(grad Gradient, b Batch, mix Mix, lo, hi int) Value {
	v := &l.virtual
	v.build(b, mix)
	n := len(v.labels) * b.Dim
	v.embeddings = resize(v.embeddings, n)
	v.operator.Apply(v.embeddings, b.Embeddings, b.Dim)
	enlarged := b
	enlarged.Embeddings = v.embeddings
	enlarged.Labels = v.labels
	enlarged.ByClass = false // build has put the rows into that order already.
	enlargedGrad := Gradient{}
	if grad.Embeddings != nil {
		v.gradient = resize(v.gradient, n)
		clear(v.gradient)
		enlargedGrad.Embeddings = v.gradient
	}
	// The mixes are ordinary rows now, so nothing further is mixed.
	value := l.evaluate(enlargedGrad, enlarged, Mix{}, v.starts[lo], v.starts[hi])
	if grad.Embeddings != nil {
		v.operator.Transpose(grad.Embeddings, v.gradient, b.Dim)
	}
	return value
}
