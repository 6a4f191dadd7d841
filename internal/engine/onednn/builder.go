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
// Where spans decide the rounding, they depend on the number of rows alone (spanRows). Every span is
// computed by one thread, so the bits of a result do not depend on the number of workers.
type section struct {
	maxRows   int       // most rows of a span
	partition partition // how a row is divided, see parts.go
	parts     int       // parts of a row; 1 without a partition
	spans     []span
	steps     []func(r *execution, w *worker, s span)
	extra     []func(r *execution, w *worker)
	after     []func(r *execution)

	convs     []*convolution // convolutions that the steps use, in the direction below
	direction int            // the direction in which they run, such as backwardData
}

// builder turns a graph into sections. To emit work is to add a closure to a section; it runs later, when the program is executed.
// A buffer lies on the tape if the backward pass needs it, and otherwise in the slab, the scratch memory that programs share.
type builder struct {
	g *graph
	// n is the number of rows of the call.
	n        int
	workers  int
	parts    int // number of parts that a row may be divided into
	lib      *library
	bf16     int   // 1 if activations are bfloat16, otherwise 0
	size     int64 // bytes of one number of an activation
	sections []*section
	slab     []*buffer                               // the buffers that are not on the tape
	extras   map[int][]func(r *execution, w *worker) // extra tasks of future sections, by section index
	afters   map[int][]func(r *execution)            // section.after of future sections, by section index
	tape     int64                                   // bytes of the tape so far
	// scratch is the largest number of bytes of a worker's scratch memory that any kernel so far needs.
	scratch int64
	err     error // a kernel is missing; finish returns this error

	// postponed has the weight gradients that still wait for a section, see weightGradient.
	postponed postponed
}

// kernel is the address of a kernel for the activations of the stage.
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

// newSection begins a new section.
func (b *builder) newSection() {
	i := len(b.sections)
	b.sections = append(b.sections, &section{maxRows: b.n, parts: 1, extra: b.extras[i], after: b.afters[i]})
	delete(b.extras, i)
	delete(b.afters, i)
}

