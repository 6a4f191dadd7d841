package metrix

import (
	"cmp"
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/message/errprefix"
)

// Loss evaluates one form. It keeps its workspace, O(B^2) floats for a batch of B rows (or O(C B) with C proxies),
// between calls and is used by one goroutine at a time.
type Loss struct {
	form Form
	team team       // the threads
	e    evaluation // the state of the call in progress
	rows rows       // the normalised proxies, and the anchors and candidates in the order of the classes
	// virtual is the workspace of forms whose mixes join the batch as rows (Form.Virtual).
	virtual virtual
	softmax *softmax32 // the fast path for a softmax over proxies; nil unless the form is evaluated in float32
}

// New returns a Loss that computes on up to threads goroutines, threads >= 1.
func New(form Form, threads int) (*Loss, error) {
	if err := form.validate(); err != nil {
		return nil, err
	}
	return &Loss{form: form, team: newTeam(threads), softmax: newSoftmax32(form, threads)}, nil
}

// Form returns the form that l evaluates.
func (l *Loss) Form() Form { return l.form }

// Evaluate returns the share that the anchors [lo, hi) have in the loss of the global batch,
//
//	E = mean over all anchors of [ l(a) + w lm(a) ],
//
// where l is the clean loss, lm the mixed loss and w is mix.Weight. It adds the share's gradient to grad.
// Shares and gradients of ranges that cover [0, NumAnchors)
// sum to those of the whole; a range costs the similarities of its own classes only. The gradient
// takes rows as unit vectors: only its part tangential to a row has meaning, which is what
// NormalizeBackward passes on.
//
// An anchor without positives, or without negatives, adds 0 for the part it lacks and still counts
// in the mean.
//
// It is an error if the lengths or the range do not fit the batch, if a row is not of unit length, or if the form cannot compute the mix,
// as at LevelFeature without Mix.Rows.
func (l *Loss) Evaluate(grad Gradient, b Batch, mix Mix, lo, hi int) (Value, error) {
	evaluate, err := l.Prepare(context.Background(), b, mix)
	if err != nil {
		return Value{}, err
	}
	return evaluate(grad, lo, hi)
}

// Prepare checks a batch and normalises its proxies, once for all ranges of its anchors. The function that it returns is Evaluate
// for one range. It is valid while the batch is unchanged, and until l gets another batch. With Form.Float32, invalid proxies may
// be reported by the returned function instead of by Prepare.
//
// Prepare and the returned function poll ctx between small pieces of work, and return its error once it has ended. grad is
// then undefined.
func (l *Loss) Prepare(ctx context.Context, b Batch, mix Mix) (func(grad Gradient, lo, hi int) (Value, error), error) {
	l.team.ctx = ctx // The threads poll it between their tasks.
	if err := b.checkShape(); err != nil {
		return nil, err
	}
	if err := cmp.Or(b.checkHasProxies(&l.form), l.checkRows(b, mix)); err != nil {
		return nil, err
	}
	evaluate, err := l.prepare(ctx, b, mix)
	if err != nil {
		return nil, err
	}
	return func(grad Gradient, lo, hi int) (Value, error) {
		// checkRangeAndGradient refuses a range outside the anchors, and buffers in grad that are too short.
		if err := checkRangeAndGradient(&l.form, grad, b, mix, lo, hi); err != nil {
			return Value{}, err
		}
		return evaluate(grad, lo, hi)
	}, nil
}

// prepare is Prepare without its checks.
func (l *Loss) prepare(ctx context.Context, b Batch, mix Mix) (func(grad Gradient, lo, hi int) (Value, error), error) {
	// The fast float32 softmax takes only batches without mixup and memory.
	if l.softmax == nil || !takesSoftmax32(b, mix) {
		return l.prepareGeneral(ctx, b, mix)
	}
	return func(grad Gradient, lo, hi int) (Value, error) {
		v, ok := l.softmax.evaluate(ctx, grad, b, lo, hi)
		if ok {
			return v, ctx.Err()
		}
		// The norm of a proxy is out of range for float32. The general evaluation either copes with it or reports it.
		evaluate, err := l.prepareGeneral(ctx, b, mix)
		if err != nil {
			return v, err
		}
		return evaluate(grad, lo, hi)
	}, ctx.Err()
}

