package onednn

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/lower"
)

// span is a range of rows.
type span struct{ lo, hi int }

// section is the work between two barriers, at which all workers wait for each other. Each span goes through all the
// steps in order, on one worker, so a step finds in the cache what the previous step
// wrote. Extra tasks may run beside the spans. Sums over spans are computed afterwards,
// in order, by the functions in after.
//
// Each closure gets the execution r, which is one run of the program and knows the addresses of the buffers.
//
// Where spans decide the rounding, they depend on the number of rows alone (spanRows). Every span is
// computed by one thread, so the bits of a result do not depend on the number of workers.
type section struct {
	maxRows   int       // most rows of a span
	partition partition // how workers share one row in Eval mode: by channels, pixels or heads (parts.go)
	parts     int       // parts of a row; 1 without a partition
	spans     []span
	steps     []func(r *execution, w *worker, s span)
	extra     []func(r *execution, w *worker)
	after     []func(r *execution)

	convs     []*convolution // convolutions that the steps use, in the direction below
	direction int            // forward for their outputs, or backwardData for the gradients of their inputs
}

// builder turns a graph into sections. To emit work is to add a closure to a section; it runs later, when the program is executed.
// A buffer lies on the tape if the backward pass needs it, and otherwise in the slab, the scratch memory that programs share.
// A value is an activation between two ops, and a buffer is the memory of a value or of a gradient. A buffer in the slab lives from
// the section that makes it to the last one that calls its method Use. Outside that time, other buffers may take its place.
type builder struct {
	g *graph
	// n is the number of rows of the call.
	n              int
	workers        int
	parts          int      // number of parts that a row may be divided into
	lib            *library // the shim, which has the C kernels
	bf16           int      // 1 if activations are bfloat16, otherwise 0
	bytesPerNumber int64    // bytes of one number of an activation
	sections       []*section
	slabBuffers    []*buffer                               // the buffers that are not on the tape
	futureTasks    map[int][]func(r *execution, w *worker) // extra tasks of future sections, by section index
	futureAfters   map[int][]func(r *execution)            // section.after of future sections, by section index
	tapeBytesSoFar int64                                   // bytes of the tape so far
	// scratch is the largest number of bytes of a worker's scratch memory that any kernel so far needs.
	scratch int64
	err     error // a kernel is missing; finish returns this error

	// postponed has the weight gradients that still wait for a section. They are collected to keep more workers busy.
	postponed postponed
}

// kernel returns the address of the shim's C kernel with a name, in the precision of the activations. If there is none, it sets b.err.
func (b *builder) kernel(name string) uintptr {
	address := b.lib.find(name, int64(b.bf16))
	if address == 0 {
		b.err = fmt.Errorf("%s lacks the kernel %s: rebuild it", b.lib.path, name)
	}
	return address
}

// now returns the index of the current section.
func (b *builder) now() int { return len(b.sections) - 1 }

func (b *builder) section() *section { return b.sections[b.now()] }

// newSection begins a new section, with the tasks and functions that were added for it in advance.
func (b *builder) newSection() {
	i := len(b.sections)
	b.sections = append(b.sections, &section{maxRows: b.n, parts: 1, extra: b.futureTasks[i], after: b.futureAfters[i]})
	delete(b.futureTasks, i)
	delete(b.futureAfters, i)
}

// later adds an extra task to the current section or to a future one.
func (b *builder) later(sectionIndex int, do func(r *execution, w *worker)) {
	if sectionIndex == b.now() {
		b.task(do)
		return
	}
	b.futureTasks[sectionIndex] = append(b.futureTasks[sectionIndex], do)
}

// task adds an extra task to the current section.
func (b *builder) task(do func(r *execution, w *worker)) {
	s := b.section()
	s.extra = append(s.extra, do)
}

// inPieces splits the current section's rows into several spans, so that workers share its steps even if it has no convolution.
func (b *builder) inPieces() {
	s := b.section()
	s.maxRows = min(s.maxRows, max(b.n/pieces, 1))
}

