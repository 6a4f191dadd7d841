//go:build gpu

package cuda

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// value is a tensor that flows between two ops. Its rows all have one shape, and its layout in memory is NHWC.
type value struct {
	shape    model.Shape // the shape of one row, which is one image's part of the tensor
	channels int         // channels in memory: shape.C, or more if an image is padded
	bf16     bool        // the elements are bfloat16 and not float32
	isImage  bool        // the value is the backbone's input, which has no gradient
	isSaved  bool        // the backward pass reads the value, so its buffer lies on the tape
	buf      *buffer     // the value's memory, which a builder assigns when it makes a program; nil in a new graph
	gradient *buffer     // the gradient so far, while the backward pass is being built
}

// area is the number of pixels of a row.
func (v *value) area() int { return v.shape.H * v.shape.W }

// numElements is the number of elements of n rows, including the padding of the channels.
func (v *value) numElements(n int) int64 { return int64(n) * int64(v.area()) * int64(v.channels) }

// bytes is the size of n rows in bytes.
func (v *value) bytes(n int) int64 { return v.numElements(n) * elementSize(v.bf16) }

// elementSize is the size in bytes of a bfloat16, or else of a float32.
func elementSize(bf16 bool) int64 {
	if bf16 {
		return 2
	}
	return 4
}

// op is one operation of a stage. Both methods emit commands. The ops' backward methods are called in the reverse order of
// their forward methods.
type op interface {
	forward(b *builder)
	backward(b *builder)
}

// graph is a stage as a list of ops, for any number of rows.
type graph struct {
	// layout has the network, the precision, and the places of the copies of the weights that convolutions read.
	layout *layout
	mode   engine.Mode // decides whether batch norms use the rows' statistics or their running ones
	bf16   bool        // the stage's input is converted to bfloat16
	// pixels says how an input of bytes is normalised. It is zero if the input is floats.
	pixels pixelNorm
	ops    []op     // in the order of the forward pass
	values []*value // all values of the ops
	in     *value   // the stage's input
}

// newGraph builds the graph of a stage. A head without convolutions has little work, and so computes in single
// precision throughout.
func newGraph(l *layout, stage model.Stage, mode engine.Mode) (*graph, error) {
	layers := l.model.Layers(stage)
	g := &graph{layout: l, mode: mode, bf16: l.precision == engine.BF16 && (stage == model.Backbone || convolves(layers))}
	g.in = g.newValue(l.model.StageInput(stage), g.bf16)
	g.in.isImage = stage == model.Backbone
	// Only a convolution reads an image with padded channels.
	if c, ok := firstLayer(layers).(*model.Conv); ok && g.in.isImage {
		g.in.channels = paddedChannels(c.In, g.bf16)
	}
	// importOp and exportOp convert between the caller's plain floats and the stage's element type and layout.
	g.ops = append(g.ops, &importOp{g.in})
	out, err := g.addLayers(layers, g.in)
	if err != nil {
		return nil, err
	}
	g.ops = append(g.ops, &exportOp{out})
	return g, nil
}

// convolves reports whether the layers include a convolution.
func convolves(layers []model.Layer) bool {
	return slices.ContainsFunc(layers, func(l model.Layer) bool {
		switch l := l.(type) {
		case *model.Conv:
			return true
		case *model.Residual:
			return convolves(l.Main) || convolves(l.Shortcut)
		}
		return false
	})
}

// paddedChannels returns the number of channels to which an image with c channels is padded, so that a pixel fills
// at least a vector of 16 bytes. cuDNN's fast convolutions need that.
func paddedChannels(c int, bf16 bool) int {
	vector := int(16 / elementSize(bf16))
	if c < vector {
		return vector
	}
	return c
}

// firstLayer returns the first layer, or nil if there is none.
func firstLayer(layers []model.Layer) model.Layer {
	if len(layers) == 0 {
		return nil
	}
	return layers[0]
}

// newValue adds a value without padded channels to the graph.
func (g *graph) newValue(s model.Shape, bf16 bool) *value {
	v := &value{shape: s, channels: s.C, bf16: bf16}
	g.values = append(g.values, v)
	return v
}

// addLayers adds a list of layers with the input x, and returns their output. A ReLU that follows a norm or a residual block is fused
// with it. The methods below likewise append ops to g.ops, and return the output.
func (g *graph) addLayers(layers []model.Layer, x *value) (*value, error) {
	for i := 0; i < len(layers); i++ {
		_, reluFollows := firstLayer(layers[i+1:]).(*model.ReLU)
		fusesReLU := false
		var err error
		switch l := layers[i].(type) {
		case *model.BatchNorm, *model.GroupNorm:
			fusesReLU = reluFollows
			x = g.addNorm(l, x, nil, fusesReLU) // nil says that no shortcut is added.
		case *model.Residual:
			fusesReLU = reluFollows
			x, err = g.addResidual(l, x, fusesReLU)
		default:
			x = g.addLayer(l, x)
		}
		if err != nil {
			return nil, err
		}
		if fusesReLU {
			i++ // The ReLU has been added already.
		}
	}
	return x, nil
}