// prepareGeneral is Prepare for any form, after the rows have been checked.
func (l *Loss) prepareGeneral(ctx context.Context, b Batch, mix Mix) (func(grad Gradient, lo, hi int) (Value, error), error) {
	l.normalizeProxies(b) // This fills l.rows.scales, and leaves b as it is.
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	// A scale is 1 over the norm of a proxy. If one is not positive, or is NaN, checkProxies finds that proxy and returns the error.
	if slices.ContainsFunc(l.rows.scales, func(s float64) bool { return !(s > 0) }) {
		return nil, b.checkProxies()
	}
	return func(grad Gradient, lo, hi int) (v Value, _ error) {
		if lo == hi {
			return Value{}, ctx.Err()
		}
		if mix.Weight > 0 && l.form.Virtual { // The mixes join the batch as further rows.
			v = l.evaluateVirtual(grad, b, mix, lo, hi)
		} else {
			v = l.evaluate(grad, b, mix, lo, hi)
		}
		return v, ctx.Err()
	}, nil
}

// Check runs the checks of Evaluate for callers that compute the loss elsewhere, such as on a GPU. It refuses rows that are not of
// unit length, and proxies without a direction, both of which occur when training diverges. b may have only some of the batch's rows.
func (l *Loss) Check(b Batch, mix Mix) error {
	if err := b.checkDim(); err != nil {
		return err
	}
	if err := l.checkRows(b, mix); err != nil {
		return err
	}
	return b.checkProxies()
}

// checkRows is Check without the check of the proxies' values.
func (l *Loss) checkRows(b Batch, mix Mix) error {
	if err := checkUnit("embedding", b.Embeddings, b.Dim); err != nil {
		return err
	}
	// These refuse a mix that the form cannot compute, a class whose rows are mixed differently, and groups of negatives with a memory.
	if err := cmp.Or(mix.check(&l.form, b), mix.checkClasses(b), b.checkGroups(&l.form)); err != nil {
		return err
	}
	if mix.Weight > 0 && mix.Rows != nil {
		if err := checkUnit("mixed", mix.Rows.Embeddings, b.Dim); err != nil {
			return err
		}
	}
	// b.Classes counts the proxies, of which each class has Centers. Sampled lists the classes of a step with Partial FC.
	if n := l.form.Centers; n > 1 && b.Classes()%n != 0 {
		return errprefix.Metrix.Errorf("form %q has %d proxies for each class, and %d in all; see Form.NumProxies", l.form.Name, n, b.Classes())
	}
	if b.Sampled != nil && l.form.NumProxies(len(b.Sampled)) != b.Classes() {
		return errprefix.Metrix.Errorf("%d classes are sampled, which does not fit %d proxies; see Form.NumProxies", len(b.Sampled), b.Classes())
	}
	return nil
}

// evaluate is Evaluate without its checks.
// It sorts the batch by class, computes the similarities and the factors of the reduction, evaluates the classes in parallel, and
// takes the gradient from the similarities back to the rows.
func (l *Loss) evaluate(grad Gradient, b Batch, mix Mix, lo, hi int) Value {
	e := &l.e
	e.form, e.mix, e.lo, e.hi = &l.form, mix, lo, hi
	e.differentiate = grad.Embeddings != nil || grad.Proxies != nil || grad.Mixed != nil
	l.arrange(b)                  // sorts the batch by class, and fills l.rows and the layout of e, such as order, anchors and rangeClasses
	e.groupNegatives(b.Labels)    // lists the columns of each group, if the form divides the classes into groups
	e.network.arrange(l, grad, b) // sorts the mixes that have gone through the network (Mix.Rows), if there are any
	l.compare()
	l.setFactors() // sets the factors of the reduction
	// rangeClasses are the classes of the anchors of the range. A worker is the scratch memory of one thread.
	l.team.each(len(e.rangeClasses), func(thread, i int) { e.workers[thread].evaluateClass(e.rangeClasses[i]) })
	if e.differentiate {
		l.backward(grad, b)
	}
	return e.value()
}

