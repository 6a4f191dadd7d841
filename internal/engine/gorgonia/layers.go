package gorgonia

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
)

// assembler adds layers to the graph of a program. It has a method for each kind of layer. Its receiver is called p, as the
// program's is.
type assembler struct{ *program }

// layers adds a list of layers, and returns their output with its shape. A ReLU that follows a norm or a residual is fused with it.
func (p assembler) layers(layers []model.Layer, x *gg.Node, in model.Shape) (*gg.Node, model.Shape, error) {
	for i := 0; i < len(layers); i++ {
		relu := fuses(layers, i)
		y, err := p.layer(layers[i], x, in, relu)
		if err != nil {
			return nil, in, err
		}
		x, in = y, layers[i].Output(in)
		if relu {
			i++ // The ReLU has been added already.
		}
	}
	return x, in, nil
}

// fuses says whether layer i and the one after it are computed together.
func fuses(layers []model.Layer, i int) bool {
	if i+1 == len(layers) {
		return false
	}
	if _, ok := layers[i+1].(*model.ReLU); !ok {
		return false
	}
	switch layers[i].(type) {
	case *model.BatchNorm, *model.GroupNorm, *model.Residual:
		return true
	}
	return false
}

// layer adds one layer whose input has the shape in. relu says that the ReLU after it is fused with it.
func (p assembler) layer(l model.Layer, x *gg.Node, in model.Shape, relu bool) (*gg.Node, error) {
	switch l := l.(type) {
	case *model.Conv:
		return p.conv(l, x, in)
	case *model.Depthwise:
		return p.depthwise(l, x, in)
	case *model.BatchNorm:
		return p.batchNorm(l, x, in, relu)
	case *model.GroupNorm:
		return p.groupNorm(l, x, in, relu)
	case *model.ReLU:
		return p.relu("relu", x, in)
	case *model.MaxPool:
		return p.maxPool(l, x, in)
	case *model.Residual:
		return p.residual(l, x, in, relu)
	case *model.AvgMaxPool:
		return p.avgMaxPool("avgmaxpool", x, in)
	case *model.GlobalMaxPool:
		// A single window covers the whole feature map.
		return p.maxOfWindows("globalmaxpool", window{in: in, out: l.Output(in), kernel: max(in.H, in.W), stride: 1}, x)
	case *model.GeM:
		return p.gem(l, x, in)
	case *model.Linear:
		// A linear layer that is applied to each pixel or token is a 1 x 1 convolution.
		if l.Each {
			return p.conv(l.Conv(), x, in)
		}
		return p.linear(l, x, in)
	case *model.L2Norm:
		return p.l2Norm("l2norm", x, in)
	case *model.Tokens:
		return p.tokens(l, x, in)
	case *model.LayerNorm:
		return p.layerNorm(l, x, in)
	case *model.GELU:
		return p.gelu(l, x, in)
	case *model.Scale:
		return p.scale(l, x, in)
	case *model.Rotary:
		return p.rotary(l, x, in)
	case *model.AttentionPool:
		return p.attentionPool(l, x, in)
	case *model.Attention:
		return p.attention(l, x, in)
	case *model.PoolTokens:
		return p.poolTokens(l, x, in)
	case *model.Pad:
		return p.pad(l, x, in)
	case *model.External:
		return p.external(l, x)
	}
	return nil, fmt.Errorf("a layer of kind %T is unknown to this engine", l)
}

func (p assembler) residual(l *model.Residual, x *gg.Node, in model.Shape, relu bool) (*gg.Node, error) {
	main, out, err := p.layers(l.Main, x, in)
	if err != nil {
		return nil, err
	}
	// Stochastic depth drops the main branch for some rows, except in an evaluation.
	if l.Drop > 0 && p.mode != engine.Eval {
		if main, err = p.drop(l.DropAt, main, out); err != nil {
			return nil, err
		}
	}
	short, _, err := p.layers(l.Shortcut, x, in)
	if err != nil {
		return nil, err
	}
	return p.add(l.Name, main, short, out, relu)
}

// addGradient calls add with the gradient of a parameter, and then reports that gradient as complete. It skips frozen parameters.
func (p assembler) addGradient(ref model.Ref, add func(gradient []float32)) {
	if !p.net.model.Trains(ref) {
		return
	}
	v := p.net.model.Params[ref]
	add(v.Slice(p.net.mem.Grads))
	if p.ready != nil {
		p.ready(v.Offset, v.Offset+v.Size)
	}
}

// back adds the op that computes the gradient with respect to x. That op has the nodes of inputs as its inputs, and calls run with their
// values. run must add to the gradients of parameters first, so that these are ready in reverse layer order. dx is nil if x needs no
// gradient.
func (p assembler) back(name string, x *gg.Node, run func(dx []float32, values [][]float32), inputs ...*gg.Node) (gg.Nodes, error) {
	o := &op{name: name + "'", out: x.Shape()}
	frozen := p.frozen[x] // x depends on nothing that is trained.
	o.run = func(dx []float32, values [][]float32) error {
		if frozen {
			dx = nil
		}
		run(dx, values)
		return nil
	}
	dx, err := p.apply(o, inputs...)
	return gg.Nodes{dx}, err
}

// unary adds an op with one input, and its backward pass (see back). backward computes dx from x and dy, and may use what forward left
// in captured variables. learned lists the parameters that both functions read in place.
func (p assembler) unary(name string, x *gg.Node, out model.Shape, forward func(y, x []float32), backward func(dx, x, dy []float32), learned ...model.Ref) (*gg.Node, error) {
	o := &op{name: name, out: p.batchShape(out), learned: learned}
	o.run = func(y []float32, in [][]float32) error {
		forward(y, in[0])
		return nil
	}
	o.diff = func(in gg.Nodes, _, dy *gg.Node) (gg.Nodes, error) {
		// Gorgonia calls diff when it differentiates the graph. The backward op has two inputs, x and dy.
		run := func(dx []float32, values [][]float32) { backward(dx, values[0], values[1]) }
		return p.back(name, in[0], run, in[0], dy)
	}
	return p.apply(o, x)
}
