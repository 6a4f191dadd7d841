package onednn

import (
	"math"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// A norm becomes two ops. A measureOp collects the statistics of each plane, from which the coefficients a and b are computed. The norm
// itself then applies them. In the backward pass, the kernel reduce sums the gradient over each plane, differentiate or
// differentiateGroups makes coefficients of these sums, and the kernel slope computes the gradient with respect to x.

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
	bn           *model.BatchNorm
	scale        *model.Scale
	groups       int
	kind         int       // ofRunning, ofBatch or ofGroups; a layer scale counts as ofRunning
	w, b         model.Ref // the layer's weight and bias; this b is not the coefficient in the formula
	x, y         *value    // input and output
	other        *value    // the value that is added to the output, or nil
	relu         bool
	index        int
	statsSection int // section that collects the statistics
	channels     int // padded to whole blocks
	area         int64
	blocks       int64 // blocks of channels in a row
}

// affine is what a norm's forward pass saves for the backward pass: floats for each channel, or for each row and channel.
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
		n.bn, n.w, n.b = l, l.W, l.B
		if g.mode == engine.Train && g.net.model.Live(l) {
			n.kind = ofBatch
		}
	case *model.GroupNorm:
		n.groups, n.kind, n.w, n.b = l.Groups, ofGroups, l.W, l.B
	case *model.Scale: // a batch norm whose statistics are 0 and 1
		n.scale, n.w, n.b = l, l.W, model.None
	}
	return n
}

// measure adds the op that collects a norm's statistics, directly after the op that computes its input.
func (g *graph) measure(l model.Layer, x *value) *norm {
	n := g.newNorm(l, x)
	g.norms = append(g.norms, n)
	x.keep = true
	g.add(measureOp{n}, nil, nil)
	return n
}

// normalise adds the second half of a norm. It also adds other to the output, unless other is nil, and applies a ReLU if relu is set.
func (g *graph) normalise(n *norm, other *value, relu bool) *value {
	n.other, n.relu = other, relu
	n.y = g.like(n.x)
	from := []*value{n.x}
	// Without other, the backward pass can recompute y from x. With it, y is kept if the mask of the ReLU must be read from it.
	if other == nil {
		n.y.recomputer = n
	} else {
		from = append(from, other)
		n.y.keep, n.y.readByProducer = relu, relu
	}
	return g.add(n, n.y, []model.Ref{n.w, n.b}, from...)
}

// stride is the number of coefficients from row to row. It is 0 if all rows share theirs.
func (n *norm) stride() int64 {
	if n.kind == ofGroups {
		return int64(n.channels)
	}
	return 0
}

// floatsFor returns the number of coefficients for the given number of rows.
func (n *norm) floatsFor(rows int) int {
	if n.kind == ofGroups {
		return rows * n.channels
	}
	return n.channels
}

// running computes scale and shift of a batch norm with running statistics.
func (net *network) running(l *model.BatchNorm) (a, b []float64) {
	w, shift := net.param(l.W), net.param(l.B)
	mean, variance := net.buffer(l.Mean), net.buffer(l.Var)
	a, b = make([]float64, l.Channels), make([]float64, l.Channels)
	for c := range a {
		a[c] = float64(w[c]) / math.Sqrt(float64(variance[c])+model.NormEps)
		b[c] = float64(shift[c]) - a[c]*float64(mean[c])
	}
	return a, b
}

// begin sets the coefficients that do not depend on the rows: those of a norm with running statistics, or of a layer scale.
func (n *norm) begin(r *execution) {
	if n.kind != ofRunning {
		return
	}
	saved := &r.tape.norms[n.index]
	if n.bn == nil { // a layer scale
		for c, w := range r.net.param(n.w) {
			saved.a[c], saved.inverse[c] = w, 1
		}
		return
	}
	a, b := r.net.running(n.bn)
	for c := range a {
		saved.a[c], saved.b[c] = float32(a[c]), float32(b[c])
		saved.mean[c] = r.net.buffer(n.bn.Mean)[c]
		saved.inverse[c] = 1 / math.Sqrt(float64(r.net.buffer(n.bn.Var)[c])+model.NormEps)
	}
}

