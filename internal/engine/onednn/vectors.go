package onednn

import (
	"runtime"
	"slices"
)

// This file lets two C kernels of shim/vectors.h replace oneDNN in a linear layer (type convolution), where they give the same bits.
// The kernel "vectors" computes the forward pass and the input gradient (the direction backwardData), and "vectors_weights" computes
// the weight gradient (backwardWeights). Sizes of memory are in bytes, four for each float.

// leastVectors is the number of rows from which the kernel "vectors", whose tiles have eight rows, is faster than oneDNN.
const leastVectors = 4

// suitsVectors says whether the kernels of shim/vectors.h can compute a convolution. They are for linear layers in single precision whose
// rows are vectors (maps of one pixel), as in a head.
func (l *library) suitsVectors(g geometry) bool {
	hasKernels := l.vectors != 0
	hasNoFlags := g.bf16 == 0 && g.plainInput == 0 && g.channelsLast == 0 && g.relu == 0
	isLinearOnVectors := g.isProduct() && g.height*g.width == 1
	fillsChannelBlocks := g.in%16 == 0 && g.out%16 == 0
	return hasKernels && hasNoFlags && isLinearOnVectors && fillsChannelBlocks
}

// prepareVectors decides whether the kernels of shim/vectors.h replace the prepared primitive for a direction and a number of rows.
// They do if they give the same bits. The decision is stored in c.usesVectors.
func (c *convolution) prepareVectors(direction, rows int) {
	tooFewRows := direction != backwardWeights && rows < leastVectors
	if !c.lib.suitsVectors(c.base) || tooFewRows {
		return
	}
	k := probeKey{base: c.base, rows: rows}
	k.base.direction = int64(direction)
	k.vectors = true
	same, known := c.probed[k]
	if !known {
		same = c.probeVectors(direction, rows)
		c.probed[k] = same
	}
	if c.usesVectors[direction] == nil {
		c.usesVectors[direction] = map[int]bool{}
	}
	c.usesVectors[direction][rows] = same
}

// probeVectors reports whether the kernels of shim/vectors.h give the same bits as the primitive, on noise.
func (c *convolution) probeVectors(direction, rows int) bool {
	w := &worker{}
	defer w.release(c.lib)
	// The kernels read the primitive's weights, so these must have no padding.
	if c.lib.convWeights(c.firstPrimitive[direction]) != 4*c.weightCount {
		return false
	}
	if err := w.equip(c.lib, c.scratch[direction], 0); err != nil {
		return false
	}
	g := c.base
	var results [2][]uint16
	// The first turn computes with oneDNN and the second with our kernels, from equal noise. The last argument of probeValues is a seed.
	for i := range results {
		x, y := probeValues(4*g.in*int64(rows), 1), probeValues(4*g.out*int64(rows), 2)
		weights, bias := probeValues(4*c.weightCount, 3), probeValues(4*g.out, 4)
		var biasAt uintptr // 0 stands for no bias.
		if g.bias != 0 && direction != backwardData {
			biasAt = addressOf(bias)
		}
		// In the backward pass, y is the gradient of the output. backwardData writes x, and backwardWeights writes weights and bias.
		byLibrary, ofWeights := i == 0, direction == backwardWeights
		switch {
		case byLibrary && ofWeights:
			w.addPrimitiveGradient(c, rows, addressOf(x), addressOf(weights), bias, addressOf(y))
		case byLibrary && !ofWeights:
			w.runPrimitive(c, c.primitives[direction][rows], addressOf(x), addressOf(weights), biasAt, addressOf(y))
		case ofWeights:
			clear(bias) // The kernel adds to the bias gradient, whereas oneDNN overwrites it.
			pointers := [10]uintptr{addressOf(x), addressOf(y), addressOf(weights), biasAt}
			const pieces, pixels, firstOutput = 1, 1, 0
			w.run(c.lib.find("vectors_weights", 0), pointers, [8]int64{int64(rows), pieces, pixels, g.in, g.out, firstOutput, g.out})
		default:
			w.runVectors(c, direction, rows, addressOf(x), addressOf(weights), biasAt, addressOf(y))
		}
		// Which of the arrays are written depends on the direction, so all are compared.
		results[i] = slices.Concat(x, y, weights, bias)
	}
	return w.err == nil && slices.Equal(results[0], results[1])
}

// addPrimitiveGradient adds oneDNN's weight gradient over some rows to dw, in the plain layout, and overwrites db with the bias gradient.
func (w *worker) addPrimitiveGradient(c *convolution, rows int, x, dw uintptr, db []uint16, dy uintptr) {
	g := c.base
	blocked := probeValues(4*c.weightCount, 5) // This aligned memory gets the gradient in oneDNN's blocked layout.
	clear(db)
	var dbAt uintptr
	if g.bias != 0 {
		dbAt = addressOf(db)
	}
	w.runPrimitive(c, c.primitives[backwardWeights][rows], x, addressOf(blocked), dbAt, dy)
	// The kernel "unpack" adds partial gradients in the blocked layout to dw. Here there is one, with all blocks of output channels.
	const taps, plainInput, partialStride, partials, firstBlock = 1, 0, 0, 1, 0
	numbers := [8]int64{g.out, g.in, taps, plainInput, partialStride, partials, firstBlock, g.out / int64(c.lib.block)}
	w.run(c.lib.find("unpack", 0), [10]uintptr{addressOf(blocked), dw}, numbers)
	runtime.KeepAlive(blocked)
}

// runVectors is runPrimitive with the kernel "vectors", for the forward pass or for the input gradient. In both directions, src is
// on the side of the layer's input and dst on that of its output. So the backward pass reads dst and writes src.
func (w *worker) runVectors(c *convolution, direction, rows int, src, weights, bias, dst uintptr) {
	reads, writes := c.base.in, c.base.out
	if direction == backwardData {
		src, dst = dst, src
		reads, writes = writes, reads
	}
	w.run(c.lib.vectors, [10]uintptr{src, weights, bias, dst}, [8]int64{int64(rows), reads, writes})
}

// weightsByVectors says whether the kernel "vectors_weights" computes the weight gradient, which is summed over the given spans of
// rows. It does if it gives oneDNN's bits for every span. To find out, this prepares the primitive of each span, and so probes it.
func (o *convOp) weightsByVectors(b *builder, spans []span) bool {
	c := o.c
	if !c.lib.suitsVectors(c.base) {
		return false
	}
	for _, s := range spans {
		if err := b.preparePrimitive(c, backwardWeights, s); err != nil {
			return false
		}
		if !c.usesVectors[backwardWeights][s.hi-s.lo] {
			return false
		}
	}
	return true
}
