package onednn

// A forward pass in Eval mode with fewer rows than workers divides each row into parts, mostly by channels or by pixels.
// Every output is still computed by one thread in the order of a batch, so an image has the same embedding either way.
//
// A partition is the axis along which a row is cut, and all steps of a section have the same one. A division is the partition that an
// op could use, with what the builder needs to decide on it. A portion is the memory of a value that one part covers.
//
// A section is the work between two barriers, at which all workers wait for each other. The builder b collects its steps, and b.parts
// is the number of parts that a row may be cut into. A value is a tensor of the graph. Heads are those of an attention layer.

// The least work of an op that gets a divided section. A smaller op costs more in waiting than it saves. The limits do not grow with
// the number of parts: many small parts are still faster than one worker for the whole op.
const (
	leastProducts = 1 << 21 // multiplications of a convolution or an attention
	leastValues   = 1 << 16 // values of an op that passes once over its input
)

// partition says how the steps of a section divide a row. The zero value leaves it whole.
type partition struct {
	cutAxis int   // one of the axes below; 0 for whole rows
	count   int64 // number of channels, pixels or heads
}

// These are the axes along which a row can be cut.
const (
	byChannels = 1 + iota
	byPixels
	byHeads
	byTiles  // the pixels of a packedOp, which are not contiguous in the blocked layout
	byPanels // the channels of a packedOp, and perhaps its pixels too
)

// divides reports whether the partition cuts a row at all.
func (p partition) divides() bool { return p.cutAxis != 0 }

// division is how an op can be computed in parts.
type division struct {
	partition
	needsNoBarrier bool // a part reads only the same part of its inputs, so it can follow the op that wrote them without a barrier
	worthASection  bool // the op has enough work to justify the barrier of a new divided section
}

// divisible is an op that can be computed in parts. All other ops take whole rows.
type divisible interface{ division(b *builder) division }

// admit prepares for an op's forward steps: it begins a new section if the current one divides rows in a way that does not suit the op.
func (b *builder) admit(o op) {
	if b.parts == 1 { // This pass divides no rows.
		return
	}
	// A measureOp computes the statistics of a norm. With running statistics there is nothing to compute, so it has no steps.
	if m, ok := o.(measureOp); ok && m.kind == ofRunning {
		return
	}
	var d division // The zero value is that of an op that takes whole rows.
	if divisibleOp, ok := o.(divisible); ok {
		d = divisibleOp.division(b)
	}
	current := b.section().partition
	if d.needsNoBarrier && d.partition == current {
		return // The op goes on in the current section, on the parts that the ops before it have written.
	}
	switch {
	// The op gets a new divided section, whose spans are single rows.
	case d.worthASection && d.divides():
		b.newSection()
		s := b.section()
		s.partition = d.partition
		s.parts = b.parts
		s.maxRows = 1
	// The op takes whole rows, so the divided section must end. In an undivided section, nothing needs to change.
	case current.divides():
		b.newSection()
	}
}

// partitionOf is how the rows of a value are divided, if they can be. A part must be contiguous, so the axis is the
// outermost one of the value's layout. Images in the caller's layout (plain) cannot be divided.
func partitionOf(v *value) partition {
	switch {
	case v.channelsLast:
		return partition{byPixels, pixels(v)}
	case !v.plain && v.shape.C%partChannels == 0:
		return partition{byChannels, int64(v.shape.C)}
	}
	return partition{}
}

// elementwise returns the division of an op that computes each element of y from the inputs' elements at the same index.
func (b *builder) elementwise(y *value) division {
	return division{partition: partitionOf(y), needsNoBarrier: true, worthASection: y.shape.Size() >= leastValues}
}

// A part has a multiple of partChannels channels. It thus has whole blocks, which are the 8 or 16 channels that lie side by side in
// memory. Blocks of 8 come in pairs, as the kernel pointwise needs them.
const partChannels = 16

// bounds returns the range of channels, pixels or heads of the part with the index part, out of parts. The range may be empty.
func (p partition) bounds(part, parts int) (lo, hi int64) {
	// A part is a whole number of units. For channels, a unit is what a task of the batched kernels writes (taskChannels), if those
	// divide evenly among the parts.
	unit := int64(1)
	switch p.cutAxis {
	case byChannels:
		unit = partChannels
		if p.count%(taskChannels*int64(parts)) == 0 {
			unit = taskChannels
		}
	case byTiles:
		unit = tilePixels / 2
	case byPanels:
		unit = tileChannels
	}
	units := (p.count + unit - 1) / unit // The last one may be short.
	firstUnit := units * int64(part) / int64(parts)
	endUnit := units * int64(part+1) / int64(parts)
	return firstUnit * unit, min(endUnit*unit, p.count)
}

// portion is one part's share of a row of a value. It is contiguous in memory.
type portion struct {
	channel, pixel int64 // first channel and first pixel
	// blocks and area are the portion's numbers of channel blocks and of pixels, and values counts the numbers in it.
	blocks, area int64
	values       int64
	offset       uintptr // bytes from the start of the row
}

// portions divides a row of a value by a partition. It returns one portion for each part, or a single one for a whole row.
func (b *builder) portions(v *value, cut partition) []portion {
	channelsPerBlock := int64(b.lib.block)
	whole := portion{blocks: b.blocks(v), area: pixels(v), values: b.rowBytes(v) / b.bytesPerNumber}
	if !cut.divides() {
		return []portion{whole}
	}
	list := make([]portion, b.parts)
	for i := range list {
		p := whole
		lo, hi := cut.bounds(i, b.parts)
		if cut.cutAxis == byPixels {
			p.pixel = lo
			p.area = hi - lo
		} else {
			p.channel = lo
			p.blocks = (hi - lo) / channelsPerBlock
		}
		valuesEach := whole.values / cut.count // the values of one channel or pixel
		p.values = (hi - lo) * valuesEach
		p.offset = uintptr(lo * valuesEach * b.bytesPerNumber) // b.bytesPerNumber is 4, or 2 in bfloat16.
		list[i] = p
	}
	return list
}

// stepOver emits a step that computes a value: whole rows or, in a divided section, the portion of one row. do is not called
// for an empty portion. w.part is the part that the worker is computing.
func (b *builder) stepOver(v *value, do func(r *execution, w *worker, s span, p portion)) {
	list := b.portions(v, b.section().partition)
	b.step(func(r *execution, w *worker, s span) {
		if p := list[w.part]; p.values > 0 {
			do(r, w, s, p)
		}
	})
}

// in returns the address of a portion of a buffer, in the first row of the span s. It returns 0 if the buffer is nil.
func (r *execution) in(w *worker, buf *buffer, s span, p portion) uintptr {
	if buf == nil {
		return 0
	}
	return r.at(w, buf, s) + p.offset
}