// newSectionInPieces begins a new section whose steps workers share.
func (b *builder) newSectionInPieces() {
	b.newSection()
	b.inPieces()
}

// step adds a step to the current section. It runs once for each span.
func (b *builder) step(do func(r *execution, w *worker, s span)) {
	s := b.section()
	s.steps = append(s.steps, do)
}

// after adds a function that runs when all spans and tasks of the current section are done.
func (b *builder) after(do func(r *execution)) {
	s := b.section()
	s.after = append(s.after, do)
}

// temporary makes a buffer in the slab, for all rows of the call. Its lower.Span is no range of rows, but its size, its offset (At),
// and the sections, First to Last, in which it is used.
func (b *builder) temporary(rowBytes int64) *buffer {
	t := &buffer{row: rowBytes, Span: lower.Span{Bytes: rowBytes * int64(b.n), First: b.now(), Last: b.now()}}
	b.slabBuffers = append(b.slabBuffers, t)
	return t
}

// keep makes a buffer on the tape, or in the slab if there will be no backward pass.
func (b *builder) keep(rowBytes int64) *buffer {
	if b.g.mode == engine.Eval {
		return b.temporary(rowBytes)
	}
	t := &buffer{row: rowBytes, onTape: true, Span: lower.Span{Bytes: rowBytes * int64(b.n), At: b.tapeBytesSoFar}}
	b.tapeBytesSoFar += aligned(t.Bytes)
	return t
}

// keepFor is keep for data that the backward pass of the op with the output y needs. If y is frozen, it needs no gradient,
// so the buffer is temporary.
func (b *builder) keepFor(y *value, rowBytes int64) *buffer {
	if y.frozen {
		return b.temporary(rowBytes)
	}
	return b.keep(rowBytes)
}

// write makes the buffer of a value that a forward step is about to compute.
func (b *builder) write(v *value) *buffer {
	if v.keep { // The backward pass reads the value.
		v.buf = b.keep(b.rowBytes(v))
	} else {
		v.buf = b.temporary(b.rowBytes(v))
	}
	return v.buf
}

// read returns the buffer of a value for the steps of this section. Use extends the buffer's life in the slab to that section.
func (b *builder) read(v *value) *buffer {
	v.buf.Use(b.now())
	return v.buf
}

// blocks is the number of channel blocks of a value. A block has b.lib.block channels, 16 or 8.
func (b *builder) blocks(v *value) int64 {
	return (int64(v.shape.C) + int64(b.lib.block) - 1) / int64(b.lib.block)
}

func pixels(v *value) int64 { return int64(v.shape.H * v.shape.W) }

// rowBytes is the size of a row of a value. The blocked layout pads the channels to whole blocks. The plain layout (C x H x W) and
// channels last have no padding.
func (b *builder) rowBytes(v *value) int64 {
	if v.plain || v.channelsLast {
		return int64(v.shape.Size()) * b.bytesPerNumber
	}
	return b.blocks(v) * int64(b.lib.block) * pixels(v) * b.bytesPerNumber
}

// giveGradient adds a contribution to the gradient with respect to a value, unless the value is frozen.
func (b *builder) giveGradient(v *value, d *buffer) {
	if v.frozen {
		return
	}
	v.gradient = append(v.gradient, d)
}

// writable says whether a gradient may be overwritten by the steps that come next. It may not if it is the gradient of several
// values (shared), or if a task of this section or a later one still reads it. d.pinned is the last section with such a task.
func (b *builder) writable(d *buffer) bool { return !d.shared && d.pinned < b.now() }