// addLayer adds a layer that is not fused with another. The global pooling and the L2 normalisation always give float32.
func (g *graph) addLayer(l model.Layer, x *value) (y *value) {
	var o op
	switch l := l.(type) {
	case *model.Conv:
		return g.addConv(l, x)
	case *model.Linear: // a convolution of a single pixel, whose channels are all values of a row
		return g.addConv(l.Conv(), g.flatten(x))
	case *model.ReLU:
		return g.addReLU(x)
	case *model.MaxPool:
		y = g.newValue(l.Output(x.shape), x.bf16)
		o = &maxPoolOp{l: l, x: x, y: y}
	case *model.AvgMaxPool:
		y = g.newValue(l.Output(x.shape), false)
		o = &avgMaxOp{x: x, y: y}
	case *model.L2Norm:
		x = g.flatten(x)
		y = g.newValue(x.shape, false)
		// The backward pass reads the normalised rows.
		y.isSaved = true
		o = &l2Op{x: x, y: y}
	default:
		panic(fmt.Sprintf("cuda: a layer of kind %T is unknown", l))
	}
	g.ops = append(g.ops, o)
	return y
}

// addConv adds a convolution. It reads a copy of its weights in the type and the channels of x, which weightsOf reserves.
func (g *graph) addConv(l *model.Conv, x *value) *value {
	y := g.newValue(l.Output(x.shape), x.bf16)
	// The gradient with respect to the weights needs the input.
	x.isSaved = true
	g.ops = append(g.ops, &convOp{l: l, weights: g.layout.weightsOf(l, x), x: x, y: y})
	return y
}

// flatten returns x as plain rows in single precision, each a single pixel. It adds an op only if x is not such a value already.
func (g *graph) flatten(x *value) *value {
	if !x.bf16 && x.area() == 1 {
		return x
	}
	rows := g.newValue(model.Shape{C: x.shape.Size(), H: 1, W: 1}, false)
	g.ops = append(g.ops, &flattenOp{x, rows})
	return rows
}

// addNorm adds a norm. The norm also adds shortcut to its output, unless that is nil, and then applies a ReLU if relu is set.
func (g *graph) addNorm(l model.Layer, x, shortcut *value, relu bool) *value {
	y := g.newValue(x.shape, x.bf16)
	// The backward pass needs x, and takes the mask of the ReLU from y.
	x.isSaved, y.isSaved = true, relu
	g.ops = append(g.ops, g.newNorm(l, x, shortcut, y, relu))
	return y
}

// addResidual adds both branches of a block. If the main branch ends in a norm, the sum and the ReLU are fused with that norm.
func (g *graph) addResidual(l *model.Residual, x *value, relu bool) (*value, error) {
	main := l.Main
	var finalNorm model.Layer // nil unless the main branch ends in a norm
	if n := len(main); n > 0 {
		switch main[n-1].(type) {
		case *model.BatchNorm, *model.GroupNorm:
			main, finalNorm = main[:n-1], main[n-1]
		}
	}
	y, err := g.addLayers(main, x)
	if err != nil {
		return nil, err
	}
	shortcut, err := g.addLayers(l.Shortcut, x) // An empty shortcut gives x itself.
	if err != nil {
		return nil, err
	}
	// The sum needs two values of the same type and layout. In bf16 a branch may have become float32, as after a linear layer.
	if y.bf16 != shortcut.bf16 || y.channels != shortcut.channels {
		return nil, fmt.Errorf("layer %s adds branches of different types: this engine computes it in f32 only", l.Name)
	}
	if finalNorm != nil {
		return g.addNorm(finalNorm, y, shortcut, relu), nil
	}
	sum := g.newValue(y.shape, y.bf16)
	g.ops = append(g.ops, &addOp{a: y, b: shortcut, y: sum})
	if relu {
		return g.addReLU(sum), nil
	}
	return sum, nil
}

// addReLU adds a ReLU that is not fused. Its backward pass takes the mask from the output, which is therefore saved.
func (g *graph) addReLU(x *value) *value {
	y := g.newValue(x.shape, x.bf16)
	y.isSaved = true
	g.ops = append(g.ops, &reluOp{x, y})
	return y
}
