package onednn

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// value is what flows between two ops: rows of one shape.
type value struct {
	shape     model.Shape
	buf       *buffer
	plain     bool   // C x H x W as the caller has it, for a first convolution of few channels
	last      bool   // channels last instead of in blocks
	reordered *value // the same in the other layout, once that is needed
	still     bool   // images, and what no trained layer has changed: it has no gradient
	keep      bool   // read by a backward
	again     again  // what a backward computes it with once more where it is not kept
	mask      bool   // its op reads it in its own backward
	readers   int
	gradient  []*buffer // contributions, while the backward is built
}

// again computes a value once more, from one that is kept.
type again interface{ again(b *builder, y *buffer) }

// op is one step of a stage. Both methods emit steps to the builder; backward is called in reverse
// order of forward.
type op interface {
	forward(b *builder)
	backward(b *builder)
}

// placed is an op in a graph: what it computes, of what and with which parameters. One at the border of a stage, and one that
// only measures, computes nothing.
type placed struct {
	op
	y       *value
	from    []*value
	learned []model.Ref
}

// graph is a stage as a list of ops.
type graph struct {
	net     *network
	stage   model.Stage
	mode    engine.Mode
	ops     []placed
	values  []*value
	norms   []*norm
	convs   []*convolution
	before  []func(net *network) // what a forward does with weights first
	in, out *value
	image   *value // in, if a first convolution of few channels alone reads it
}

func (net *network) newGraph(stage model.Stage, mode engine.Mode, short bool) (*graph, error) {
	g := &graph{net: net, stage: stage, mode: mode}
	layers := net.model.Layers(stage)
	in := net.model.StageInput(stage)
	if short {
		layers = net.short[stage]
		if stage == model.Head {
			in = model.Shape{C: in.C, H: 1, W: 1}
		}
	}
	g.in = g.value(in)
	g.in.still = stage == model.Backbone
	load := &importOp{x: g.in, from: in}
	if c, ok := first(layers).(*model.Conv); ok && g.in.still && c.In <= fewChannels {
		g.image = g.in
		if c.Kernel == c.Stride && c.Pad == 0 {
			layers, load.patch = g.patches(c, layers[1:]), c.Kernel
		} else {
			g.in.plain = true
		}
	}
	g.add(load, nil, nil)
	out, err := g.layers(layers, g.in)
	if err != nil {
		return nil, err
	}
	g.out = g.inLayout(out, false)
	g.add(&exportOp{g.out}, nil, nil, g.out)
	if mode == engine.Eval {
		g.fuse()
	}
	g.settle()
	return g, nil
}

// settle finds the values without a gradient, which come before all that is trained. The tape keeps only those of them
// that an op with a gradient reads, and these whole, since nothing before them goes backward.
func (g *graph) settle() {
	read := map[*value]bool{}
	for _, o := range g.ops {
		if o.y == nil {
			continue
		}
		o.y.still = !g.net.model.Trains(o.learned...)
		for _, x := range o.from {
			o.y.still = o.y.still && x.still
		}
		for _, x := range o.from {
			read[x] = read[x] || !o.y.still
		}
	}
	for _, v := range g.values {
		if v.still {
			v.keep, v.again = read[v], nil
		}
	}
}

// patches changes a first convolution whose windows are patches side by side to one of one pixel, whose channels
// are the values of a patch: oneDNN has nothing fast for such windows.
func (g *graph) patches(c *model.Conv, rest []model.Layer) []model.Layer {
	g.in.shape = c.Output(g.in.shape)
	g.in.shape.C = c.In * c.Kernel * c.Kernel
	pixel := *c
	pixel.In, pixel.Kernel, pixel.Stride = g.in.shape.C, 1, 1
	return append([]model.Layer{&pixel}, rest...)
}

// fewChannels is the number up to which a first convolution reads plain images.
const fewChannels = 3

func first(layers []model.Layer) model.Layer {
	if len(layers) == 0 {
		return nil
	}
	return layers[0]
}

func (g *graph) value(s model.Shape) *value {
	v := &value{shape: s}
	g.values = append(g.values, v)
	return v
}

// add adds an op that computes y, if anything.
func (g *graph) add(o op, y *value, learned []model.Ref, from ...*value) *value {
	for _, x := range from {
		x.readers++
	}
	g.ops = append(g.ops, placed{o, y, from, learned})
	return y
}

// layers adds a list of layers. Where a ReLU follows what can do it on the way, it is fused.
func (g *graph) layers(layers []model.Layer, x *value) (*value, error) {
	for i := 0; i < len(layers); i++ {
		_, relu := first(layers[i+1:]).(*model.ReLU)
		used := 1
		if !g.acceptsLast(layers[i], x) {
			x = g.inLayout(x, false)
		}
		switch l := layers[i].(type) {
		case *model.Conv:
			y, n, err := g.conv(l, layers[i+1:], x)
			if err != nil {
				return nil, err
			}
			x, used = y, 1+n
		case *model.Linear:
			y, err := g.linear(l, x)
			if err != nil {
				return nil, err
			}
			x = y
		case *model.BatchNorm, *model.GroupNorm, *model.Scale:
			n := g.measure(l, x)
			x = g.normalise(n, nil, relu)
			used += count(relu)
		case *model.Residual:
			y, err := g.residual(l, x, relu)
			if err != nil {
				return nil, err
			}
			x = y
			used += count(relu)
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
			x = g.attention(l, first(layers[i+1:]), x)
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

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

// residual adds both branches. If the main one ends in a norm, sum and ReLU are done on its way out.
func (g *graph) residual(l *model.Residual, x *value, relu bool) (*value, error) {
	dropped := l.Drop > 0 && g.mode != engine.Eval // rows can go around the main branch
	main := l.Main
	var last model.Layer
	if len(main) > 0 && !dropped && !g.folds(main) {
		last = main[len(main)-1]
	}
	switch last.(type) {
	case *model.BatchNorm, *model.GroupNorm, *model.Scale:
		main = main[:len(main)-1]
	default:
		last = nil
	}
	y, err := g.layers(main, x)
	if err != nil {
		return nil, err
	}
	var n *norm
	if last != nil {
		n = g.measure(last, y)
	}
	short, err := g.layers(l.Shortcut, x)
	if err != nil {
		return nil, err
	}
	short = g.inLayout(short, y.last)
	if n != nil {
		return g.normalise(n, short, relu), nil
	}
	sum := g.like(y)
	rectifies := relu && g.mode == engine.Eval && !y.last // With channels last, fuse gives both to a convolution.
	var add op = &joinOp{a: y, b: short, y: sum, relu: rectifies}
	if dropped {
		add = &dropOp{at: l.DropAt, x: y, other: short, y: sum}
	}
	g.add(add, sum, nil, y, short)
	if relu && !rectifies {
		return g.relu(sum), nil
	}
	return sum, nil
}

// folds says whether the last norm of a branch will be part of a convolution.
func (g *graph) folds(layers []model.Layer) bool {
	if g.mode != engine.Eval || len(layers) < 2 {
		return false
	}
	_, bn := layers[len(layers)-1].(*model.BatchNorm)
	_, conv := layers[len(layers)-2].(*model.Conv)
	return bn && conv
}
