package onednn

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// value is an activation that flows between ops: rows of one shape. It only describes them, and the builder later gives it memory. Its
// layout is the blocked one (doc.go), unless plain or channelsLast is set.
type value struct {
	shape          model.Shape
	buf            *buffer    // the value's memory, once a builder has assigned it
	plain          bool       // the layout is the caller's C x H x W, for a first convolution of few channels
	channelsLast   bool       // the layout is channels last instead of blocked
	reordered      *value     // a copy in the other layout, once one is needed
	frozen         bool       // the value needs no gradient: it is the images, or depends on no trained layer
	keep           bool       // the backward pass reads the value, so it stays on the tape
	recomputer     recomputer // recomputes the value in the backward pass, if it is not kept
	readByProducer bool       // the op that produced the value reads it in its own backward pass
	readers        int        // number of ops that have the value as an input
	gradient       []*buffer  // contributions to the gradient, while the backward pass is being built
}

// recomputer is an op that can recompute its output from a value that is kept.
type recomputer interface{ recomputeInto(b *builder, y *buffer) }

// op is one operation of a stage. It computes nothing itself: both methods emit steps to the builder, which run later. backward is
// called in reverse order of forward.
type op interface {
	forward(b *builder)
	backward(b *builder)
}

// node is an op in a graph, with its output y, its inputs from, and its parameters learned. y is nil for an op at the border of a
// stage, and for one that only collects statistics.
type node struct {
	op
	y       *value
	from    []*value
	learned []model.Ref
}

// graph is a stage, which is the backbone or the head, as a list of ops in the order of the forward pass. Its methods that are named
// after a layer, such as conv, relu and gem, lie in other files. Each adds that layer's ops, and returns its output.
type graph struct {
	net                *network
	stage              model.Stage
	mode               engine.Mode
	ops                []node
	values             []*value             // all values that newValue has made
	norms              []*norm              // the stage's norms, which measure adds
	convs              []*convolution       // the stage's convolutions
	weightPreparations []func(net *network) // run at the start of each forward pass, to prepare weights
	in, out            *value               // the stage's input and output
	image              *value               // equals in if its only reader is a first convolution of few channels; otherwise nil
}

// newGraph translates the layers of a stage into ops. With classTokenOnly, it takes the layers of classTokenLayers, which compute
// only the class token after the last attention.
func (net *network) newGraph(stage model.Stage, mode engine.Mode, classTokenOnly bool) (*graph, error) {
	g := &graph{net: net, stage: stage, mode: mode}
	layers := net.model.Layers(stage)
	in := net.model.StageInput(stage)
	if classTokenOnly {
		layers = net.classTokenLayers[stage]
		if stage == model.Head {
			in = model.Shape{C: in.C, H: 1, W: 1} // The head then gets only the class token.
		}
	}
	g.in = g.newValue(in)
	g.in.frozen = stage == model.Backbone // The images need no gradient.
	// An importOp converts the caller's rows, of the shape in, to the stage's precision and layout. An exportOp converts the output
	// back to plain floats. Neither has an output value or parameters in the graph.
	load := &importOp{x: g.in, from: in}
	// A first convolution of the images reads them as patches if its windows do not overlap, and otherwise in the caller's layout.
	if c, ok := firstLayer(layers).(*model.Conv); ok && g.in.frozen && c.In <= fewChannels {
		g.image = g.in
		if c.Kernel == c.Stride && c.Pad == 0 {
			layers = g.patches(c, layers[1:])
			load.patch = c.Kernel
		} else {
			g.in.plain = true
		}
	}
	g.add(load, nil, nil)
	out, err := g.addLayers(layers, g.in)
	if err != nil {
		return nil, err
	}
	g.out = g.inLayout(out, false) // false asks for the blocked layout, and true for channels last.
	g.add(&exportOp{g.out}, nil, nil, g.out)
	if mode == engine.Eval {
		g.fuse()     // This merges further ops into convolutions with channels last (fuse.go).
		g.fuseSums() // This does so for packed convolutions (packed.go).
	}
	g.markFrozen()
	return g, nil
}