// compare computes the similarities and, for embedding mixup, the coefficients of every mixed pair. The type evaluation
// describes the matrices: g compares candidates with each other, h anchors with candidates, and dg and dh are their gradients.
func (l *Loss) compare() {
	e, r := &l.e, &l.rows
	mixesEmbeddings := e.mix.Weight > 0 && e.mix.Rows == nil
	// The columns are the batch's candidates, which e.order lists by class, and then the e.memoryRowCount rows of the cross-batch memory.
	columns := len(e.order) + e.memoryRowCount
	e.mixableColumns = len(e.order)
	if e.mix.Memory {
		e.mixableColumns = columns
	}
	e.g, e.dg = matrix{}, matrix{}
	// g is needed if the anchors are themselves candidates, and for the lengths of mixes. It has rows only for the
	// e.rangeRows candidates in the classes of the range's anchors.
	if e.anchorsAreCandidates || mixesEmbeddings {
		e.g = reuseMatrix(&e.gStore, e.rangeRows, columns)
		// gram fills the candidates' columns with the products of the first rangeRows candidates with all. similarities(dst, a, b) writes
		// a b^T, here to the memory's columns.
		l.team.gram(e.g, r.candidates)
		l.team.similarities(e.g.columns(len(e.order), columns), r.candidates.head(e.rangeRows), r.memory.all())
		e.dg = e.zeroedGradient(&e.dgStore, e.rangeRows, columns)
	}
	// If the anchors are candidates, g already has their similarities.
	e.h, e.dh = e.g, e.dg
	if !e.anchorsAreCandidates {
		e.h = reuseMatrix(&e.hStore, len(e.anchors), columns)
		l.team.similarities(e.h, r.anchors, r.candidates)
		l.team.similarities(e.h.columns(len(e.order), columns), r.anchors, r.memory.all())
		e.dh = e.zeroedGradient(&e.dhStore, len(e.anchors), columns)
	}
	e.cleanTerms, e.mixedTerms = resize(e.cleanTerms, len(e.anchors)), resize(e.mixedTerms, len(e.anchors))
	e.sizeWorkers(l.team.threads(), max(columns, e.network.mostRowsOfClass)) // A worker also holds the similarities to the mixes of Mix.Rows.
	if mixesEmbeddings {
		e.sizeMixMatrices()
		// prepareMixes fills these matrices for the rows of one class.
		l.team.each(len(e.rangeClasses), func(thread, i int) { l.prepareMixes(&e.workers[thread].scratch, e.rangeClasses[i]) })
	}
}

// reuseMatrix returns a dense matrix backed by *store, which it grows if necessary. The contents are unspecified.
func reuseMatrix(store *[]float32, rows, columns int) matrix {
	*store = resize(*store, rows*columns)
	return dense(*store, rows, columns)
}

// zeroedGradient is like reuseMatrix but zeroes the matrix. It returns an empty matrix if no gradient is wanted.
func (e *evaluation) zeroedGradient(store *[]float32, rows, columns int) matrix {
	if !e.differentiate {
		return matrix{}
	}
	m := reuseMatrix(store, rows, columns)
	clear(m.data)
	return m
}

// sizeMixMatrices sizes the matrices first and second, which have the coefficients of each mixed pair's two partners, and lambda. Unless
// lambda differs among the pairs (Mix.PerPair, Mix.Draws), it needs a single row, which is filled here.
func (e *evaluation) sizeMixMatrices() {
	e.first = reuseMatrix(&e.firstStore, e.rangeRows, e.mixableColumns)
	e.second = reuseMatrix(&e.secondStore, e.rangeRows, e.mixableColumns)
	if e.mix.PerPair != nil || e.mix.Draws != nil {
		e.lambda = reuseMatrix(&e.lambdaStore, e.rangeRows, e.mixableColumns)
		return
	}
	e.lambda = reuseMatrix(&e.lambdaStore, 1, e.mixableColumns)
	for j := range e.lambda.data {
		e.lambda.data[j] = float32(e.mix.Lambda)
	}
}

// sizeWorkers makes one worker per goroutine, and sizes its scratch for rows of n columns.
func (e *evaluation) sizeWorkers(threads, n int) {
	e.workers = append(e.workers, make([]worker, max(0, threads-len(e.workers)))...)
	for i := range e.workers {
		w := &e.workers[i]
		w.evaluation = e
		w.s, w.c, w.y = resize(w.s, n), resize(w.c, n), resize(w.y, n) // the similarities, their gradients and the labels
		w.counts = termCounts{}
	}
}

// value sums the anchors' shares in the order of the classes, whatever thread computed them.
func (e *evaluation) value() Value {
	var v Value
	for i, x := range e.cleanTerms {
		v.Clean += x
		v.Mixed += e.mixedTerms[i]
	}
	v.Total = v.Clean + e.mix.Weight*v.Mixed
	return v
}
