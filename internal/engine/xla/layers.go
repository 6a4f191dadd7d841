package xla

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// lowering turns the layers of a stage into programs. Values between layers are channels-last, [rows][height][width][channels], as
// cuDNN and cuBLAS take them. The input and the output of a stage are channels-first. The type has many methods, one for each kind
// of layer. Each writes the layer's forward pass, and returns a function that writes its backward pass.
type lowering struct {
	builder
	network         *model.Network
	weights         int // length of params
	mode            engine.Mode
	kind            string      // element type of the values between layers
	fused           bool        // attention uses cuDNN's fused kernels
	allFrozen       bool        // nothing is trained up to here, so no gradients are needed
	reached         int         // end offset of the parameters that have been read so far
	params, buffers tensor      // the flat vectors of weights and of running statistics
	own             engine.Part // the part of params that belongs to the leg that is being written
	offset          tensor      // own.Lo, as an argument of that leg
	keep            tensor      // stochastic depth factors, if the network has Drops; see engine.Forward.Keep
	gradients       map[model.Ref]tensor
	statistics      map[model.Ref]tensor // batch statistics of live batch norms
}

// back writes the backward pass through layers. It takes the gradient with respect to their output, and returns the gradient with
// respect to their input, or the zero tensor if that is not needed.
type back func(dy tensor) tensor

// view returns one parameter or buffer from its flat vector, in single precision.
func (l *lowering) view(p model.Param, block tensor) tensor {
	return l.reshape(l.part(block, engine.Part{Lo: p.Offset, Hi: p.Offset + p.Size}), p.Shape...)
}

// param returns a parameter of the layer that is being added, and updates allFrozen and reached.
func (l *lowering) param(r model.Ref) tensor {
	p := l.network.Params[r]
	l.allFrozen, l.reached = l.allFrozen && !l.network.Trains(r), max(l.reached, p.Offset+p.Size)
	return l.weight(p)
}

// weight reads a parameter. A leg finds its own parameters by an offset that is an argument, so that equal blocks share one program.
// With static slices, XLA would also move the type conversion before them, and each leg would convert all weights of the network.
func (l *lowering) weight(p model.Param) (x tensor) {
	if l.own.Lo <= p.Offset && p.Offset+p.Size <= l.own.Hi {
		at := l.do("add", l.offset, l.integer(l.offset, p.Offset-l.own.Lo))
		x = l.reshape(l.window(l.params, at, p.Size), p.Shape...)
	} else {
		x = l.view(p, l.params)
	}
	x.stored = true
	x.again = func() tensor { return l.weight(p) }
	return x
}

// gradient records the gradient with respect to a parameter, if that parameter is trained.
func (l *lowering) gradient(r model.Ref, d tensor) {
	if l.network.Trains(r) {
		l.gradients[r] = l.as("f32", l.reshape(d, d.size()))
	}
}

// zeros puts zeros into values for each frozen view that the function some selects. A view is one parameter or buffer of a flat vector.
func (l *lowering) zeros(views []model.Param, values map[model.Ref]tensor, some func(p model.Param) bool) {
	for i, p := range views {
		if p.Frozen && some(p) {
			values[model.Ref(i)] = l.number(tensor{kind: "f32", dims: []int{p.Size}}, 0)
		}
	}
}

// layers writes a list of layers. Its backward pass leaves out the leading layers up to which nothing is trained (allFrozen).
func (l *lowering) layers(layers []model.Layer, x tensor) (tensor, back, error) {
	var backs []back
	for _, layer := range layers {
		y, b, err := l.layer(layer, x)
		if err != nil {
			return x, nil, err
		}
		if l.allFrozen {
			b = nil
		}
		backs, x = append(backs, b), y
	}
	return x, func(dy tensor) tensor {
		for _, b := range slices.Backward(backs) {
			if b == nil {
				return tensor{}
			}
			dy = b(dy)
		}
		return dy
	}, nil
}