// later adds an extra task to the current section or to a future one.
func (b *builder) later(section int, do func(r *execution, w *worker)) {
	if section == b.now() {
		b.task(do)
		return
	}
	b.extras[section] = append(b.extras[section], do)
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

// temporary makes a buffer in the slab. row is the size of one row in bytes.
func (b *builder) temporary(row int64) *buffer {
	t := &buffer{row: row, Span: lower.Span{Bytes: row * int64(b.n), First: b.now(), Last: b.now()}}
	b.slab = append(b.slab, t)
	return t
}

// keep makes a buffer on the tape, or in the slab if there will be no backward pass.
func (b *builder) keep(row int64) *buffer {
	if b.g.mode == engine.Eval {
		return b.temporary(row)
	}
	t := &buffer{row: row, onTape: true, Span: lower.Span{Bytes: row * int64(b.n), At: b.tape}}
	b.tape += aligned(t.Bytes)
	return t
}

// keepFor is keep for data that the backward pass of the op with the output y needs. If y is frozen, the buffer is temporary.
func (b *builder) keepFor(y *value, row int64) *buffer {
	if y.frozen {
		return b.temporary(row)
	}
	return b.keep(row)
}

// write makes the buffer of a value that a forward step is about to compute.
func (b *builder) write(v *value) *buffer {
	if v.keep {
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

// blocks is the number of channel blocks of a value.
func (b *builder) blocks(v *value) int64 {
	return (int64(v.shape.C) + int64(b.lib.block) - 1) / int64(b.lib.block)
}

func pixels(v *value) int64 { return int64(v.shape.H * v.shape.W) }

// rowBytes is the size of a row of a value.
func (b *builder) rowBytes(v *value) int64 {
	if v.plain || v.channelsLast {
		return int64(v.shape.Size()) * b.size
	}
	return b.blocks(v) * int64(b.lib.block) * pixels(v) * b.size
}

// giveGradient adds a contribution to the gradient with respect to a value, unless the value is frozen.
func (b *builder) giveGradient(v *value, d *buffer) {
	if v.frozen {
		return
	}
	v.gradient = append(v.gradient, d)
}

// writable says whether a gradient may be overwritten by the steps that come next. It may not if it is the gradient of several values,
// or if a task of this section or a later one still reads it, which pins it.
func (b *builder) writable(d *buffer) bool { return !d.shared && d.pinned < b.now() }

// takeGradients returns the contributions to the gradient with respect to a value: one, or two that are yet to be added.
func (b *builder) takeGradients(v *value) (g0, g1 *buffer) {
	for len(v.gradient) > 2 {
		a, c := v.gradient[0], v.gradient[1]
		d := b.gradientTarget(a, c)
		b.join(d, a, c, nil, v)
		v.gradient = append([]*buffer{d}, v.gradient[2:]...)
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

// join emits dst = a + c, for buffers with the shape of v. c may be nil. If mask is not nil, dst is zero wherever mask is not above 0.
func (b *builder) join(dst, a, c *buffer, mask *buffer, v *value) {
	values, join := b.rowBytes(v)/b.size, b.kernel("join")
	for _, x := range []*buffer{dst, a, c, mask} {
		if x != nil {
			x.Use(b.now())
		}
	}
	b.step(func(r *execution, w *worker, s span) {
		w.run(join, [10]uintptr{r.at(w, dst, s), r.at(w, a, s), r.at(w, c, s), r.at(w, mask, s)}, [8]int64{values * s.rows()})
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

// convolve records that the current section uses a convolution, and limits its spans to the rows that suit the convolution. If the
// section has a convolution already, a new one begins in the backward pass, or if the two limits differ by a factor of two or more.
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
// the cache, unless reading the weights again for each call would cost more. row is the bytes of one row's input and output.
// A call's activations are about as large as the weights, but it takes at most an eighth of the n rows.
func rowsPerCall(c *convolution, direction, n int, row int64) int {
	// With channels last, a call takes enough rows to have enoughPixels output pixels.
	least := int64(1)
	if c.base.channelsLast != 0 {
		least = max(enoughPixels/(c.base.outHeight*c.base.outWidth), 1)
	}
	asLargeAsWeights := c.lib.convWeights(c.firstPrimitive[direction]) / row
	most := max(int64(n)/pieces, 1)
	return int(min(max(asLargeAsWeights, least), most))
}

// pass is the forward or the backward pass of a program.
type pass struct {
	sections []*section
	slab     int64 // bytes of the slab that the sections share
	local    int64 // bytes of each worker's local buffers
	scratch  int64 // bytes that oneDNN needs in each worker
}

// finish makes the primitives that the sections need, and assigns the buffers their offsets.
func (b *builder) finish() (*pass, error) {
	b.emitPostponed(b.now() + 1) // The weight gradients that still wait get a section after the last.
	// Tasks and functions may have been added for sections beyond the last one. Those sections are made now.
	for len(b.extras) > 0 || len(b.afters) > 0 {
		b.newSection()
	}
	for _, s := range b.sections {
		if err := b.divide(s); err != nil {
			return nil, err
		}
	}
	// A lower.Span is no range of rows, but a buffer's size and the sections, First to Last, in which it is used. lower.Plan gives each
	// its offset, and returns the bytes that they need together.
	var local, inSlab []*lower.Span
	for _, t := range b.slab {
		// A buffer that only one section uses is local: each worker needs room for just the span that it computes.
		if t.First == t.Last && t.row > 0 && len(b.sections[t.First].spans) > 0 {
			t.local = true
			t.Bytes = t.row * b.sections[t.First].largest()
			local = append(local, &t.Span)
		} else {
			inSlab = append(inSlab, &t.Span)
		}
	}
	return &pass{sections: b.sections, slab: lower.Plan(inSlab, alignment), local: lower.Plan(local, alignment), scratch: b.scratch}, b.err
}

// divide cuts the rows of a section into spans, and makes the primitives of its convolutions for them.
func (b *builder) divide(s *section) error {
	if len(s.steps) == 0 {
		return nil
	}
	s.spans = spans(b.n, b.spanRows(s))
	for _, c := range s.convs {
		for _, p := range s.spans {
			if err := b.prepare(c, s.direction, p); err != nil {
				return err
			}
		}
	}
	return nil
}

// prepare makes the primitive of a convolution for a span.
func (b *builder) prepare(c *convolution, direction int, s span) error {
	err := c.prepare(direction, s.hi-s.lo)
	b.scratch = max(b.scratch, c.scratch[direction])
	if err == nil && b.g.mode != engine.Eval { // Eval mode takes one row at a time
		c.prepareVectors(direction, s.hi-s.lo)
	}
	return err
}

// largest is the largest number of rows of a span.
func (s *section) largest() (rows int64) {
	for _, p := range s.spans {
		rows = max(rows, p.rows())
	}
	return rows
}

// builder returns a builder for a call with n rows, with one empty section.
func (g *graph) builder(n int) *builder {
	bf16 := g.net.precision(g.stage) // 1 or 0, so 4 >> bf16 is the 2 or 4 bytes of a number
	b := &builder{
		g: g, n: n, workers: len(g.net.workers), parts: 1, lib: g.net.lib, bf16: bf16, size: 4 >> bf16,
		extras: map[int][]func(*execution, *worker){}, afters: map[int][]func(*execution){},
	}
	b.newSection()
	return b
}
