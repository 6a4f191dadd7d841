package onednn

import (
	"math"
	"runtime"
	"slices"
	"unsafe"
)

// oneDNN chooses its order of summation by the shape of a call, and does not report it. That order never depends on the values. So one
// comparison on made-up values, a probe, shows whether another division of a convolution gives the same bits as one call for each row.
//
// c.base is the geometry of a convolution. Its flags, such as bf16 and bias, are 0 or 1, because it is passed to C.
// A convPart computes a forward pass on a worker, from the addresses of the input, the weights, the bias and the output. The probes
// hold all values as 16-bit words, of which a bfloat16 takes one and a float32 two.

// probeKey identifies a division of a convolution: into calls for a number of rows, or into a number of parts of a row.
type probeKey struct {
	base        geometry
	rows, parts int
	vectors     bool // the kernels of shim/vectors.h take these rows
}

// hasBitsOfSingleRows reports whether compute, a forward pass over the given number of rows, gives the same bits as one call for each row.
// parts is the number of parts into which compute divides a row, and serves only as a key under which the answer is remembered.
// All convolutions of a network share these answers (c.probed), so each geometry and division is probed once.
func (c *convolution) hasBitsOfSingleRows(compute convPart, rows, parts int) bool {
	k := probeKey{base: c.base, rows: rows, parts: parts}
	same, known := c.probed[k]
	if !known {
		const plainTerms, cancellingTerms = false, true
		same = c.probe(compute, rows, plainTerms)
		// An output in bfloat16 is rounded too coarsely to show another order, so it needs the stricter probe. Channels last gets it too.
		if same && (c.base.channelsLast != 0 || c.base.bf16 != 0) {
			same = c.probe(compute, rows, cancellingTerms)
		}
		c.probed[k] = same
	}
	return same
}

// probe reports whether compute and one call for each row give the same bits on noise. It is false after any failure.
// With cancelling, the large terms of each sum cancel, so that the output is mostly their rounding error, which depends on the order.
func (c *convolution) probe(compute convPart, rows int, cancelling bool) bool {
	w := &worker{}
	defer w.release(c.lib)
	// The probe has a worker of its own. equip allocates the scratch bytes that the forward primitives need, and no local memory.
	if w.equip(c.lib, c.scratch[forward], 0) != nil {
		return false
	}
	xStride, yStride := c.rowBytes()
	// The last argument of probeValues is a seed. firstPrimitive is the primitive for one row, and convWeights the bytes of its weights.
	x := probeValues(xStride*int64(rows), 1)
	weights := probeValues(c.lib.convWeights(c.firstPrimitive[forward]), 2)
	bias := probeValues(4*c.base.out, 3) // a float32 for each output channel
	// Both outputs begin alike, because a convolution may add to its output's content.
	want, got := probeValues(yStride*int64(rows), 4), probeValues(yStride*int64(rows), 4)
	if cancelling {
		c.makeTermsCancel(x, weights)
		clear(bias)
		clear(want)
		clear(got)
	}
	if c.base.plainInput != 0 && c.base.bf16 != 0 {
		c.clearPadding(w, weights)
	}
	var biasAt uintptr // 0 means no bias
	if c.base.bias != 0 {
		biasAt = addressOf(bias)
	}
	// The reference is one call for each row. A failure here or in compute is left in w.err.
	for i := range uintptr(rows) {
		w.runPrimitive(c, c.firstPrimitive[forward], addressOf(x)+i*uintptr(xStride), addressOf(weights), biasAt, addressOf(want)+i*uintptr(yStride))
	}
	compute(w, addressOf(x), addressOf(weights), biasAt, addressOf(got))
	runtime.KeepAlive([][]uint16{x, weights, bias}) // Their addresses are integers, which the garbage collector does not follow.
	return w.err == nil && slices.Equal(want, got)
}

