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

// probeKey identifies a division of a convolution: into calls for a number of rows, or into a number of parts of a row.
type probeKey struct {
	base        geometry
	rows, parts int
	vectors     bool // the kernels of shim/vectors.h take these rows
}

// hasBitsOfSingleRows reports whether compute, a forward pass over the given number of rows, gives the same bits as one call for each row.
// parts is the number of parts into which compute divides a row, and serves only as a key under which the answer is remembered.
func (c *convolution) hasBitsOfSingleRows(compute convPart, rows, parts int) bool {
	k := probeKey{base: c.base, rows: rows, parts: parts}
	same, known := c.probed[k]
	if !known {
		const plainTerms, cancellingTerms = false, true
		same = c.probe(compute, rows, plainTerms)
		if same && (c.base.channelsLast != 0 || c.base.bf16 != 0) {
			same = c.probe(compute, rows, cancellingTerms)
		}
		c.probed[k] = same
	}
	return same
}

// probe reports whether compute and one call for each row give the same bits on noise. With cancelling, the large terms of each sum
// cancel, and the output shows their rounding error: otherwise an output in bfloat16 would hide it.
func (c *convolution) probe(compute convPart, rows int, cancelling bool) bool {
	w := &worker{}
	defer w.release(c.lib)
	if w.equip(c.lib, c.scratch[forward], 0) != nil {
		return false
	}
	xRow, yRow := c.rowBytes()
	// The last argument of probeValues is a seed.
	x := probeValues(xRow*int64(rows), 1)
	weights := probeValues(c.lib.convWeights(c.firstPrimitive[forward]), 2)
	bias := probeValues(4*c.base.out, 3)
	// Both outputs begin alike, because a convolution may add to its output's content.
	want, got := probeValues(yRow*int64(rows), 4), probeValues(yRow*int64(rows), 4)
	if cancelling {
		c.cancel(x, weights)
		clear(bias)
		clear(want)
		clear(got)
	}
	var biasAt uintptr
	if c.base.bias != 0 {
		biasAt = addressOf(bias)
	}
	for i := range uintptr(rows) {
		w.runPrimitive(c, c.firstPrimitive[forward], addressOf(x)+i*uintptr(xRow), addressOf(weights), biasAt, addressOf(want)+i*uintptr(yRow))
	}
	compute(w, addressOf(x), addressOf(weights), biasAt, addressOf(got))
	runtime.KeepAlive([][]uint16{x, weights, bias})
	return w.err == nil && slices.Equal(want, got)
}

// cancel makes all weights equal, and the second half of each pixel's channels the negative of the first, whose sizes vary widely.
// A channel in the middle and those that fill the last block stay small.
func (c *convolution) cancel(x, weights []uint16) {
	const sign, exponentShift = 0x8000, 7 // of a bfloat16, which is also the upper half of a float32
	one := uint16(math.Float32bits(1) >> 16)
	for i := range weights {
		weights[i] = one
	}
	words := 2 >> c.base.bf16 // 16-bit words of a value: 2 for a float32, and 1 for a bfloat16
	top := words - 1          // the word that has the value's sign and exponent
	in, area := int(c.base.in), int(c.base.height*c.base.width)
	block := c.inputBlock()
	rowBytes, _ := c.rowBytes()
	for row := range slices.Chunk(x, int(rowBytes/2)) {
		// A row is [channel block][pixel][channel]. channel returns it from the first pixel of channel i on.
		channel := func(i int) []uint16 { return row[(i/block*area*block+i%block)*words:] }
		for i := range in / 2 {
			original, mirrored := channel(i), channel(in-1-i)
			for at := 0; at < area*block*words; at += block * words { // from pixel to pixel
				// This raises the value's exponent by a pseudo-random number below 32. The mirrored channel gets the same value, negated.
				original[at+top] += (original[at+top] % 32) << exponentShift
				copy(mirrored[at:], original[at:at+words])
				mirrored[at+top] ^= sign
			}
		}
	}
}

// inputBlock is the number of channels that lie side by side in the input.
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
		seed = seed*6364136223846793005 + 1442695040888963407
		// The sign, the exponent's lowest bit and the mantissa are random, and 0x3f00 is 0.5 in bfloat16.
		values[i] = uint16(seed>>48)&0x80ff | 0x3f00
	}
	return values
}

func addressOf(x []uint16) uintptr { return uintptr(unsafe.Pointer(&x[0])) }

// rowBytes returns the sizes of a row of the input and of the output.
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
