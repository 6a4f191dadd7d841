package weights

import (
	"fmt"
	"io"
	"slices"

	"github.com/advancedclimatesystems/gonnx/onnx"

	"github.com/metrixml/metrix/model"
)

// A graph (onnxgraph.go) is the ONNX graph under construction, in which tensors are known by their names. Its method node adds an
// operation and returns the name of its output; param, buffer, floats and ints each add a constant and return its name.
//
//	node(op, name, inputs, attributes...)   an empty name gets a number
//	param(ref, dims...)                     a parameter, such as a layer's weight l.W or bias l.B; dims, if given, replace its shape
//	buffer(ref)                             a running statistic
//	floats(name, data, dims...)             adds nothing if the graph has a constant of that name
//	ints(name, data...)                     a vector
//
// intAttribute, intsAttribute and floatAttribute make attributes. network.Tokens says that the network is a transformer, whose values are tokens and not
// feature maps. A Linear layer with Each applies to every token or pixel separately. model.None stands for a parameter that a layer lacks.

// These are the names of an ONNX file's input, which is N x C x H x W normalised images, and of its output, which is N x Dim
// embeddings of unit length.
const (
	inputName  = "images"
	outputName = "embeddings"
)

// writeONNX writes network, head and normalisation as one graph of standard operations of opset 17.
// Batch norms stay operations of their own with the running statistics; runtimes fold them into the
// convolutions themselves.
func writeONNX(w io.Writer, m Model) error {
	g := &graph{network: m.Network, params: m.Params, buffers: m.Buffers, hasConstant: map[string]bool{}, hasChannelsLast: map[string]bool{}}
	v := value{name: inputName, shape: m.Network.Input}
	for _, s := range []model.Stage{model.Backbone, model.Head} {
		var err error
		v, err = g.layers(m.Network.Layers(s), v)
		if err != nil {
			return err
		}
	}
	g.flatten(v)
	// The last node produces the embeddings, so its output gets the graph's output name.
	g.nodes[len(g.nodes)-1].Output[0] = outputName
	return g.write(w, m.Metadata)
}

// value is a tensor that flows between nodes. Its layout is N x C x H x W, or N x H x C for tokens, or N x C if it is flat.
// A feature map that graph.hasChannelsLast lists is N x H x W x C instead.
type value struct {
	name  string
	shape model.Shape // shape of one row
	flat  bool        // The tensor is N x C: each row is a vector.
}

// layers writes a sequence of layers, and transposes a feature map where a layer needs another layout. A layer's output has the
// layout of its input.
func (g *graph) layers(layers []model.Layer, v value) (value, error) {
	for _, l := range layers {
		input := g.toLayout(v, needsChannelsLast(l, g.hasChannelsLast[v.name]))
		inputHasChannelsLast := g.hasChannelsLast[input.name]
		output, err := g.layer(l, input)
		if err != nil {
			return output, err
		}
		g.hasChannelsLast[output.name] = inputHasChannelsLast
		v = output
	}
	return v, nil
}

// needsChannelsLast reports whether a layer needs a feature map as N x H x W x C. Layers that work along the channels do, since
// ONNX applies their operations to the last axis. A GELU takes the current layout, and all other layers need the channels first.
func needsChannelsLast(l model.Layer, hasChannelsLast bool) bool {
	switch l := l.(type) {
	case *model.LayerNorm, *model.Scale:
		return true
	case *model.Linear:
		return l.Each
	case *model.GELU:
		return hasChannelsLast
	}
	return false
}

// toLayout transposes a feature map, if necessary, so that its channels come last or first. Tokens and flat values have only one layout.
func (g *graph) toLayout(v value, channelsLast bool) value {
	if g.network.Tokens || v.flat || g.hasChannelsLast[v.name] == channelsLast {
		return v
	}
	order := []int{0, 3, 1, 2} // from N x H x W x C to N x C x H x W
	if channelsLast {
		order = []int{0, 2, 3, 1} // the reverse
	}
	v.name = g.transpose("", v.name, order...)
	g.hasChannelsLast[v.name] = channelsLast
	return v
}

