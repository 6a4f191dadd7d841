package onednn

import (
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// The rows of a call are cut into eight pieces wherever the cut decides the rounding. This file keeps more than eight workers busy
// without changing a bit: by smaller spans where rows are independent, and by computing the weight gradients of several layers at once.

const (
	leastSpanPixels = 64 * 64 // fewest image pixels in a span that is cut only to keep a worker busy
	waitingBytes    = 8 << 20 // most bytes of the slab, per worker, that postponed weight gradients may hold
)

// spanRows returns the most rows that a span of a section may have.
func (b *builder) spanRows(s *section) int {
	roundsByRows := func(c *convolution) bool { return !b.treatsRowsApart(c, s.direction) }
	// The section's own limit stays for few workers, for the head, and where the size of a span affects the bits.
	if b.workers <= 2 || b.g.stage != model.Backbone || slices.ContainsFunc(s.convs, roundsByRows) {
		return s.maxRows
	}
	// Otherwise spans shrink until each worker has two, but not below leastSpanPixels.
	image := b.g.net.model.Input
	return min(s.maxRows, max(b.n/(2*b.workers), leastSpanPixels/(image.H*image.W), 1))
}

// treatsRowsApart says whether a convolution gives a row the same bits in any span. Our kernels do. oneDNN may choose its order of
// summation by the number of rows, so in Eval mode it is called for one row at a time, unless a probe has shown that it need not be.
func (b *builder) treatsRowsApart(c *convolution, direction int) bool {
	return b.g.mode == engine.Eval || c.base.pointwise != 0 || b.lib.kernelOf(c.firstPrimitive[direction]) == "winograd"
}

// postponed holds the weight gradients that have no section yet.
type postponed struct {
	// emit has a function for each weight gradient, and reads has the buffers that their tasks read. busy is the number of workers that
	// the tasks keep busy, and bytes is the size of the buffers in the slab.
	emit  []func(section int)
	reads []*buffer
	busy  int
	bytes int64
}

// weightGradient schedules the tasks of a weight gradient, which read x and the gradient g. It calls emit with a section from earliest
// on. busy is the number of workers that the tasks keep busy. With many workers, the tasks are postponed until, together with those
// of the next layers, they keep all workers busy.
func (b *builder) weightGradient(earliest, busy int, x, g *buffer, emit func(section int)) {
	p := &b.postponed
	p.emit = append(p.emit, emit)
	p.busy += busy
	for _, read := range []*buffer{x, g} {
		// No gradient may overwrite the buffer while the section that reads it is unknown. emitPostponed lowers the pin to that section.
		read.pinned = math.MaxInt
		p.reads = append(p.reads, read)
		if !read.onTape {
			p.bytes += read.Bytes
		}
	}
	if b.workers <= pieces || p.busy >= b.workers || p.bytes > int64(b.workers)*waitingBytes {
		b.emitPostponed(earliest)
	}
}

// emitPostponed gives the postponed weight gradients a section.
func (b *builder) emitPostponed(section int) {
	for _, read := range b.postponed.reads {
		read.Use(section)
		read.pinned = section
	}
	for _, emit := range slices.Backward(b.postponed.emit) { // Layers near the input have the longest tasks.
		emit(section)
	}
	b.postponed = postponed{}
}