// markFrozen marks the values that need no gradient, because they come before everything that is trained. The tape keeps a frozen
// value only if an op with a gradient reads it. Such a value is never recomputed, since the ops before it have no backward pass.
func (g *graph) markFrozen() {
	readForGradient := map[*value]bool{} // whether an op whose output is not frozen reads the value
	for _, node := range g.ops {
		if node.y == nil {
			continue
		}
		// An output is frozen if the op trains no parameter, and all its inputs are frozen.
		node.y.frozen = !g.net.model.Trains(node.learned...)
		for _, x := range node.from {
			node.y.frozen = node.y.frozen && x.frozen
		}
		for _, x := range node.from {
			readForGradient[x] = readForGradient[x] || !node.y.frozen
		}
	}
	for _, v := range g.values {
		if v.frozen {
			v.keep, v.recomputer = readForGradient[v], nil
		}
	}
}

// patches rewrites a first convolution over non-overlapping patches as a 1 x 1 convolution, whose input channels are the values of a
// patch. oneDNN has no fast kernel for such windows. It gives g.in the shape of the patches, and returns the new convolution followed
// by the other layers.
func (g *graph) patches(c *model.Conv, rest []model.Layer) []model.Layer {
	g.in.shape = c.Output(g.in.shape)
	g.in.shape.C = c.In * c.Kernel * c.Kernel
	pointwise := *c
	pointwise.In, pointwise.Kernel, pointwise.Stride = g.in.shape.C, 1, 1
	return append([]model.Layer{&pointwise}, rest...)
}

// fewChannels is the most input channels with which a first convolution reads images in the plain layout.
const fewChannels = 3

// firstLayer returns the first of some layers, or nil if there is none.
func firstLayer(layers []model.Layer) model.Layer {
	if len(layers) == 0 {
		return nil
	}
	return layers[0]
}

// newValue adds a value in the blocked layout to the graph.
func (g *graph) newValue(s model.Shape) *value {
	v := &value{shape: s}
	g.values = append(g.values, v)
	return v
}

// add adds an op that computes y from the values from, with the parameters learned. It returns y, which may be nil.
func (g *graph) add(o op, y *value, learned []model.Ref, from ...*value) *value {
	for _, x := range from {
		x.readers++
	}
	g.ops = append(g.ops, node{o, y, from, learned})
	return y
}

// addLayers adds a list of layers with the input x, and returns their output. A ReLU is fused into the layer before it where that layer
// supports it. A norm becomes two ops: measure adds the one that collects its statistics, and normalise the one that applies them.
func (g *graph) addLayers(layers []model.Layer, x *value) (*value, error) {
	for i := 0; i < len(layers); i++ {
		_, reluFollows := firstLayer(layers[i+1:]).(*model.ReLU)
		// used counts the layers that this turn consumes: layers[i], and those that are fused into it.
		used := 1
		if !g.acceptsChannelsLast(layers[i], x) {
			x = g.inLayout(x, false) // The layer needs the blocked layout.
		}
		switch l := layers[i].(type) {
		case *model.Conv:
			// In Eval mode, a convolution may absorb the batch norm and the ReLU that follow it.
			y, absorbed, err := g.conv(l, layers[i+1:], x)
			if err != nil {
				return nil, err
			}
			x, used = y, 1+absorbed
		case *model.Linear:
			y, err := g.linear(l, x)
			if err != nil {
				return nil, err
			}
			x = y
		case *model.BatchNorm, *model.GroupNorm, *model.Scale:
			n := g.measure(l, x)
			x = g.normalise(n, nil, reluFollows) // nil says that no shortcut is added.
			used += asInt(reluFollows)
		case *model.Residual:
			y, err := g.residual(l, x, reluFollows)
			if err != nil {
				return nil, err
			}
			x = y
			used += asInt(reluFollows)
		case *model.ReLU:
			x = g.relu(x)
		case *model.MaxPool:
			x = g.maxPool(l, x)
		case *model.AvgMaxPool:
			x = g.avgMax(x)
		case *model.GlobalMaxPool:
			x = g.globalMax(x)
		case *model.GeM:
			x = g.gem(l, x)
		case *model.Tokens:
			x = g.tokens(l, x)
		case *model.LayerNorm:
			x = g.layerNorm(l, x)
		case *model.GELU:
			x = g.gelu(l, x)
		case *model.Depthwise:
			x = g.depthwise(l, x)
		case *model.Rotary:
			x = g.rotary(l, x)
		case *model.AttentionPool:
			x = g.attentionPool(l, x)
		case *model.Attention:
			x = g.attention(l, firstLayer(layers[i+1:]), x) // The next layer may need only the class token.
		case *model.PoolTokens:
			x = g.poolTokens(l, x)
		case *model.Pad:
			x = g.pad(l, x)
		case *model.L2Norm:
			x = g.l2(x)
		default:
			return nil, fmt.Errorf("a layer of kind %T is unknown to this engine", l)
		}
		i += used - 1
	}
	return x, nil
}