// takeGradients returns the contributions to the gradient with respect to a value: one, or two that are yet to be added.
// g1 is nil if there is only one. The value must have at least one, and has none afterwards.
func (b *builder) takeGradients(v *value) (g0, g1 *buffer) {
	// Steps are emitted that add the first two contributions, until only two are left.
	for len(v.gradient) > 2 {
		first, second := v.gradient[0], v.gradient[1]
		sum := b.gradientTarget(first, second)
		b.join(sum, first, second, nil, v)
		v.gradient = append([]*buffer{sum}, v.gradient[2:]...)
	}
	g0 = v.gradient[0]
	g0.Use(b.now())
	if len(v.gradient) == 2 {
		g1 = v.gradient[1]
		g1.Use(b.now())
	}
	v.gradient = nil
	return g0, g1
}

// gradientTarget returns a buffer for the sum of two gradients, or for one modified gradient. That is one of the two if it is writable,
// and otherwise a new one.
func (b *builder) gradientTarget(g0, g1 *buffer) *buffer {
	switch {
	case b.writable(g0):
		return g0
	case g1 != nil && b.writable(g1):
		return g1
	}
	return b.temporary(g0.row)
}

// takeGradient returns the gradient with respect to a value in one buffer.
func (b *builder) takeGradient(v *value) *buffer {
	g0, g1 := b.takeGradients(v)
	if g1 == nil {
		return g0
	}
	d := b.gradientTarget(g0, g1)
	b.join(d, g0, g1, nil, v)
	return d
}

// join emits dst = x0 + x1, for buffers with the shape of v. x1 may be nil. If mask is not nil, dst is zero wherever mask is not above 0.
func (b *builder) join(dst, x0, x1 *buffer, mask *buffer, v *value) {
	numbersPerRow, joinKernel := b.rowBytes(v)/b.bytesPerNumber, b.kernel("join")
	for _, operand := range []*buffer{dst, x0, x1, mask} {
		if operand != nil {
			operand.Use(b.now())
		}
	}
	b.step(func(r *execution, w *worker, s span) {
		// r.at is the address of the span's rows in a buffer, or 0 for nil. The kernel's second integer stays 0, which means no ReLU.
		w.run(joinKernel, [10]uintptr{r.at(w, dst, s), r.at(w, x0, s), r.at(w, x1, s), r.at(w, mask, s)}, [8]int64{numbersPerRow * s.rows()})
	})
}

func (s span) rows() int64 { return int64(s.hi - s.lo) }

// spans cuts n rows into pieces of nearly equal size, none larger than limit.
func spans(n, limit int) []span {
	limit = min(max(limit, 1), n)
	count := (n + limit - 1) / limit
	list := make([]span, count)
	for i := range list {
		list[i] = span{n * i / count, n * (i + 1) / count}
	}
	return list
}

// convolve records that the current section uses a convolution, and limits its spans to the rows that suit the convolution. It emits
// no step. x and y are the convolution's input and output. If the section has a convolution already, a new section begins in the
// backward pass, or if the two limits differ by a factor of two or more.
func (b *builder) convolve(c *convolution, direction int, x, y *value) {
	limit := rowsPerCall(c, direction, b.n, b.rowBytes(x)+b.rowBytes(y))
	s := b.section()
	limitsDiffer := limit >= 2*s.maxRows || s.maxRows >= 2*limit
	if len(s.convs) > 0 && (direction == backwardData || limitsDiffer) {
		b.newSection()
		s = b.section()
	}
	s.convs = append(s.convs, c)
	s.direction = direction
	s.maxRows = min(s.maxRows, limit)
}

// pieces is the least number of pieces that rows are cut into, if there are as many rows.
const pieces = 8

// rowsPerCall returns the number of rows that a convolution should take at a time: few enough to keep the activations in
// the cache, unless reading the weights again for each call would cost more. rowBytes covers one row's input and output.
// A call's activations are about as large as the weights, but it takes at most an eighth of the n rows.
func rowsPerCall(c *convolution, direction, n int, rowBytes int64) int {
	// With channels last, a call takes enough rows to have enoughPixels output pixels.
	least := int64(1)
	if c.base.channelsLast != 0 {
		least = max(enoughPixels/(c.base.outHeight*c.base.outWidth), 1)
	}
	asLargeAsWeights := c.weightBytes(direction) / rowBytes
	most := max(int64(n)/pieces, 1)
	return int(min(max(asLargeAsWeights, least), most))
}