// clearPadding sets those packed weights in bfloat16 to zero that belong to no input channel. oneDNN pads the three channels of an image
// to two pairs. Its results are defined only if the weights of that padding are zero, as they are once packed.
func (c *convolution) clearPadding(w *worker, weights []uint16) {
	plain, packed := probeValues(4*c.weightCount, 5), probeValues(2*int64(len(weights)), 5)
	w.run(c.lib.pack, [10]uintptr{c.firstPrimitive[forward], addressOf(plain), addressOf(packed)}, [8]int64{})
	runtime.KeepAlive(plain)
	for i, word := range packed { // Noise is never zero, so a zero is padding.
		if word == 0 {
			weights[i] = 0
		}
	}
}

// makeTermsCancel changes x and weights so that the large terms of each sum add up to zero. All weights become equal. In each pixel,
// the first half of the channels gets values of widely varying sizes, and the second half their negatives, in reverse order.
// The middle one of an odd number of channels, and the padding of the last block, keep their small values.
func (c *convolution) makeTermsCancel(x, weights []uint16) {
	const sign, exponentShift = 0x8000, 7 // of a bfloat16, which is also the upper half of a float32
	// The word is 1 in bfloat16. Two of them are a float32 slightly above 1, which does as well.
	one := uint16(math.Float32bits(1) >> 16)
	for i := range weights {
		weights[i] = one
	}
	words := 2 >> c.base.bf16 // 16-bit words of a value: 2 for a float32, and 1 for a bfloat16
	top := words - 1          // the word that has the value's sign and exponent
	channels, pixels := int(c.base.in), int(c.base.height*c.base.width)
	block := c.inputBlock()
	rowBytes, _ := c.rowBytes()
	for row := range slices.Chunk(x, int(rowBytes/2)) {
		// A row is [channel block][pixel][channel]. fromChannel returns the rest of the row, from the first pixel of channel i on.
		fromChannel := func(i int) []uint16 { return row[(i/block*pixels*block+i%block)*words:] }
		for i := range channels / 2 {
			original, mirrored := fromChannel(i), fromChannel(channels-1-i)
			for at := 0; at < pixels*block*words; at += block * words { // from pixel to pixel
				// This raises the value's exponent by a pseudo-random number below 32. The mirrored channel gets the same value, negated.
				original[at+top] += (original[at+top] % 32) << exponentShift
				copy(mirrored[at:], original[at:at+words])
				mirrored[at+top] ^= sign
			}
		}
	}
}

// inputBlock is the number of channels that lie side by side in the input: all of them with channels last, one in the
// caller's C x H x W layout (plainInput), and otherwise a block of the blocked layout.
func (c *convolution) inputBlock() int {
	switch {
	case c.base.channelsLast != 0:
		return int(c.base.in)
	case c.base.plainInput != 0:
		return 1
	}
	return c.lib.block
}

// probeValues returns aligned memory with noise of a magnitude from 0.5 to 2, whether it is read as bfloat16 or as float32.
func probeValues(bytes int64, seed uint64) []uint16 {
	all := make([]uint16, (bytes+alignment)/2)
	padding := -addressOf(all) % alignment // bytes up to the next aligned address
	values := all[padding/2:][:bytes/2]
	for i := range values {
		seed = seed*6364136223846793005 + 1442695040888963407 // Knuth's linear congruential generator
		// The sign, the exponent's lowest bit and the mantissa are random, and 0x3f00 is 0.5 in bfloat16.
		values[i] = uint16(seed>>48)&0x80ff | 0x3f00
	}
	return values
}

func addressOf(x []uint16) uintptr { return uintptr(unsafe.Pointer(&x[0])) }

// rowBytes returns the bytes of a row of the input (x) and of the output (y).
func (c *convolution) rowBytes() (x, y int64) {
	g, block := c.base, int64(c.lib.block)
	size := int64(4 >> g.bf16) // bytes of a value
	// The output's channels are padded to whole blocks, and so are those of an input in the blocked layout.
	in, out := g.in, (g.out+block-1)/block*block
	if g.channelsLast == 0 && g.plainInput == 0 {
		in = (in + block - 1) / block * block
	}
	return in * g.height * g.width * size, out * g.outHeight * g.outWidth * size
}
