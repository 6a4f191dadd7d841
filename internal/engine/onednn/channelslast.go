package onednn

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// ChannelsLast returns the engine for engine.layout: channels_last. Its backbones keep activations as [row][pixel][channel], the only
// layout that oneDNN's kernels for AMX take, and leave every convolution to oneDNN.
func (e *opener) ChannelsLast() engine.Engine {
	variant := *e
	variant.channelsLast = true
	return &variant
}

// triesChannelsLast says whether the convolutions of a graph try channels last. With oneDNN 2, weight gradients in bfloat16 are many times
// slower in that layout.
func (net *network) triesChannelsLast(stage model.Stage, mode engine.Mode) bool {
	if !net.channelsLast || stage != model.Backbone {
		return false
	}
	hasSlowGradients := mode != engine.Eval && net.bf16 && net.lib.major() < 3
	return !hasSlowGradients
}

// channelsLastConvolution returns a convolution with channels last, or nil if oneDNN has no fast kernel for a direction that the graph needs.
// The choice does not depend on the number of rows. x is the input. name, w, bias, fold and base describe the layer, as for network.layer.
func (g *graph) channelsLastConvolution(name string, w, bias model.Ref, fold model.Layer, base geometry, x *value) *convolution {
	block := int64(g.net.lib.block)
	// Channels must fill whole blocks, except those of the images that a first convolution reads (g.image).
	fillsBlocks := base.out%block == 0 && (base.in%block == 0 || x == g.image)
	if !g.net.triesChannelsLast(g.stage, g.mode) || !fillsBlocks {
		return nil
	}
	base.channelsLast = 1
	c := g.net.layer(name, w, bias, fold, base)
	directions := []int{forward, backwardWeights, backwardData}
	// Eval mode needs only the forward pass, and images need no gradient.
	switch {
	case g.mode == engine.Eval:
		directions = []int{forward}
	case x == g.image:
		directions = []int{forward, backwardWeights}
	}
	for _, d := range directions {
		err := c.prepare(d, 1) // This asks oneDNN for a primitive for one row.
		if err != nil {
			return nil
		}
	}
	return c
}

// acceptsChannelsLast says whether a layer takes its input in either layout. All other layers need the blocked layout.
func (g *graph) acceptsChannelsLast(l model.Layer, x *value) bool {
	switch l := l.(type) {
	case *model.Conv, *model.Linear, *model.Residual, *model.BatchNorm, *model.GroupNorm, *model.Scale, *model.LayerNorm, *model.ReLU, *model.GELU:
		return true
	case *model.Attention:
		// The input has queries, keys and values side by side. The channels of each head must fill whole blocks.
		headChannels := x.shape.C / 3 / l.Heads
		return headChannels%g.net.lib.block == 0
	}
	return false
}

// inLayout returns x with channels last if channelsLast is set, and otherwise in the blocked layout. It adds a reorderOp if necessary.
func (g *graph) inLayout(x *value, channelsLast bool) *value {
	switch {
	case x.channelsLast == channelsLast:
		return x
	// The images need no copy: they are imported in the layout of their only reader. They begin without channels last, so that is asked for.
	case x == g.image:
		x.channelsLast = true
		x.plain = false
		return x
	// The first reader that needs the other layout adds the copy, and later ones share it.
	case x.reordered == nil:
		y := g.newValue(x.shape)
		y.channelsLast = channelsLast
		x.reordered = g.add(&reorderOp{x, y}, y, nil, x)
	}
	return x.reordered
}

// like returns a new value with the shape and the layout of x.
func (g *graph) like(x *value) *value {
	y := g.newValue(x.shape)
	y.channelsLast = x.channelsLast
	return y
}

// kernelFor is the address of a kernel for the layout of a value.
func (b *builder) kernelFor(name string, v *value) uintptr {
	if v.channelsLast {
		name += "_last"
	}
	return b.kernel(name)
}

// reorderOp copies a value to the other layout.
type reorderOp struct{ x, y *value }

func (o *reorderOp) forward(b *builder) {
	x := b.read(o.x)
	b.reorder(b.write(o.y), x, o.y)
}

func (o *reorderOp) backward(b *builder) {
	g := b.takeGradient(o.y)
	dx := b.temporary(g.row)
	b.reorder(dx, g, o.x)
	b.giveGradient(o.x, dx)
}

// reorder emits a step that copies from to dst. dst gets the layout of the value v, and from has the other one.
func (b *builder) reorder(dst, from *buffer, v *value) {
	kernel, blocks := b.kernel("reorder"), b.blocks(v)
	b.step(func(r *execution, w *worker, s span) {
		w.run(kernel, [10]uintptr{r.at(w, dst, s), r.at(w, from, s)}, [8]int64{s.rows(), blocks, pixels(v), int64(asInt(v.channelsLast))})
	})
}

// enoughPixels is how many pixels a convolution with channels last is given at a time, if the rows allow it. The pixels are the rows
// of oneDNN's matrix products, and AMX's tiles take 32 of them at once.
const enoughPixels = 512

// suitsRows says whether a primitive for several rows can replace one call for each row. It must use the same kernel, which the
// fixed layout of the weights can prevent. In the forward pass it must also give the same bits. If the kernel is the same,
// suitsRows also enlarges the convolution's scratch memory to what the primitive needs, since the comparison of the bits runs it.
func (c *convolution) suitsRows(primitive uintptr, direction, rows int) bool {
	if !c.lib.sameKernel(primitive, c.firstPrimitive[direction]) {
		return false
	}
	c.scratch[direction] = max(c.scratch[direction], c.lib.convScratch(primitive))
	if direction != forward {
		return true
	}
	compute := func(w *worker, x, weights, bias, y uintptr) { w.runPrimitive(c, primitive, x, weights, bias, y) }
	const parts = 1 // The rows are not divided.
	return c.hasBitsOfSingleRows(compute, rows, parts)
}
