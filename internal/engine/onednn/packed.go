package onednn

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// packedOp is a convolution or a linear layer in Eval mode, computed by shim/packed.h from weights that are packed once. Its bits do not
// depend on how rows, pixels and channels are divided.
type packedOp struct {
	c     *convolution
	x, y  *value // the input and the output
	other *value // the other branch of a residual sum that is fused into the output, or nil
}

const (
	tilePixels   = 14 // TILE_PIXELS of the shim
	tileChannels = 32 // TILE_CHANNELS of the shim
	packedTaps   = 9  // MOST_TAPS of the shim

	chunkPixels = 16 * tilePixels // MOST_TILES of the shim, in pixels: one pass over the weights serves at most so many

	leastEvalPixels  = 7 * 7     // the smallest map whose pixels alone pay for reading the weights of a convolution
	winogradChannels = 128 * 128 // the most pairs of channels with which Winograd's method is faster than paired products
)

// forInference adapts a layer to Eval mode, in which a call often has one row and the weights do not change. Packing the weights for each
// call would then take longer than the products. folded says that the layer has a copy of its weights anyway, with a norm folded in.
func (g *graph) forInference(base geometry, folded bool) geometry {
	if g.mode != engine.Eval || g.net.channelsLast {
		return base
	}
	isMatmul := g.net.lib.suitsMatmul(base)
	hasManyPixels := base.outHeight*base.outWidth >= leastEvalPixels
	suitsWinograd := base.kernelHeight == 3 && base.stride == 1 && base.in*base.out <= winogradChannels
	switch {
	// Without paired products, a layer must keep its bits. The packed kernels have those of the matrix products.
	case base.paired == 0:
		base.packed = int64(asInt(isMatmul && folded && g.net.model.BatchedKernels))
	case isMatmul, hasManyPixels && suitsPacked(base) && !suitsWinograd:
		base.packed = 1
	case hasManyPixels: // Winograd's kernels and oneDNN keep their weights packed, too.
		base.paired = 0
	}
	return base
}

// suitsPacked says whether the kernels of shim/packed.h can compute a layer.
func suitsPacked(g geometry) bool {
	return g.plainInput == 0 && g.kernelHeight*g.kernelWidth <= packedTaps && g.in%16 == 0 && g.out%tileChannels == 0
}

// packWeights packs the weights, with the folded layer applied, if the parameters have changed. An error is left in w.err.
func (c *convolution) packWeights(w *worker, net *network) {
	if c.isCurrent(net, forward) {
		return
	}
	w.err = c.reserve(forward, c.weightBytes(forward))
	if w.err != nil {
		return
	}
	if c.fold != nil {
		c.foldFactors(net)
	}
	addresses := [10]uintptr{floats(net.param(c.w)), c.packed[forward].Address, floats(c.factor), c.geometryAddress()}
	w.run(c.lib.find("packed_weights", 0), addresses, [8]int64{})
	c.fresh[forward], c.version[forward] = true, *net.mem.Version
}

// fuseSums merges each residual sum, with its ReLU, into the packedOp that computes its main branch.
func (g *graph) fuseSums() {
	for i := len(g.ops) - 1; i >= 0; i-- {
		sum, ok := g.ops[i].op.(*joinOp)
		if !ok || sum.a.readers != 1 {
			continue
		}
		at := slices.IndexFunc(g.ops, func(o node) bool { return o.y == sum.a })
		if at < 0 {
			continue
		}
		last, ok := g.ops[at].op.(*packedOp)
		if !ok || last.c.base.relu != 0 {
			continue
		}
		c, base := last.c, last.c.base
		base.relu = int64(asInt(sum.relu))
		fused := &packedOp{c: g.net.layer(c.name, c.w, c.b, c.fold, base), x: last.x, y: sum.y, other: sum.b}
		g.convs[slices.Index(g.convs, c)] = fused.c
		// The fused op takes the place of the sum, where both of its inputs have been computed.
		g.ops[i] = node{fused, fused.y, []*value{fused.x, fused.other}, []model.Ref{c.w, c.b}}
		g.ops = slices.Delete(g.ops, at, at+1)
	}
}

// channelRanges returns the number of ranges of channels, which divides parts. The parts of a range share the pixels of all rows.
// A part reads the weights of its channels and the windows of its pixels, so the two numbers should be alike.
func (o *packedOp) channelRanges(rows, parts int) int {
	channels, all := o.y.shape.C, rows*int(pixels(o.y))
	reads := func(ranges int) int { return channels/ranges + all*ranges/parts }
	best := 1
	for ranges := 2; ranges <= min(parts, channels/tileChannels); ranges++ {
		if parts%ranges == 0 && reads(ranges) < reads(best) {
			best = ranges
		}
	}
	return best
}