// measureOp is the first part of a norm: its statistics.
type measureOp struct{ *norm }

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
		from := s.lo * n.channels
		w.run(stats, [10]uintptr{r.at(w, x, s), floats(work.s1[from:]), floats(work.s2[from:])}, [8]int64{s.rows() * n.blocks, n.area, n.blocks})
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
func (n *norm) combine(work *sums, first, step, count int) (mean, m2 float64) {
	for k := range count {
		mean += float64(work.s1[first+k*step])
	}
	mean /= float64(count)
	for k := range count {
		d := float64(work.s1[first+k*step]) - mean
		m2 += float64(work.s2[first+k*step]) + d*d*float64(n.area)
	}
	return mean, m2
}

// combineBatch computes the statistics and the coefficients of each channel over all rows.
func (n *norm) combineBatch(r *execution) {
	work, saved := &r.p.sums[n.index], &r.tape.norms[n.index]
	w, shift := r.net.param(n.w), r.net.param(n.b)
	meanSum, varSum := r.net.bufferSum(n.bn.Mean), r.net.bufferSum(n.bn.Var)
	m := float64(r.n) * float64(n.area) // values of a channel in all r.n rows
	for c := range n.bn.Channels {
		mean, m2 := n.combine(work, c, n.channels, r.n)
		saved.set(c, mean, m2/m, w[c], shift[c])
		// These sums later update the running statistics, which take the unbiased variance.
		meanSum[c] += float32(mean)
		varSum[c] += float32(m2 / (m - 1))
	}
}

// set computes the coefficients at index i, from the statistics and the layer's weight and bias.
func (s *affine) set(i int, mean, variance float64, w, shift float32) {
	s.inverse[i] = 1 / math.Sqrt(variance+model.NormEps)
	a := float64(w) * s.inverse[i]
	s.a[i], s.b[i], s.mean[i] = float32(a), float32(float64(shift)-mean*a), float32(mean)
}