// asInt returns 1 for true and 0 for false.
func asInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// residual adds the main branch, the shortcut and their sum, and with relu the ReLU that follows. It returns the last output. If the
// main branch ends in a norm, the sum and the ReLU are usually fused into that norm.
func (g *graph) residual(l *model.Residual, x *value, relu bool) (*value, error) {
	canDrop := l.Drop > 0 && g.mode != engine.Eval // stochastic depth: rows can skip the main branch
	// The branch's last norm is split off, so that it can add the shortcut, unless rows can skip the branch or a convolution absorbs it.
	main := l.Main
	var lastNorm model.Layer
	if endsInNorm(main) && !canDrop && !g.foldsLastNorm(main) {
		lastNorm = main[len(main)-1]
		main = main[:len(main)-1]
	}
	y, err := g.addLayers(main, x)
	if err != nil {
		return nil, err
	}
	// The op that measures a norm must directly follow the one that computes its input, so it precedes the shortcut.
	var measuredNorm *norm
	if lastNorm != nil {
		measuredNorm = g.measure(lastNorm, y)
	}
	shortcut, err := g.addLayers(l.Shortcut, x)
	if err != nil {
		return nil, err
	}
	shortcut = g.inLayout(shortcut, y.channelsLast) // Both summands need the same layout.
	if measuredNorm != nil {
		return g.normalise(measuredNorm, shortcut, relu), nil
	}
	sum := g.like(y) // a new value with the shape and the layout of y
	// A sum with a fused ReLU has no backward pass, so it is only for Eval mode. With channels last the two stay separate ops, since
	// fuse merges both into a convolution.
	fusesReLU := relu && g.mode == engine.Eval && !y.channelsLast
	var sumOp op = &joinOp{a: y, b: shortcut, y: sum, relu: fusesReLU}
	if canDrop {
		sumOp = &dropOp{dropIndex: l.DropAt, x: y, other: shortcut, y: sum} // It scales each row of y by its factor before it adds.
	}
	g.add(sumOp, sum, nil, y, shortcut)
	if relu && !fusesReLU {
		return g.relu(sum), nil
	}
	return sum, nil
}

// endsInNorm says whether the last of some layers is one that measure and normalise compute.
func endsInNorm(layers []model.Layer) bool {
	if len(layers) == 0 {
		return false
	}
	switch layers[len(layers)-1].(type) {
	case *model.BatchNorm, *model.GroupNorm, *model.Scale:
		return true
	}
	return false
}

// foldsLastNorm says whether a branch ends in a convolution and a batch norm that conv will fold into its weights.
func (g *graph) foldsLastNorm(layers []model.Layer) bool {
	if g.mode != engine.Eval || len(layers) < 2 {
		return false
	}
	_, bn := layers[len(layers)-1].(*model.BatchNorm)
	_, conv := layers[len(layers)-2].(*model.Conv)
	return bn && conv
}