// shares returns the kernel's numbers for each part of some rows: its pixels, which may be none, and its channels.
func (o *packedOp) shares(rows, parts int) (list [][8]int64) {
	ranges := o.channelRanges(rows, parts)
	for part := range parts {
		first, end := partition{byTiles, int64(rows) * pixels(o.y)}.bounds(part/ranges, parts/ranges)
		lo, hi := partition{byPanels, int64(o.y.shape.C)}.bounds(part%ranges, ranges)
		list = append(list, [8]int64{first, end, lo, hi})
	}
	return list
}

// takesAllRows reports whether a span would have too few pixels to pay for reading the weights. The layer then takes a section of its
// own, whose tasks share the pixels of all rows.
func (o *packedOp) takesAllRows(b *builder) bool {
	return b.n > 1 && int64(b.spanRows(&section{maxRows: max(b.n/pieces, 1)}))*pixels(o.y) < chunkPixels
}

func (o *packedOp) division(b *builder) division {
	worthASection := o.c.weightCount*pixels(o.y) >= leastProducts
	switch {
	case o.takesAllRows(b):
		return division{}
	case o.channelRanges(1, b.parts) > 1:
		return division{partition: partition{byPanels, int64(o.y.shape.C)}, worthASection: worthASection}
	}
	// A part of a matrix product reads only its own pixels.
	return division{partition: partition{byTiles, pixels(o.y)}, needsNoBarrier: o.c.base.isProduct(), worthASection: worthASection}
}

// output returns the buffers of the output and of the other branch, which may be nil. x is that of the input. The output replaces the
// other branch if nothing reads that afterwards. In a divided section, another part might still read it for an earlier op.
func (o *packedOp) output(b *builder, x *buffer) (y, other *buffer) {
	if o.other == nil {
		return b.write(o.y), nil
	}
	mayBeInUse := o.other.buf == x || (b.section().parts > 1 && o.other.buf.Last == b.now())
	other = b.read(o.other)
	if mayBeInUse || b.g.lastReader(o.other) != op(o) {
		return b.write(o.y), other
	}
	o.y.buf = other
	return other, other
}

// prepare returns a function that computes a share of the rows from a span's first one on, in the current section.
func (o *packedOp) prepare(b *builder) func(r *execution, w *worker, s span, share [8]int64) {
	c, kernel, x := o.c, b.kernel("packed"), b.read(o.x)
	y, other := o.output(b, x)
	b.scratch = max(b.scratch, b.lib.scratchOf("packed", [8]int64{int64(c.geometryAddress())}))
	return func(r *execution, w *worker, s span, share [8]int64) {
		w.run(kernel, [10]uintptr{
			r.at(w, x, s), c.packed[forward].Address, c.bias(r.net), r.at(w, y, s), w.scratch.Address, c.geometryAddress(), r.at(w, other, s),
		}, share)
	}
}

func (o *packedOp) forward(b *builder) {
	switch parts := b.section().parts; {
	case o.takesAllRows(b):
		o.forwardInTasks(b)
	case parts > 1:
		compute, shares := o.prepare(b), o.shares(1, parts)
		b.step(func(r *execution, w *worker, s span) { compute(r, w, s, shares[w.part]) })
	default:
		b.convolve(o.c, forward, o.x, o.y) // This fits the section's spans to the convolution.
		compute := o.prepare(b)
		b.step(func(r *execution, w *worker, s span) {
			compute(r, w, s, [8]int64{0, s.rows() * pixels(o.y), 0, o.c.base.out})
		})
	}
}

// forwardInTasks emits a section with two tasks for each of several workers, so that a faster one can take more.
func (o *packedOp) forwardInTasks(b *builder) {
	b.inPieces() // The section that ends may have no convolution, so its rows are split for the workers here.
	b.newSection()
	compute := o.prepare(b)
	for _, share := range o.shares(b.n, b.workers*min(b.workers, 2)) {
		b.task(func(r *execution, w *worker) { compute(r, w, span{}, share) })
	}
	b.newSectionInPieces()
}

// backward is never called, since Eval mode has no backward pass.
func (o *packedOp) backward(*builder) { panic("onednn: a packed convolution has no backward pass") }
