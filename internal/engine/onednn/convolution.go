package onednn

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/engine/lower"
	"github.com/metrixml/metrix/model"
)

// The directions in which a convolution is computed: its output, the gradient of its input, and the gradient of its weights.
const (
	forward = iota
	backwardData
	backwardWeights
)

// geometry is the shape and the options of a convolution. It is the C struct of that name in shim/shim.h, field by field. Flags are
// 0 or 1.
type geometry struct {
	direction                 int64
	bf16                      int64 // flag: activations are bfloat16
	rows                      int64
	in, height, width         int64 // the input's channels and size
	out, outHeight, outWidth  int64 // the output's channels and size
	kernelHeight, kernelWidth int64
	stride, pad               int64
	plainInput                int64 // flag: the input is images in the caller's C x H x W layout
	bias                      int64 // flag: there is a bias
	relu                      int64 // flag: a ReLU is fused
	pointwise                 int64 // flag: the kernels of shim/pointwise.h compute it
	channelsLast              int64 // flag: the layout is channels last
	sum                       int64 // flag: the result is added to the output's content
	gelu                      int64 // flag: a GELU is fused
	wholeOut                  int64 // if the convolution is a range of a layer's output channels, the number of all
	paired                    int64 // flag: products are in bfloat16
	packed                    int64 // flag: the kernels of shim/packed.h compute it
}

// isProduct says whether the convolution is a product of matrices, whose rows are its pixels.
func (g geometry) isProduct() bool {
	return g.kernelHeight == 1 && g.kernelWidth == 1 && g.stride == 1 && g.pad == 0
}

// convolution is one convolution or linear layer of an opened network. It has oneDNN's primitives (prepared kernels) for each
// direction and number of rows, and its weights packed in the library's layouts. Its arrays are indexed by direction.
//
// "Packed" weights are a copy in the layout that a kernel reads. prepare makes a primitive, and refresh then makes its packed weights. It
// does so again whenever the parameters have changed, which net.mem.Version shows. A primitive is an address in the shim (c.lib).
type convolution struct {
	lib            *library
	name           string
	w, b           model.Ref          // the weights and the bias; b is model.None without a bias
	base           geometry           // the shape; prepare fills in the direction and the rows
	fold           model.Layer        // in Eval mode: the batch norm or layer scale that is folded into the weights
	primitives     [3]map[int]uintptr // primitives by number of rows; 0 if each row takes a call of its own
	firstPrimitive [3]uintptr         // the primitive for one row, which fixes the layout of the weights
	// scratch is the number of bytes that the primitives need to run.
	scratch [3]int64
	batched bool // the layer has no primitives: the shim's own kernels take many rows together (batchedOp)
	matmul  bool // the layer is batched, with the kernels of shim/matmul.h

	usesVectors [3]map[int]bool // the numbers of rows for which the kernels of shim/vectors.h replace primitives

	parts  map[geometry]uintptr // primitives for parts of a row; 0 where there is none
	probed map[probeKey]bool    // whether a primitive has given the bits of a call for one row; shared by the network's convolutions

	packed      [2]lower.Piece // the packed weights, which only the directions forward and backwardData read
	fresh       [2]bool        // packed has been filled, from the parameters of version
	version     [2]uint64      // the value of net.mem.Version at that time
	factor      []float32      // fold's factor for each output channel
	offset      []float32      // the bias after folding
	scaled      []float32      // weights times factor; usually set only during refresh
	weightCount int64          // number of weights
}

// taps returns the number of positions in the window of the convolution.
func (c *convolution) taps() int64 { return c.base.kernelHeight * c.base.kernelWidth }

// prepare makes the primitive for a direction and a number of rows, unless it exists.
func (c *convolution) prepare(direction, rows int) error {
	if _, known := c.primitives[direction][rows]; known {
		return nil
	}
	if c.firstPrimitive[direction] == 0 && rows != 1 {
		// The layout of the weights must not depend on which call came first.
		if err := c.prepare(direction, 1); err != nil {
			return err
		}
	}
	g := c.base
	g.direction, g.rows = int64(direction), int64(rows)
	if direction == backwardData { // The gradient of the input does not depend on the bias.
		g.bias = 0
	}
	// The second argument is the primitive whose layout of the weights the new one must have, or 0 for any. errorOf reports a failure.
	primitive := c.lib.newConv(&g, c.firstPrimitive[direction])
	// With channels last, a primitive for several rows may be unsuitable. The entry 0 then makes the caller compute them one by one.
	// suitsRows demands the same kernel as for one row and, in the forward pass, the same bits.
	needsCheck := g.channelsLast != 0 && rows > 1 && direction != backwardWeights
	if needsCheck && !c.suitsRows(primitive, direction, rows) {
		c.lib.freeConv(primitive)
		c.primitives[direction][rows] = 0
		return nil
	}
	if message := c.lib.errorOf(primitive); message != "" {
		c.lib.freeConv(primitive)
		return fmt.Errorf("layer %s, %d rows of %dx%dx%d: %s", c.name, rows, g.in, g.height, g.width, message)
	}
	if c.primitives[direction] == nil {
		c.primitives[direction] = map[int]uintptr{}
	}
	c.primitives[direction][rows] = primitive
	if c.firstPrimitive[direction] == 0 {
		c.firstPrimitive[direction] = primitive
	}
	c.scratch[direction] = max(c.scratch[direction], c.lib.convScratch(primitive))
	return nil
}

