package onednn

// A forward pass in Eval mode with fewer rows than workers divides each row into parts: by channels, or with channels last by pixels.
// Every output is still computed by one thread in the order of a batch, so an image has the same embedding either way.

// A part of less work than this costs more in waiting than it saves.
const (
	leastProducts = 1 << 20 // of a convolution or an attention
	leastValues   = 1 << 15 // of an op that passes once over its input
)

// partition says how the steps of a section divide a row. The zero value leaves it whole.
type partition struct {
	by    int
	count int64 // of the channels, pixels or heads
}

const (
	byChannels = 1 + iota
	byPixels
	byHeads
)

// division is how an op can be computed in parts.
type division struct {
	partition
	own   bool // a part reads only the same part of its inputs, so it can follow what has written them without waiting
	worth bool // it has so much work that a divided section should begin for it
}

// divisible is an op that can be computed in parts. Any other takes whole rows.
type divisible interface{ division(b *builder) division }

// admit makes the current section one in which an op can emit its forward steps.
func (b *builder) admit(o op) {
	if m, ok := o.(measureOp); b.parts == 1 || ok && m.kind == ofRunning { // which has no steps
		return
	}
	var d division
	if o, ok := o.(divisible); ok {
		d = o.division(b)
	}
	switch now := b.section().partition; {
	case d.own && d.partition == now:
	case d.worth && d.by != 0:
		b.cut()
		s := b.section()
		s.partition = d.partition
		s.parts = b.parts
		s.want = 1
	case now.by != 0:
		b.cut()
	}
}

// partitionOf is how the rows of a value are divided, if they can be.
func partitionOf(v *value) partition {
	switch {
	case v.last:
		return partition{byPixels, pixels(v)}
	case !v.plain && v.shape.C%partChannels == 0:
		return partition{byChannels, int64(v.shape.C)}
	}
	return partition{}
}

// elementwise is the division of an op that computes each value of y from those at the same place.
func (b *builder) elementwise(y *value) division {
	return division{partition: partitionOf(y), own: true, worth: y.shape.Size() >= b.parts*leastValues}
}

// partChannels is what the channels of a part are a multiple of: whole blocks, and pairs of them for the kernel pointwise.
const partChannels = 16

// bounds returns the channels, pixels or heads of one of so many parts. They may be none.
func (p partition) bounds(part, parts int) (lo, hi int64) {
	unit := int64(1)
	if p.by == byChannels {
		unit = partChannels
		if p.count%(taskChannels*int64(parts)) == 0 {
			unit = taskChannels
		}
	}
	units := p.count / unit
	return units * int64(part) / int64(parts) * unit, units * int64(part+1) / int64(parts) * unit
}

// portion is what a part has of a row of a value. It lies in one piece.
type portion struct {
	channel, pixel int64 // its first ones
	blocks, area   int64
	values         int64
	offset         uintptr // in bytes
}

// portions divides a row of a value by a partition.
func (b *builder) portions(v *value, by partition) []portion {
	block := int64(b.lib.block)
	whole := portion{blocks: b.blocks(v), area: pixels(v), values: b.rowBytes(v) / b.size}
	if by.by == 0 {
		return []portion{whole}
	}
	list := make([]portion, b.parts)
	for i := range list {
		p := whole
		lo, hi := by.bounds(i, b.parts)
		if by.by == byPixels {
			p.pixel = lo
			p.area = hi - lo
		} else {
			p.channel = lo
			p.blocks = (hi - lo) / block
		}
		each := whole.values / by.count
		p.values = (hi - lo) * each
		p.offset = uintptr(lo * each * b.size)
		list[i] = p
	}
	return list
}

// stepOver emits a step that computes a value: whole rows or, in a divided section, the portion of one row.
func (b *builder) stepOver(v *value, do func(r *execution, w *worker, s span, p portion)) {
	list := b.portions(v, b.section().partition)
	b.step(func(r *execution, w *worker, s span) {
		if p := list[w.part]; p.values > 0 {
			do(r, w, s, p)
		}
	})
}

// in is the address of a portion of a buffer, or 0 without one.
func (r *execution) in(w *worker, b *buffer, s span, p portion) uintptr {
	if b == nil {
		return 0
	}
	return r.at(w, b, s) + p.offset
}