// layer writes one layer. Layers that are wrapped in single or planar compute in single precision even if the stage is in bf16.
func (l *lowering) layer(layer model.Layer, x tensor) (y tensor, b back, err error) {
	switch layer := layer.(type) {
	case *model.Conv:
		y, b = l.conv(layer, x)
	case *model.Depthwise:
		y, b = l.depthwise(layer, x)
	case *model.BatchNorm:
		return l.batchNorm(layer, x)
	case *model.GroupNorm:
		y, b = l.groupNorm(layer, x)
	case *model.ReLU:
		y, b = l.relu(x)
	case *model.MaxPool:
		y, b = l.maxPool(layer, x)
	case *model.Residual:
		return l.residual(layer, x)
	case *model.AvgMaxPool:
		y, b = l.planar(x, l.avgMaxPool)
	case *model.GlobalMaxPool:
		y, b = l.planar(x, l.globalMaxPool)
	case *model.GeM:
		y, b = l.planar(x, func(x tensor) (tensor, back) { return l.gem(layer, x) })
	case *model.Linear:
		y, b = l.linear(layer, x)
	case *model.L2Norm:
		y, b = l.single(x, l.l2Norm)
	case *model.Tokens:
		y, b = l.single(x, func(x tensor) (tensor, back) { return l.tokens(layer, x) })
	case *model.LayerNorm:
		y, b = l.layerNorm(layer, x)
	case *model.GELU:
		y, b = l.single(x, func(x tensor) (tensor, back) { return l.gelu(layer, x) })
	case *model.Scale:
		y, b = l.single(x, func(x tensor) (tensor, back) { return l.layerScale(layer, x) })
	case *model.Rotary:
		y, b = l.single(x, func(x tensor) (tensor, back) { return l.rotary(layer, x) })
	case *model.AttentionPool:
		y, b = l.planar(x, func(x tensor) (tensor, back) { return l.attentionPool(layer, x) })
	case *model.Attention:
		y, b = l.attention(layer, x)
	case *model.PoolTokens:
		y, b = l.single(x, func(x tensor) (tensor, back) { return l.poolTokens(layer, x) })
	case *model.Pad:
		y, b = l.padVector(layer, x)
	case *model.External:
		err = fmt.Errorf("layer %s is external: only the engine gorgonia computes it", layer.Name)
	default:
		err = fmt.Errorf("a layer of kind %T is unknown to this engine", layer)
	}
	return y, b, err
}

// single computes a layer in single precision, whatever the element type of x.
func (l *lowering) single(x tensor, layer func(x tensor) (tensor, back)) (tensor, back) {
	y, b := layer(l.as("f32", x))
	return l.as(x.kind, y), func(dy tensor) tensor { return l.as(x.kind, b(l.as("f32", dy))) }
}

// planar is like single, for a pooling layer whose input and output are channels-first.
func (l *lowering) planar(x tensor, layer func(x tensor) (tensor, back)) (tensor, back) {
	y, b := l.single(l.channelsFirst(x), layer)
	return l.channelsLast(y), func(dy tensor) tensor { return l.channelsLast(b(l.channelsFirst(dy))) }
}

func (b *builder) channelsFirst(x tensor) tensor { return b.transpose(x, 0, 3, 1, 2) }
func (b *builder) channelsLast(x tensor) tensor  { return b.transpose(x, 0, 2, 3, 1) }

// shapeOf returns the shape of one row of a channels-last value.
func shapeOf(x tensor) model.Shape { return model.Shape{C: x.dims[3], H: x.dims[1], W: x.dims[2]} }

// withBias adds the bias of each channel, if the layer has a bias.
func (l *lowering) withBias(y tensor, r model.Ref) tensor {
	if r == model.None {
		return y
	}
	return l.do("add", y, l.spread(l.as(y.kind, l.param(r)), y, len(y.dims)-1))
}

func (l *lowering) conv(layer *model.Conv, x tensor) (tensor, back) {
	const images = "[b, 0, 1, f]"
	in := shapeOf(x)
	out := layer.Output(in)
	if k := layer.Kernel; k > 1 && k == layer.Stride && layer.Pad == 0 && in.H%k == 0 && in.W%k == 0 {
		return l.patchEmbedding(layer, x)
	}
	weight := l.as(x.kind, l.param(layer.W))
	// missed returns the pixels at the end of an image that no window reaches. It is negative if the windows reach into the padding.
	missed := func(n, windows int) int { return n - (windows-1)*layer.Stride - layer.Kernel + layer.Pad }
	// The fields of windows are the stride, the padding before, the padding behind in height and in width, and the dilations of the image
	// and of the kernel.
	h, w := missed(in.H, out.H), missed(in.W, out.W)
	y := l.convolve(x, weight, images+"x[o, i, 0, 1]->"+images,
		windows{layer.Stride, layer.Pad, layer.Pad, layer.Pad, 1, 1}, x.dims[0], out.H, out.W, out.C)
	return l.withBias(y, layer.B), func(dy tensor) tensor {
		if layer.B != model.None {
			l.gradient(layer.B, l.sum(l.as("f32", dy), 0, 1, 2))
		}
		// The weights' gradient convolves x by dy, with the roles of rows and channels swapped, and the stride as the dilation of dy.
		// The input's gradient convolves dy, dilated by the stride, by the reversed weights.
		l.gradient(layer.W, l.convolve(x, dy, "[f, 0, 1, b]x[i, 0, 1, o]->[f, b, 0, 1]",
			windows{1, layer.Pad, -h, -w, 1, layer.Stride}, l.network.Params[layer.W].Shape...))
		turned := l.op("reverse", "{dimensions = array<i64: 2, 3>}", x.kind, l.network.Params[layer.W].Shape, weight)
		end := layer.Kernel - 1
		return l.convolve(dy, turned, images+"x[i, o, 0, 1]->"+images,
			windows{1, end - layer.Pad, end + h, end + w, layer.Stride, 1}, x.dims...)
	}
}