// layer writes the nodes of one layer, whose input is v, and returns its output. In the literals of value, the last field says
// whether the output is flat. The methods that the cases call write the nodes of their layer, and return the name of the last output.
func (g *graph) layer(l model.Layer, v value) (value, error) {
	outShape := l.Output(v.shape)
	switch l := l.(type) {
	case *model.Conv:
		return value{g.conv(l, v), outShape, false}, nil
	case *model.Depthwise:
		// The stride is 1, the padding keeps the size, and each channel is a group of its own.
		attributes := append(windowAttributes(l.Kernel, 1, l.Kernel/2), intAttribute("group", int64(l.Channels)))
		return value{g.node("Conv", l.Name, []string{v.name, g.param(l.W), g.param(l.B)}, attributes...), outShape, false}, nil
	case *model.BatchNorm:
		inputs := []string{v.name, g.param(l.W), g.param(l.B), g.buffer(l.Mean), g.buffer(l.Var)}
		return value{g.node("BatchNormalization", l.Name, inputs, floatAttribute("epsilon", model.NormEps)), outShape, v.flat}, nil
	case *model.GroupNorm:
		return value{g.groupNorm(l, v), outShape, false}, nil
	case *model.ReLU:
		return value{g.node("Relu", "", []string{v.name}), outShape, v.flat}, nil
	case *model.MaxPool:
		return value{g.node("MaxPool", l.Name, []string{v.name}, windowAttributes(l.Kernel, l.Stride, l.Pad)...), outShape, false}, nil
	case *model.Residual:
		return g.residual(l, v)
	case *model.AvgMaxPool:
		average := g.node("GlobalAveragePool", "", []string{v.name})
		largest := g.node("GlobalMaxPool", "", []string{v.name})
		return g.flatten(value{g.node("Add", "pool", []string{average, largest}), outShape, false}), nil
	case *model.GlobalMaxPool:
		return g.flatten(value{g.node("GlobalMaxPool", g.poolName(), []string{v.name}), outShape, false}), nil
	case *model.GeM:
		return g.flatten(value{g.gem(l, v), outShape, false}), nil
	case *model.Linear:
		if l.Each {
			return value{g.linearPerToken(l, v), outShape, v.flat}, nil
		}
		return value{g.linear(l, g.flatten(v)), outShape, true}, nil
	case *model.Tokens:
		return value{g.tokens(l, v), outShape, false}, nil
	case *model.LayerNorm:
		return value{g.layerNorm(l, v), outShape, v.flat}, nil
	case *model.GELU:
		return value{g.gelu(l, v), outShape, v.flat}, nil
	case *model.Scale: // This is layer scale, a factor for each channel.
		return value{g.node("Mul", l.Name+".gamma", []string{v.name, g.param(l.W)}), outShape, v.flat}, nil
	case *model.Rotary:
		return value{g.rotary(l, v), outShape, false}, nil
	case *model.AttentionPool:
		return value{g.attentionPool(l, v), outShape, true}, nil
	case *model.Attention:
		return value{g.attention(l, v), outShape, false}, nil
	case *model.PoolTokens:
		if !g.network.Tokens { // a feature map, whose channels come first
			return g.flatten(value{g.node("GlobalAveragePool", g.poolName(), []string{v.name}), outShape, false}), nil
		}
		return value{g.poolTokens(l, v), outShape, true}, nil
	case *model.Pad:
		// A network may append pooled features of the backbone's inner blocks to its own. Each pooled vector is padded with zeros to
		// its place among all features, and a Residual adds them up. g.paddings thus counts the poolings, and poolName numbers them by it.
		g.paddings++
		// ONNX lists the padding before each axis, and then after each. The axis N gets none.
		amounts := g.intConstant(fmt.Sprintf("pads_%d_%d", l.Before, l.After), 0, l.Before, 0, l.After)
		return value{g.node("Pad", "", []string{g.flatten(v).name, amounts}), outShape, true}, nil
	case *model.L2Norm:
		return value{g.l2Norm(g.flatten(v).name), outShape, true}, nil
	case *model.External:
		return v, fmt.Errorf("layer %s is external: its computation is not known here, so export to safetensors instead", l.Name)
	}
	return v, fmt.Errorf("a layer of kind %T cannot be written as ONNX", l)
}

// l2Norm divides each row by its length, with the lower bound of torch.nn.functional.normalize. ONNX has LpNormalization for that, which
// the runtime ncnn lacks.
func (g *graph) l2Norm(in string) string {
	length := g.node("ReduceL2", "l2norm.length", []string{in}, intsAttribute("axes", 1), intAttribute("keepdims", 1))
	bounded := g.node("Max", "l2norm.bounded", []string{length, g.floatConstant("l2norm.eps", []float32{1e-12}, 1)})
	return g.node("Div", "l2norm", []string{in, bounded})
}

// windowAttributes returns the attributes of a square sliding window, for a convolution or a pooling.
func windowAttributes(kernel, stride, pad int) []*onnx.AttributeProto {
	return []*onnx.AttributeProto{
		intsAttribute("kernel_shape", kernel, kernel), intsAttribute("strides", stride, stride), intsAttribute("pads", pad, pad, pad, pad),
	}
}

