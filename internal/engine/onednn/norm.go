package onednn

import (
	"math"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// A norm becomes two ops. A measureOp collects the statistics of each plane, which is one channel of one row. From them, the
// coefficients of y = a x + b are computed, which the norm itself then applies.
//
// The backward pass has three stages. The kernel reduce sums the gradient over each plane. differentiate or differentiateGroups
// makes coefficients of these sums. The kernel slope then computes the gradient with respect to x.
//
// b.step emits a closure that runs for each span of rows, and b.after one that runs once, when all spans of the section are done.
// b.now is the index of the current section. r.n is the number of rows of the call. r.net.param and r.net.grad return a parameter's
// values and its gradient, and r.net.buffer returns a running statistic, which has nothing to do with the type buffer.

// The kinds of norm, by the source of their statistics.
const (
	ofRunning = iota // running statistics
	ofBatch          // statistics of all rows of the call
	ofGroups         // statistics of each row's groups of channels
)

// How the backward pass finds the mask of a ReLU after a norm: there is none, or it follows from the norm's input, or from its
// output. See reduce in typed.h.
const (
	noMask = iota
	maskByInput
	maskByOutput
)

// norm is a batch or group norm, y = relu(a x + b + other), with a and b per channel, for group norm per row and channel.
// It also computes a layer scale. bn is set only for a batch norm, scale only for a layer scale, and groups only for a group norm.
// index is its place in graph.norms, and so in tape.norms and program.sums. area is the number of pixels of a row.
type norm struct {
	bn                 *model.BatchNorm
	scale              *model.Scale
	groups             int
	kind               int       // ofRunning, ofBatch or ofGroups; a layer scale counts as ofRunning
	weightRef, biasRef model.Ref // the layer's weight and bias; the bias is model.None for a layer scale
	x, y               *value    // input and output
	other              *value    // the value that is added to the output, or nil
	relu               bool      // whether a ReLU follows the sum
	index              int
	statsSection       int // section that collects the statistics
	channels           int // padded to whole blocks
	area               int64
	blocks             int64 // blocks of channels in a row
}

// affine has the coefficients of y = a x + b, and the statistics behind them. A norm's forward pass saves it in tape.norms for the
// backward pass. It has floats for each channel or, in a group norm, for each row and channel.
type affine struct {
	a, b, mean []float32
	inverse    []float64 // 1 / standard deviation
}

// sums is the workspace of a norm in a program, by row and channel. In the forward pass, s1 is the mean of a plane (one channel of one
// row), and s2 its sum of squared distances from that mean. In the backward pass, they are the plane's sums of the gradient g and of
// g (x - mean). b and c are the coefficients of the input gradient, dx = a g + b (x - mean) + c, see slope in typed.h.
type sums struct{ s1, s2, b, c []float32 }

// newNorm returns the norm of a layer with the input x. The caller appends it to g.norms.
func (g *graph) newNorm(l model.Layer, x *value) *norm {
	n := &norm{x: x, index: len(g.norms)}
	switch l := l.(type) {
	case *model.BatchNorm:
		n.bn, n.weightRef, n.biasRef = l, l.W, l.B
		if g.mode == engine.Train && g.net.model.Live(l) { // Otherwise kind keeps its zero value, ofRunning.
			n.kind = ofBatch
		}
	case *model.GroupNorm:
		n.groups, n.kind, n.weightRef, n.biasRef = l.Groups, ofGroups, l.W, l.B
	case *model.Scale: // a batch norm whose statistics are 0 and 1
		n.scale, n.weightRef, n.biasRef = l, l.W, model.None
	}
	return n
}

// measure adds the op that collects a norm's statistics, directly after the op that computes its input.
func (g *graph) measure(l model.Layer, x *value) *norm {
	n := g.newNorm(l, x)
	g.norms = append(g.norms, n)
	x.keep = true                 // The backward pass reads x.
	g.add(measureOp{n}, nil, nil) // The op has no output and learns nothing.
	return n
}

// normalise adds the second half of a norm. It also adds other to the output, unless other is nil, and applies a ReLU if relu is set.
func (g *graph) normalise(n *norm, other *value, relu bool) *value {
	n.other, n.relu = other, relu
	n.y = g.like(n.x) // a new value with the shape and the layout of x
	inputs := []*value{n.x}
	// Without other, the backward pass can recompute y from x. With it, y is kept if the mask of the ReLU must be read from it.
	if other == nil {
		n.y.recomputer = n
	} else {
		inputs = append(inputs, other)
		n.y.keep, n.y.readByProducer = relu, relu
	}
	return g.add(n, n.y, []model.Ref{n.weightRef, n.biasRef}, inputs...)
}

// stride is the number of coefficients from row to row. It is 0 if all rows share theirs.
func (n *norm) stride() int64 {
	if n.kind == ofGroups {
		return int64(n.channels)
	}
	return 0
}

// coefficientCount returns the number of coefficients for the given number of rows.
func (n *norm) coefficientCount(rows int) int {
	if n.kind == ofGroups {
		return rows * n.channels
	}
	return n.channels
}

// runningCoefficients computes a and b of y = a x + b, for a batch norm with running statistics.
func (net *network) runningCoefficients(l *model.BatchNorm) (a, b []float64) {
	w, shift := net.param(l.W), net.param(l.B)
	mean, variance := net.buffer(l.Mean), net.buffer(l.Var)
	a, b = make([]float64, l.Channels), make([]float64, l.Channels)
	for c := range a {
		a[c] = float64(w[c]) / math.Sqrt(float64(variance[c])+model.NormEps)
		b[c] = float64(shift[c]) - a[c]*float64(mean[c])
	}
	return a, b
}

// setFixedCoefficients sets the coefficients that do not depend on the rows: those of a norm with running statistics, or of a layer
// scale. The network calls it before a forward pass.
func (n *norm) setFixedCoefficients(r *execution) {
	if n.kind != ofRunning {
		return
	}
	saved := &r.tape.norms[n.index]
	if n.bn == nil { // a layer scale
		for c, w := range r.net.param(n.weightRef) {
			saved.a[c], saved.inverse[c] = w, 1
		}
		return
	}
	a, b := r.net.runningCoefficients(n.bn)
	for c := range a {
		saved.a[c], saved.b[c] = float32(a[c]), float32(b[c])
		saved.mean[c] = r.net.buffer(n.bn.Mean)[c]
		saved.inverse[c] = 1 / math.Sqrt(float64(r.net.buffer(n.bn.Var)[c])+model.NormEps)
	}
}

// measureOp is the first part of a norm: its statistics.
type measureOp struct{ *norm }

// forward sets the norm's sizes, and emits the statistics of each plane, into sums.s1 and sums.s2. A group norm combines them within
// each span, and a batch norm after all spans.
func (o measureOp) forward(b *builder) {
	n := o.norm
	n.blocks, n.area = b.blocks(n.x), pixels(n.x)
	n.channels = int(n.blocks) * b.lib.block
	if n.kind == ofRunning {
		return
	}
	x, stats := b.read(n.x), b.kernelFor("stats", n.x)
	n.statsSection = b.now()
	b.step(func(r *execution, w *worker, s span) {
		work := &r.p.sums[n.index]
		firstPlane := s.lo * n.channels
		w.run(stats, [10]uintptr{r.at(w, x, s), floats(work.s1[firstPlane:]), floats(work.s2[firstPlane:])},
			[8]int64{s.rows() * n.blocks, n.area, n.blocks})
		if n.kind == ofGroups {
			n.combineGroups(r, s)
		}
	})
	if n.kind == ofBatch {
		b.after(n.combineBatch)
	}
}

// division overrides norm.division, because statistics need whole rows.
func (o measureOp) division(*builder) division { return division{} }

func (o measureOp) backward(*builder) {}

// combine merges the statistics of the planes that are normalised together: count planes, at the indices first, first+step and so on.
// It returns their mean, and the sum of squared distances from it: a variance is the mean of the variances plus the variance of the means.
func (n *norm) combine(work *sums, first, step, count int) (mean, squares float64) {
	for k := range count {
		mean += float64(work.s1[first+k*step])
	}
	mean /= float64(count)
	for k := range count {
		distance := float64(work.s1[first+k*step]) - mean
		squares += float64(work.s2[first+k*step]) + distance*distance*float64(n.area)
	}
	return mean, squares
}

// combineBatch computes the statistics and the coefficients of each channel over all rows.
func (n *norm) combineBatch(r *execution) {
	work, saved := &r.p.sums[n.index], &r.tape.norms[n.index]
	w, shift := r.net.param(n.weightRef), r.net.param(n.biasRef)
	meanSum, varSum := r.net.bufferSum(n.bn.Mean), r.net.bufferSum(n.bn.Var)
	valueCount := float64(r.n) * float64(n.area) // values of a channel in all r.n rows
	for c := range n.bn.Channels {
		mean, squares := n.combine(work, c, n.channels, r.n)
		saved.set(c, mean, squares/valueCount, w[c], shift[c])
		// The sums of bufferSum later update the running statistics, which take the unbiased variance.
		meanSum[c] += float32(mean)
		varSum[c] += float32(squares / (valueCount - 1))
	}
}

// set computes the coefficients at index i, from the statistics and the layer's weight and bias.
func (saved *affine) set(i int, mean, variance float64, w, shift float32) {
	saved.inverse[i] = 1 / math.Sqrt(variance+model.NormEps)
	a := float64(w) * saved.inverse[i]
	saved.a[i], saved.b[i], saved.mean[i] = float32(a), float32(float64(shift)-mean*a), float32(mean)
}

// combineGroups computes the statistics and the coefficients of each group of each row.
func (n *norm) combineGroups(r *execution, rows span) {
	work, saved := &r.p.sums[n.index], &r.tape.norms[n.index]
	w, shift := r.net.param(n.weightRef), r.net.param(n.biasRef)
	groupChannels := len(w) / n.groups
	for row := rows.lo; row < rows.hi; row++ {
		for group := range n.groups {
			lo := row*n.channels + group*groupChannels
			mean, squares := n.combine(work, lo, 1, groupChannels)
			for c := range groupChannels {
				saved.set(lo+c, mean, squares/(float64(groupChannels)*float64(n.area)),
					w[group*groupChannels+c], shift[group*groupChannels+c])
			}
		}
	}
}

func (n *norm) division(b *builder) division { return b.elementwise(n.y) }

func (n *norm) forward(b *builder) {
	// The statistics of the batch are complete only when the section that collects them has ended.
	if n.kind == ofBatch && n.statsSection == b.now() {
		b.newSection()
	}
	x := b.read(n.x)
	var other *buffer
	if n.other != nil {
		other = b.read(n.other)
	}
	n.apply(b, b.write(n.y), x, other)
}

// apply emits y = relu(a x + b + other). other may be nil. Threads may divide a row into portions, whose addresses r.in gives.
func (n *norm) apply(b *builder, y, x, other *buffer) {
	affine, relu := b.kernelFor("affine", n.x), int64(asInt(n.relu))
	b.stepOver(n.y, func(r *execution, w *worker, s span, p portion) {
		a, shift := n.coefficients(r, s)
		skip := uintptr(4 * p.channel) // bytes of the coefficients before the portion's first channel
		w.run(affine, [10]uintptr{r.in(w, y, s, p), r.in(w, x, s, p), r.in(w, other, s, p), a + skip, shift + skip},
			[8]int64{s.rows(), p.blocks, p.area, n.stride(), relu})
	})
}

// forwardValue returns the buffer of a forward value for the steps of a backward pass, and recomputes the value if it was not kept. The
// output of a norm is recomputed from the norm's input, which is kept. That costs one pass over the input, which the
// norm's own backward pass, soon after, finds in the cache.
func (b *builder) forwardValue(v *value) *buffer {
	if v.keep {
		return v.buf
	}
	y := b.temporary(b.rowBytes(v))
	v.recomputer.recomputeInto(b, y)
	return y
}

// recomputeInto emits the norm again in the backward pass, with the saved coefficients. Only a norm without other is recomputed.
func (n *norm) recomputeInto(b *builder, y *buffer) { n.apply(b, y, n.x.buf, nil) }

// coefficients returns the addresses of the saved a and b for a span.
func (n *norm) coefficients(r *execution, s span) (a, b uintptr) {
	saved, i := &r.tape.norms[n.index], s.lo*int(n.stride())
	return floats(saved.a[i:]), floats(saved.b[i:])
}

// backward emits the gradients of the weight, the bias, x and other. g is the gradient before the ReLU, which other gets as it is.
func (n *norm) backward(b *builder) {
	g := n.reduce(b)
	// With batch statistics, dx needs sums over all rows, so it is computed in a new section. Running statistics have no gradient,
	// and those of groups need only the sums of one row.
	switch n.kind {
	case ofBatch:
		b.after(n.differentiate)
		b.newSection()
	case ofRunning:
		b.after(n.differentiate)
	case ofGroups:
		b.step(n.differentiateGroups)
		b.after(n.addGroupGradients)
	}
	if n.other != nil {
		b.giveGradient(n.other, g)
	}
	if n.x.frozen {
		return
	}
	dx := n.inputGradBuffer(b, g)
	// Use extends a buffer's life in the slab to this section, which may be a new one.
	g.Use(b.now())
	dx.Use(b.now())
	x, slope := n.x.buf, b.kernelFor("slope", n.x)
	b.step(func(r *execution, w *worker, s span) {
		a, _ := n.coefficients(r, s)
		// These are the places of the kernel's addresses after dx and g. Without x, it computes dx = a g.
		const atX, atA, atB, atMean, atC = 2, 3, 4, 5, 6
		addresses := [10]uintptr{r.at(w, dx, s), r.at(w, g, s), atA: a}
		if n.kind != ofRunning {
			work, i := &r.p.sums[n.index], s.lo*int(n.stride())
			addresses[atX], addresses[atB], addresses[atC] = r.at(w, x, s), floats(work.b[i:]), floats(work.c[i:])
			addresses[atMean] = floats(r.tape.norms[n.index].mean[i:])
		}
		w.run(slope, addresses, [8]int64{s.rows(), n.blocks, n.area, n.stride()})
	})
	b.giveGradient(n.x, dx)
}

// reduce emits the gradient with respect to y, masked by the ReLU, and its sums over each plane, into sums.s1 and
// sums.s2. It returns the buffer of the masked gradient.
func (n *norm) reduce(b *builder) *buffer {
	g0, g1 := b.takeGradients(n.y) // the gradient is g0 + g1, and g1 may be nil
	g, maskKind := g0, int64(noMask)
	// dst receives the sum of both gradients, masked by the ReLU. It is nil if g0 is that already.
	var dst, y *buffer
	if n.relu || g1 != nil {
		dst = b.gradientTarget(g0, g1) // one of the two if it may be overwritten, or else a new buffer
		g = dst
	}
	if n.relu {
		maskKind = maskByInput
		if n.other != nil { // The sign of the sum does not follow from x alone, so y was kept.
			maskKind, y = maskByOutput, n.y.buf
		}
	}
	x, reduce := n.x.buf, b.kernelFor("reduce", n.x)
	b.step(func(r *execution, w *worker, s span) {
		work, firstPlane := &r.p.sums[n.index], s.lo*n.channels
		a, shift := n.coefficients(r, s)
		w.run(reduce, [10]uintptr{
			r.at(w, dst, s), r.at(w, g0, s), r.at(w, g1, s), r.at(w, x, s), r.at(w, y, s), a, shift,
			floats(r.tape.norms[n.index].mean[s.lo*int(n.stride()):]), floats(work.s1[firstPlane:]), floats(work.s2[firstPlane:]),
		}, [8]int64{s.rows(), n.blocks, n.area, n.stride(), maskKind})
	})
	return g
}

// inputGradBuffer returns the buffer for the gradient with respect to x. It reuses g, or x's own buffer if nothing reads that any more.
func (n *norm) inputGradBuffer(b *builder, g *buffer) *buffer {
	switch {
	// g can be overwritten only if it has not also been given to the other branch.
	case n.kind == ofRunning && n.other == nil && b.writable(g):
		return g
	// x can be overwritten if this norm is its only reader, and the op that produced it does not read it in its own backward pass.
	case n.x.buf.onTape && n.x.readers == 1 && !n.x.readByProducer:
		return n.x.buf
	}
	return b.temporary(b.rowBytes(n.x))
}

// channelTotals returns the sums of channel c over all rows.
func (n *norm) channelTotals(work *sums, rows, c int) (s1, s2 float64) {
	for i := c; i < rows*n.channels; i += n.channels {
		s1 += float64(work.s1[i])
		s2 += float64(work.s2[i])
	}
	return s1, s2
}

// differentiate adds the gradients with respect to weight and bias. If the statistics are those of the batch, it also
// computes the coefficients sums.b and sums.c of the input gradient. report then tells the caller that the gradients are complete.
func (n *norm) differentiate(r *execution) {
	work, saved := &r.p.sums[n.index], &r.tape.norms[n.index]
	valueCount := float64(r.n) * float64(n.area)
	for c := range r.net.param(n.weightRef) {
		s1, s2 := n.channelTotals(work, r.n, c)
		if n.kind == ofBatch {
			a := float64(saved.a[c])
			work.b[c] = float32(-a * saved.inverse[c] * saved.inverse[c] * s2 / valueCount)
			work.c[c] = float32(-a * s1 / valueCount)
		}
		r.addNormGradient(n, c, s1, s2*saved.inverse[c])
	}
	r.report(n.weightRef, n.biasRef)
}

// addNormGradient adds to the gradients of channel c's bias, if the layer has one, and of its weight.
func (r *execution) addNormGradient(n *norm, c int, dBias, dWeight float64) {
	r.net.grad(n.weightRef)[c] += float32(dWeight)
	if n.biasRef != model.None {
		r.net.grad(n.biasRef)[c] += float32(dBias)
	}
}

// differentiateGroups computes the coefficients sums.b and sums.c of the input gradient, for each row of a span.
func (n *norm) differentiateGroups(r *execution, _ *worker, rows span) {
	work, saved := &r.p.sums[n.index], &r.tape.norms[n.index]
	w := r.net.param(n.weightRef)
	groupChannels := len(w) / n.groups
	valueCount := float64(groupChannels) * float64(n.area)
	for row := rows.lo; row < rows.hi; row++ {
		for group := range n.groups {
			lo := row*n.channels + group*groupChannels
			var weighted1, weighted2 float64 // s1 and s2, times each channel's weight, summed over the group
			for c := range groupChannels {
				weighted1 += float64(w[group*groupChannels+c]) * float64(work.s1[lo+c])
				weighted2 += float64(w[group*groupChannels+c]) * float64(work.s2[lo+c])
			}
			inverse := saved.inverse[lo]
			for c := lo; c < lo+groupChannels; c++ {
				work.b[c] = float32(-inverse * inverse * inverse * weighted2 / valueCount)
				work.c[c] = float32(-inverse * weighted1 / valueCount)
			}
		}
	}
}

// addGroupGradients adds the gradients of a group norm's weight and bias, summed over all rows.
func (n *norm) addGroupGradients(r *execution) {
	work, saved := &r.p.sums[n.index], &r.tape.norms[n.index]
	for c := range r.net.param(n.weightRef) {
		var dBias, dWeight float64
		for i := c; i < r.n*n.channels; i += n.channels {
			dBias += float64(work.s1[i])
			dWeight += float64(work.s2[i]) * saved.inverse[i]
		}
		r.addNormGradient(n, c, dBias, dWeight)
	}
	r.report(n.weightRef, n.biasRef)
}