// patchEmbedding writes a convolution whose windows tile the image, as a matrix product. As a convolution, XLA would not recognise
// the gradient of its weights as an operation of cuDNN, and would compute it as a dilated convolution.
func (l *lowering) patchEmbedding(layer *model.Conv, x tensor) (tensor, back) {
	n, k, out := x.dims[0], layer.Kernel, layer.Output(shapeOf(x))
	patches := l.transpose(l.reshape(x, n, out.H, k, out.W, k, layer.In), 0, 1, 3, 5, 2, 4)
	each := &model.Linear{In: layer.In * k * k, Out: layer.Out, Each: true, W: layer.W, B: layer.B}
	y, b := l.linear(each, l.reshape(patches, n, out.H, out.W, each.In))
	return y, func(dy tensor) tensor {
		return l.reshape(l.transpose(l.reshape(b(dy), patches.dims...), 0, 1, 4, 2, 5, 3), x.dims...)
	}
}

// linear multiplies the channels of every pixel by the weights. Unless layer.Each is set, all values of a row count as one pixel.
func (l *lowering) linear(layer *model.Linear, in tensor) (tensor, back) {
	x, out := in, layer.Output(shapeOf(in))
	if !layer.Each {
		x = l.channelsFirst(in)
	}
	pixels := l.reshape(x, x.size()/layer.In, layer.In)
	weight := l.as(x.kind, l.reshape(l.param(layer.W), layer.Out, layer.In))
	y := l.withBias(l.product(pixels, weight, 1, 1), layer.B)
	return l.reshape(y, x.dims[0], out.H, out.W, out.C), func(dy tensor) tensor {
		dy = l.reshape(dy, y.dims...)
		if layer.B != model.None {
			l.gradient(layer.B, l.sum(l.as("f32", dy), 0))
		}
		if l.network.Trains(layer.W) { // otherwise the input is not saved
			l.gradient(layer.W, l.dot("f32", 0, dy, pixels, 0, 0))
		}
		dx := l.reshape(l.product(dy, weight, 1, 0), x.dims...)
		if !layer.Each {
			dx = l.channelsLast(dx)
		}
		return dx
	}
}

func (l *lowering) relu(x tensor) (tensor, back) {
	y := l.do("maximum", x, l.number(x, 0))
	return y, func(dy tensor) tensor {
		zero := l.number(dy, 0)
		return l.do("select", l.compare("GT", y, zero), dy, zero)
	}
}

// residual writes both branches of a block, and their sum. Each branch starts with the allFrozen of the block's input.
func (l *lowering) residual(layer *model.Residual, x tensor) (tensor, back, error) {
	before := l.allFrozen
	main, mainBack, err := l.layers(layer.Main, x)
	if err != nil {
		return x, nil, err
	}
	after := l.allFrozen
	l.allFrozen = before
	short, shortBack, err := l.layers(layer.Shortcut, x)
	if err != nil {
		return x, nil, err
	}
	l.allFrozen = l.allFrozen && after
	kept := func(v tensor) tensor { return v }
	if layer.Drop > 0 && l.mode != engine.Eval {
		n := x.dims[0]
		factors := l.part(l.keep, engine.Part{Lo: layer.DropAt * n, Hi: (layer.DropAt + 1) * n})
		factors.again = nil // the factors are saved, since their offset would give each block a program of its own
		kept = func(v tensor) tensor {
			return l.do("multiply", v, l.spread(l.as(v.kind, factors), v, 0))
		}
	}
	return l.do("add", kept(main), short), func(dy tensor) tensor {
		dMain, dShort := mainBack(kept(dy)), shortBack(dy)
		// Nothing before the block is trained, so its input needs no gradient.
		if before {
			return tensor{}
		}
		return l.do("add", dMain, dShort)
	}, nil
}