// combineGroups computes the statistics and the coefficients of each group of each row.
func (n *norm) combineGroups(r *execution, rows span) {
	work, s := &r.p.sums[n.index], &r.tape.norms[n.index]
	w, shift := r.net.param(n.w), r.net.param(n.b)
	groupChannels := len(w) / n.groups
	for i := rows.lo; i < rows.hi; i++ {
		for g := range n.groups {
			lo := i*n.channels + g*groupChannels
			mean, m2 := n.combine(work, lo, 1, groupChannels)
			for c := range groupChannels {
				s.set(lo+c, mean, m2/(float64(groupChannels)*float64(n.area)), w[g*groupChannels+c], shift[g*groupChannels+c])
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

// apply emits y = relu(a x + b + other).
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

func (n *norm) recomputeInto(b *builder, y *buffer) { n.apply(b, y, n.x.buf, nil) }

// coefficients are the addresses of scale and shift for a span.
func (n *norm) coefficients(r *execution, s span) (a, b uintptr) {
	saved, i := &r.tape.norms[n.index], s.lo*int(n.stride())
	return floats(saved.a[i:]), floats(saved.b[i:])
}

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
	g.Use(b.now())
	dx.Use(b.now())
	x, slope := n.x.buf, b.kernelFor("slope", n.x)
	b.step(func(r *execution, w *worker, s span) {
		a, _ := n.coefficients(r, s)
		// These are the places of the kernel's addresses after dx and g. Without x, it computes dx = a g.
		const atX, atA, atB, atMean, atC = 2, 3, 4, 5, 6
		p := [10]uintptr{r.at(w, dx, s), r.at(w, g, s), atA: a}
		if n.kind != ofRunning {
			work, i := &r.p.sums[n.index], s.lo*int(n.stride())
			p[atX], p[atB], p[atC] = r.at(w, x, s), floats(work.b[i:]), floats(work.c[i:])
			p[atMean] = floats(r.tape.norms[n.index].mean[i:])
		}
		w.run(slope, p, [8]int64{s.rows(), n.blocks, n.area, n.stride()})
	})
	b.giveGradient(n.x, dx)
}

// reduce emits the gradient with respect to y, masked by the ReLU, and its sums over pixels. It returns the masked
// gradient.
func (n *norm) reduce(b *builder) *buffer {
	g0, g1 := b.takeGradients(n.y) // the gradient is g0 + g1, and g1 may be nil
	g, maskKind := g0, int64(noMask)
	// dst receives the sum of both gradients, masked by the ReLU. It is nil if g0 is that already.
	var dst, y *buffer
	if n.relu || g1 != nil {
		dst = b.gradientTarget(g0, g1)
		g = dst
	}
	if n.relu {
		maskKind = maskByInput
		if n.other != nil {
			maskKind, y = maskByOutput, n.y.buf
		}
	}
	x, reduce := n.x.buf, b.kernelFor("reduce", n.x)
	b.step(func(r *execution, w *worker, s span) {
		work, from := &r.p.sums[n.index], s.lo*n.channels
		a, shift := n.coefficients(r, s)
		w.run(reduce, [10]uintptr{
			r.at(w, dst, s), r.at(w, g0, s), r.at(w, g1, s), r.at(w, x, s), r.at(w, y, s), a, shift,
			floats(r.tape.norms[n.index].mean[s.lo*int(n.stride()):]), floats(work.s1[from:]), floats(work.s2[from:]),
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

// total returns the sums of channel c over all rows.
func (n *norm) total(work *sums, rows, c int) (s1, s2 float64) {
	for i := c; i < rows*n.channels; i += n.channels {
		s1 += float64(work.s1[i])
		s2 += float64(work.s2[i])
	}
	return s1, s2
}

// differentiate adds the gradients with respect to weight and bias. If the statistics are those of the batch, it also
// computes the coefficients of the gradient that goes through them.
func (n *norm) differentiate(r *execution) {
	work, saved := &r.p.sums[n.index], &r.tape.norms[n.index]
	m := float64(r.n) * float64(n.area)
	for c := range r.net.param(n.w) {
		s1, s2 := n.total(work, r.n, c)
		if n.kind == ofBatch {
			a := float64(saved.a[c])
			work.b[c] = float32(-a * saved.inverse[c] * saved.inverse[c] * s2 / m)
			work.c[c] = float32(-a * s1 / m)
		}
		r.addNormGradient(n, c, s1, s2*saved.inverse[c])
	}
	r.report(n.w, n.b)
}

// addNormGradient adds shift to the gradient of channel c's bias, and scale to that of its weight.
func (r *execution) addNormGradient(n *norm, c int, shift, scale float64) {
	r.net.grad(n.w)[c] += float32(scale)
	if n.b != model.None {
		r.net.grad(n.b)[c] += float32(shift)
	}
}

// differentiateGroups computes the coefficients sums.b and sums.c of the input gradient, for each row of a span.
func (n *norm) differentiateGroups(r *execution, _ *worker, rows span) {
	work, s := &r.p.sums[n.index], &r.tape.norms[n.index]
	w := r.net.param(n.w)
	groupChannels := len(w) / n.groups
	m := float64(groupChannels) * float64(n.area)
	for i := rows.lo; i < rows.hi; i++ {
		for g := range n.groups {
			lo := i*n.channels + g*groupChannels
			var g1, g2 float64 // s1 and s2, times each channel's weight, summed over the group
			for c := range groupChannels {
				g1 += float64(w[g*groupChannels+c]) * float64(work.s1[lo+c])
				g2 += float64(w[g*groupChannels+c]) * float64(work.s2[lo+c])
			}
			inverse := s.inverse[lo]
			for c := lo; c < lo+groupChannels; c++ {
				work.b[c] = float32(-inverse * inverse * inverse * g2 / m)
				work.c[c] = float32(-inverse * g1 / m)
			}
		}
	}
}

// addGroupGradients adds the gradients of a group norm's weight and bias, summed over all rows.
func (n *norm) addGroupGradients(r *execution) {
	work, saved := &r.p.sums[n.index], &r.tape.norms[n.index]
	for c := range r.net.param(n.w) {
		var shift, scale float64
		for i := c; i < r.n*n.channels; i += n.channels {
			shift += float64(work.s1[i])
			scale += float64(work.s2[i]) * saved.inverse[i]
		}
		r.addNormGradient(n, c, shift, scale)
	}
	r.report(n.w, n.b)
}