// pass is the forward or the backward pass of a program.
type pass struct {
	sections   []*section
	slabBytes  int64 // bytes of the slab that the sections share
	localBytes int64 // bytes of each worker's local buffers
	scratch    int64 // bytes that oneDNN needs in each worker
}

// finish makes the primitives that the sections need, and assigns the buffers their offsets.
func (b *builder) finish() (*pass, error) {
	b.emitPostponed(b.now() + 1) // The weight gradients that still wait get a section after the last.
	// Tasks and functions may have been added for sections beyond the last one. Those sections are made now.
	for len(b.futureTasks) > 0 || len(b.futureAfters) > 0 {
		b.newSection()
	}
	for _, s := range b.sections {
		if err := b.cutIntoSpans(s); err != nil {
			return nil, err
		}
	}
	// lower.Plan, at the end, gives each buffer its offset. Buffers whose lives do not overlap may share memory. It returns the bytes
	// that they need together.
	var local, inSlab []*lower.Span
	for _, t := range b.slabBuffers {
		// A buffer that only one section uses is local: each worker needs room for just the span that it computes.
		// That requires a buffer that consists of rows, and a section that has spans.
		if t.First == t.Last && t.row > 0 && len(b.sections[t.First].spans) > 0 {
			t.local = true
			t.Bytes = t.row * b.sections[t.First].largestSpanRows()
			local = append(local, &t.Span)
		} else {
			inSlab = append(inSlab, &t.Span)
		}
	}
	return &pass{sections: b.sections, slabBytes: lower.Plan(inSlab, alignment), localBytes: lower.Plan(local, alignment), scratch: b.scratch}, b.err
}

// cutIntoSpans cuts the rows of a section into spans, and makes the primitives of its convolutions for them.
func (b *builder) cutIntoSpans(s *section) error {
	if len(s.steps) == 0 {
		return nil
	}
	// spanRows is s.maxRows, or less if that gives more workers a span and changes no bits.
	s.spans = spans(b.n, b.spanRows(s))
	for _, c := range s.convs {
		for _, piece := range s.spans {
			if err := b.preparePrimitive(c, s.direction, piece); err != nil {
				return err
			}
		}
	}
	return nil
}

// preparePrimitive makes the primitive of a convolution for the number of rows of a span, and raises b.scratch to what it needs.
func (b *builder) preparePrimitive(c *convolution, direction int, s span) error {
	if c.base.packed != 0 { // The layer has no primitives.
		return nil
	}
	err := c.prepare(direction, s.hi-s.lo)
	b.scratch = max(b.scratch, c.scratch[direction])
	if err == nil && b.g.mode != engine.Eval { // Eval mode takes one row at a time.
		// prepareVectors lets the shim's kernels for linear layers replace the primitive, if they give the same bits.
		c.prepareVectors(direction, s.hi-s.lo)
	}
	return err
}

// largestSpanRows is the largest number of rows of a span.
func (s *section) largestSpanRows() (rows int64) {
	for _, piece := range s.spans {
		rows = max(rows, piece.rows())
	}
	return rows
}

// builder returns a builder for a call with n rows, with one empty section.
func (g *graph) builder(n int) *builder {
	bf16 := g.net.precision(g.stage) // 1 or 0, so 4 >> bf16 is the 2 or 4 bytes of a number
	b := &builder{
		g: g, n: n, workers: len(g.net.workers), parts: 1, lib: g.net.lib, bf16: bf16, bytesPerNumber: 4 >> bf16,
		futureTasks: map[int][]func(*execution, *worker){}, futureAfters: map[int][]func(*execution){},
	}
	b.newSection()
	return b
}