// maxPool takes the maximum over the offsets within a window. The backward pass finds the first offset with the maximum by
// comparisons, because a scatter would add in no fixed order.
func (l *lowering) maxPool(layer *model.MaxPool, x tensor) (tensor, back) {
	k, s := layer.Kernel, layer.Stride
	out := layer.Output(shapeOf(x))
	// reachH and reachW are the extent of the pixels that all windows have at one offset.
	reachH, reachW := (out.H-1)*s+1, (out.W-1)*s+1
	around := []int{0, layer.Pad, layer.Pad, 0}
	// seen calls do for each offset (i, j) within a window, with the pixels of all windows at that offset.
	seen := func(do func(v tensor, i, j int)) {
		padded := l.pad(x, l.lowest(tensor{kind: x.kind}), around, around, make([]int, 4))
		for i := range k {
			for j := range k {
				do(l.slice(padded, []int{0, i, j, 0}, []int{x.dims[0], i + reachH, j + reachW, out.C}, []int{1, s, s, 1}), i, j)
			}
		}
	}
	var y tensor
	seen(func(v tensor, i, j int) {
		if i+j > 0 {
			v = l.do("maximum", y, v)
		}
		y = v
	})
	return y, func(dy tensor) tensor {
		var found, dx tensor
		zero := l.number(dy, 0)
		seen(func(v tensor, i, j int) {
			here := l.compare("EQ", v, y)
			// low and high, with s - 1 zeros between the pixels, put the gradients of all windows back at their places in the input.
			low, high := []int{0, i - layer.Pad, j - layer.Pad, 0}, []int{0, 0, 0, 0}
			high[1], high[2] = x.dims[1]-low[1]-reachH, x.dims[2]-low[2]-reachW
			if i+j == 0 {
				found = here
			} else {
				here = l.do("and", here, l.do("not", found))
				found = l.do("or", found, here)
			}
			part := l.pad(l.do("select", here, dy, zero), l.number(tensor{kind: dy.kind}, 0), low, high, []int{0, s - 1, s - 1, 0})
			if i+j > 0 {
				part = l.do("add", dx, part)
			}
			dx = part
		})
		return dx
	}
}

// avgMaxPool is the sum of global average and max pooling, for a channels-first input. The maximum's gradient goes to its first position.
func (l *lowering) avgMaxPool(x tensor) (tensor, back) {
	n, channels, area := x.dims[0], x.dims[1], x.dims[2]*x.dims[3]
	flat := l.reshape(x, n, channels, area)
	y := l.do("add", l.scale(l.sum(flat, 2), 1/float64(area)), l.largest(flat, 2))
	return l.reshape(y, n, channels, 1, 1), func(dy tensor) tensor {
		dy = l.spread(l.reshape(dy, n, channels), flat, 0, 1)
		top := l.do("select", l.first(flat), dy, l.number(dy, 0))
		return l.reshape(l.do("add", l.scale(dy, 1/float64(area)), top), x.dims...)
	}
}

func (l *lowering) globalMaxPool(x tensor) (tensor, back) {
	n, channels, area := x.dims[0], x.dims[1], x.dims[2]*x.dims[3]
	flat := l.reshape(x, n, channels, area)
	return l.reshape(l.largest(flat, 2), n, channels, 1, 1), func(dy tensor) tensor {
		dy = l.spread(l.reshape(dy, n, channels), flat, 0, 1)
		return l.reshape(l.do("select", l.first(flat), dy, l.number(dy, 0)), x.dims...)
	}
}

// l2Norm divides each row by its length. A row that is shorter than model.L2Eps is divided by that instead, and gets no gradient.
func (l *builder) l2Norm(x tensor) (tensor, back) {
	length := l.do("sqrt", l.sum(l.do("multiply", x, x), 1, 2, 3))
	y := l.do("divide", x, l.spread(l.do("maximum", length, l.number(length, model.L2Eps)), x, 0))
	return y, func(dy tensor) tensor {
		along := l.do("multiply", y, l.spread(l.sum(l.do("multiply", y, dy), 1, 2, 3), y, 0))
		dx := l.do("divide", l.do("subtract", dy, along), l.spread(length, x, 0))
		short := l.spread(l.compare("LT", length, l.number(length, model.L2Eps)), x, 0)
		return l.do("select", short, l.number(dx, 0), dx)
	}
}
