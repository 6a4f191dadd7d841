package onednn

import (
	"runtime"
	"slices"
)

// leastVectors is the number of rows from which the kernel vectors, whose tiles have eight rows, is faster than oneDNN.
const leastVectors = 4

// suitsVectors says whether the kernels of shim/vectors.h can compute a convolution. They are for linear layers in single precision whose
// rows are vectors (maps of one pixel), as in a head.
func (l *library) suitsVectors(g geometry) bool {
	plain := g.bf16 == 0 && g.plainInput == 0 && g.channelsLast == 0 && g.relu == 0
	return l.vectors != 0 && plain && g.isProduct() && g.height*g.width == 1 && g.in%16 == 0 && g.out%16 == 0
}

// prepareVectors decides whether the kernels of shim/vectors.h replace the prepared primitive for a direction and a number of rows.
// They do if they give the same bits.
func (c *convolution) prepareVectors(direction, rows int) {
	if !c.lib.suitsVectors(c.base) || direction != backwardWeights && rows < leastVectors {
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
	if c.lib.convWeights(c.firstPrimitive[direction]) != 4*c.weights || w.equip(c.lib, c.scratch[direction], 0) != nil {
		return false
	}
	g := c.base
	var results [2][]uint16
	// The first turn computes with oneDNN and the second with our kernels, from equal noise. The last argument of probeValues is a seed.
	for i := range results {
		x, y := probeValues(4*g.in*int64(rows), 1), probeValues(4*g.out*int64(rows), 2)
		weights, bias := probeValues(4*c.weights, 3), probeValues(4*g.out, 4)
		var biasAt uintptr
		if g.bias != 0 && direction != backwardData {
			biasAt = addressOf(bias)
		}
		switch byLibrary := i == 0; {
		case byLibrary && direction == backwardWeights:
			w.addPrimitiveGradient(c, rows, addressOf(x), addressOf(weights), bias, addressOf(y))
		case byLibrary:
			w.runPrimitive(c, c.primitives[direction][rows], addressOf(x), addressOf(weights), biasAt, addressOf(y))
		case direction == backwardWeights:
			clear(bias)
			pointers := [10]uintptr{addressOf(x), addressOf(y), addressOf(weights), biasAt}
			w.run(c.lib.find("vectors_weights", 0), pointers, [8]int64{int64(rows), 1, 1, g.in, g.out, 0, g.out})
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
	blocked := probeValues(4*c.weights, 5)
	clear(db)
	var dbAt uintptr
	if g.bias != 0 {
		dbAt = addressOf(db)
	}
	w.runPrimitive(c, c.primitives[backwardWeights][rows], x, addressOf(blocked), dbAt, dy)
	w.run(c.lib.find("unpack", 0), [10]uintptr{addressOf(blocked), dw}, [8]int64{g.out, g.in, 1, 0, 0, 1, 0, g.out / int64(c.lib.block)})
	runtime.KeepAlive(blocked)
}

// runVectors is runPrimitive with the kernel vectors, for the forward pass or for the input gradient.
func (w *worker) runVectors(c *convolution, direction, rows int, src, weights, bias, dst uintptr) {
	reads, writes := c.base.in, c.base.out
	if direction == backwardData {
		src, dst = dst, src
		reads, writes = writes, reads
	}
	w.run(c.lib.vectors, [10]uintptr{src, weights, bias, dst}, [8]int64{int64(rows), reads, writes})
}

// weightsByVectors says whether the kernel vectors_weights computes the weight gradient, given the pieces of its rows.
func (o *convOp) weightsByVectors(b *builder, list []span) bool {
	c := o.c
	if !c.lib.suitsVectors(c.base) {
		return false
	}
	differs := func(s span) bool {
		return b.prepare(c, backwardWeights, s) != nil || !c.usesVectors[backwardWeights][s.hi-s.lo]
	}
	return !slices.ContainsFunc(list, differs)
}