// close frees the primitives and the packed weights.
func (c *convolution) close() {
	for d := range c.primitives {
		for _, p := range c.primitives[d] {
			c.lib.freeConv(p)
		}
		c.primitives[d], c.firstPrimitive[d] = nil, 0
	}
	for _, p := range c.parts {
		c.lib.freeConv(p)
	}
	c.parts = nil
	for _, piece := range c.packed {
		_ = c.lib.give(piece) // give frees the memory, and cannot fail.
	}
	c.packed = [2]lower.Piece{}
}

// isCurrent reports whether the packed weights of direction d were made from the current version of the parameters.
func (c *convolution) isCurrent(net *network, d int) bool {
	return c.fresh[d] && c.version[d] == *net.mem.Version
}

// isFresh reports whether refresh has nothing to do. directions is 1 for the forward pass alone, or 2 to include backwardData.
func (c *convolution) isFresh(net *network, directions int) bool {
	for d := range directions {
		// A primitive reads packed weights. A layer without one reads a copy, too, if it is packed or has a norm folded in.
		hasPrimitive := c.firstPrimitive[d] != 0
		needsCopy := hasPrimitive || (d == forward && (c.fold != nil || c.base.packed != 0))
		if needsCopy && !c.isCurrent(net, d) {
			return false
		}
	}
	return true
}

// refresh brings the packed weights of direction d up to date with the parameters. It leaves an error in w.err.
// d is forward or backwardData, and w is the thread that does the work.
func (c *convolution) refresh(w *worker, net *network, d int) {
	if c.base.packed != 0 {
		c.packWeights(w, net)
		return
	}
	if c.batched {
		c.refreshBatched(w, net)
		return
	}
	if c.firstPrimitive[d] == 0 || c.isCurrent(net, d) {
		return
	}
	w.err = c.reserve(d, c.lib.convWeights(c.firstPrimitive[d]))
	if w.err != nil {
		return
	}
	unpacked := floats(net.param(c.w)) // floats returns the address of a slice.
	if c.fold != nil {
		// The scaled weights go to a buffer that the worker lends, since no kernel reads them once they are packed.
		w.scaled = slices.Grow(w.scaled[:0], int(c.weightCount))
		c.scaled = w.scaled[:c.weightCount]
		defer func() { c.scaled = nil }()
		c.refold(w, net)
		unpacked = floats(c.scaled)
	}
	// w.p is the addresses that the shim's function pack takes: the primitive, whose layout it uses, the source and the destination.
	w.p = [10]uintptr{c.firstPrimitive[d], unpacked, c.packed[d].Address}
	if status := w.call(c.lib.pack); status != 0 {
		w.fail(c.name, status)
		return
	}
	c.fresh[d], c.version[d] = true, *net.mem.Version
}

// weightBytes returns the size of the packed weights of direction d. A layer with primitives must have prepared one.
func (c *convolution) weightBytes(d int) int64 {
	if c.base.packed != 0 {
		return c.weightCount * 4 >> c.base.paired
	}
	return c.lib.convWeights(c.firstPrimitive[d])
}

// reserve allocates the memory of the packed weights of direction d, unless that has been done.
func (c *convolution) reserve(d int, bytes int64) error {
	if c.packed[d].Address != 0 {
		return nil
	}
	address, err := c.lib.take(bytes) // memory outside Go's heap, which close frees
	if err == nil {
		c.packed[d] = lower.Piece{Address: address, Bytes: bytes}
	}
	return err
}

// refold folds c.fold, a batch norm with running statistics or a layer scale, into the convolution. It computes the scaled
// weights and the new bias.
func (c *convolution) refold(w *worker, net *network) {
	c.foldFactors(net)
	if c.scaled == nil {
		c.scaled = make([]float32, c.weightCount)
	}
	// The kernel scale takes the addresses of the result, the weights and the factors. Its numbers are the output channels, and the weights
	// of each.
	w.run(c.lib.find("scale", 0), [10]uintptr{floats(c.scaled), floats(net.param(c.w)), floats(c.factor)}, [8]int64{c.base.out, c.weightCount / c.base.out})
}

// foldFactors computes the factors of the weights, and the bias, with c.fold folded in.
func (c *convolution) foldFactors(net *network) {
	if c.factor == nil {
		c.factor = make([]float32, c.base.out)
		c.offset = make([]float32, c.base.out)
	}
	// The folded layer computes scale y + shift from each output channel y.
	scale, shift := net.factors(c.fold)
	for o := range c.factor {
		c.factor[o], c.offset[o] = float32(scale[o]), float32(shift[o])
		if c.b != model.None {
			c.offset[o] += float32(scale[o]) * net.param(c.b)[o]
		}
	}
}

// bias returns the address of the bias for the forward pass, or 0 if there is none. With a folded layer, refresh must have run.
func (c *convolution) bias(net *network) uintptr {
	switch {
	case c.fold != nil:
		return floats(c.offset)
	case c.b != model.None:
		return floats(net.param(c.b))
	}
	return 0
}