// conv writes a convolution, and returns the name of its output.
func (g *graph) conv(l *model.Conv, v value) string {
	inputs := []string{v.name, g.param(l.W)}
	if l.B != model.None {
		inputs = append(inputs, g.param(l.B))
	}
	return g.node("Conv", l.Name, inputs, windowAttributes(l.Kernel, l.Stride, l.Pad)...)
}

// groupNorm writes a group norm as an instance norm over N x Groups x rest, which every opset has, then
// scale and shift by channel. Group norm as an operation of its own came with opset 18 and was
// redefined with 21.
func (g *graph) groupNorm(l *model.GroupNorm, v value) string {
	// In the shape that Reshape takes, 0 keeps a dimension, and -1 stands for the rest.
	groups := g.node("Reshape", l.Name+".groups", []string{v.name, g.intConstant(l.Name+".groups_shape", 0, l.Groups, -1)})
	// The instance norm needs a scale and a shift for each group, which are 1 and 0.
	inputs := []string{
		groups,
		g.floatConstant(fmt.Sprintf("ones_%d", l.Groups), slices.Repeat([]float32{1}, l.Groups), l.Groups),
		g.floatConstant(fmt.Sprintf("zeros_%d", l.Groups), make([]float32, l.Groups), l.Groups),
	}
	normed := g.node("InstanceNormalization", l.Name, inputs, floatAttribute("epsilon", model.NormEps))
	shape := g.intConstant(l.Name+".shape", 0, v.shape.C, v.shape.H, v.shape.W)
	back := g.node("Reshape", l.Name+".channels", []string{normed, shape})
	// The weight and the bias get the shape C x 1 x 1, so that they are broadcast over the pixels.
	scaled := g.node("Mul", l.Name+".scale", []string{back, g.param(l.W, l.Channels, 1, 1)})
	return g.node("Add", l.Name+".shift", []string{scaled, g.param(l.B, l.Channels, 1, 1)})
}

// layerNorm writes a layer norm over the last axis. A Plain norm has no parameters, but the operation needs a scale, so it gets
// ones and zeros.
func (g *graph) layerNorm(l *model.LayerNorm, v value) string {
	var scale, shift string
	if l.Plain {
		scale = g.floatConstant(fmt.Sprintf("ones_%d", l.Channels), slices.Repeat([]float32{1}, l.Channels), l.Channels)
		shift = g.floatConstant(fmt.Sprintf("zeros_%d", l.Channels), make([]float32, l.Channels), l.Channels)
	} else {
		scale = g.param(l.W)
		shift = g.param(l.B)
	}
	return g.node("LayerNormalization", l.Name, []string{v.name, scale, shift}, intAttribute("axis", -1), floatAttribute("epsilon", float32(l.Eps)))
}

// residual writes the two branches of a residual block, and their sum. An empty shortcut passes v on.
func (g *graph) residual(l *model.Residual, v value) (value, error) {
	main, err := g.layers(l.Main, v)
	if err != nil {
		return v, err
	}
	shortcut, err := g.layers(l.Shortcut, v)
	if err != nil {
		return v, err
	}
	const channelsLast = false // The branches may end in different layouts, so both are brought to channels first.
	main = g.toLayout(main, channelsLast)
	shortcut = g.toLayout(shortcut, channelsLast)
	return value{g.node("Add", l.Name, []string{main.name, shortcut.name}), main.shape, main.flat}, nil
}

// gem writes the generalised mean, (mean of x^p)^(1/p). x is first raised to at least GeMEps. The exponent p is a parameter, and
// the file has both p and 1/p as constants.
func (g *graph) gem(l *model.GeM, v value) string {
	positive := g.node("Max", "pool.positive", []string{v.name, g.floatConstant("pool.least", []float32{model.GeMEps}, 1)})
	powers := g.node("Pow", "pool.powers", []string{positive, g.param(l.P)})
	root := 1 / g.network.Params[l.P].Slice(g.params)[0]
	return g.node("Pow", "pool", []string{g.node("GlobalAveragePool", "pool.mean", []string{powers}), g.floatConstant("pool.root", []float32{root}, 1)})
}

// linear writes a linear layer on flat rows. Its weight is stored as Out x In, so Gemm transposes it (transB).
func (g *graph) linear(l *model.Linear, v value) string {
	inputs := []string{v.name, g.param(l.W)}
	if l.B != model.None {
		inputs = append(inputs, g.param(l.B))
	}
	return g.node("Gemm", l.Name, inputs, intAttribute("transB", 1))
}

// flatten turns each row of a value into a vector.
func (g *graph) flatten(v value) value {
	if v.flat {
		return v
	}
	return value{g.node("Flatten", "", []string{v.name}, intAttribute("axis", 1)), v.shape, true}
}
