package xla

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// The methods of builder (mlir.go) that this file uses, with their less obvious arguments:
//
//	do(name, operands...)             an element-wise operation of StableHLO
//	constant(like, v)                 v with the type and shape of like; a tensor without dims is a scalar
//	sum(x, dims...), reduceMax        a reduction over these dimensions
//	broadcast(x, like, at...)         x in the shape of like; dimension i of x becomes dimension at[i]
//	matmul(x, y, i, j)                a product that sums over dimension i of x and j of y
//	dot(dtype, batchDims, x, y, i, j) the same with a result type, and with leading dimensions that x and y share
//	slice(x, low, high, stride)       every stride-th element from low to high, in each dimension
//	pad(x, value, low, high, between) value before, after and between the elements; a negative count crops
//
// A backward pass may be written into another program than its forward pass. A tensor of the forward pass that it uses is then saved
// for it, or computed again if the tensor has a function recompute.

// lowering turns the layers of a stage into programs. Values between layers are channels-last, [rows][height][width][channels], as
// cuDNN and cuBLAS take them. The input and the output of a stage are channels-first. The type has many methods, one for each kind
// of layer. Each writes the layer's forward pass, and returns a function that writes its backward pass.
//
// The order of the calls matters. Reading a parameter (param) clears allFrozen if that parameter is trained, so after a layer has been
// written, allFrozen says whether its backward pass can be left out.
type lowering struct {
	builder
	network            *model.Network
	weightCount        int                  // length of params
	mode               engine.Mode          // such as engine.Eval
	dtype              string               // element type of the values between layers
	usesFusedAttention bool                 // attention uses cuDNN's fused kernels
	allFrozen          bool                 // nothing is trained up to here, so no gradients are needed
	paramsEnd          int                  // end offset of the parameters that have been read so far
	params, buffers    tensor               // the flat vectors of weights and of running statistics
	legPart            engine.Part          // the part of params that belongs to the leg that is being written
	legOffset          tensor               // legPart.Lo, as an argument of that leg
	dropFactors        tensor               // stochastic depth factors, if the network has Drops; see engine.Forward.Keep
	gradients          map[model.Ref]tensor // flat gradients of the trained parameters; see setGradient
	statistics         map[model.Ref]tensor // batch statistics of live batch norms
}

// backwardFunc writes the backward pass through layers. It takes the gradient with respect to their output, and returns the gradient with
// respect to their input, or the zero tensor if that is not needed.
type backwardFunc func(dy tensor) tensor

// view returns one parameter or buffer from its flat vector, in single precision.
func (l *lowering) view(p model.Param, vector tensor) tensor {
	return l.reshape(l.part(vector, engine.Part{Lo: p.Offset, Hi: p.Offset + p.Size}), p.Shape...)
}

// param returns a parameter of the layer that is being written, and updates allFrozen and paramsEnd. Layers call it, and not weight.
func (l *lowering) param(r model.Ref) tensor {
	p := l.network.Params[r]
	l.allFrozen = l.allFrozen && !l.network.Trains(r)
	l.paramsEnd = max(l.paramsEnd, p.Offset+p.Size)
	return l.weight(p)
}

// weight reads a parameter, without the bookkeeping of param. A leg (one program of the backward pass) finds its own parameters by an
// offset that is an argument, so that equal blocks share one program. Any other parameter is a static slice of params.
// If a leg had only static slices, XLA would also move the type conversion before them, and the leg would convert all weights.
func (l *lowering) weight(p model.Param) (x tensor) {
	if l.legPart.Lo <= p.Offset && p.Offset+p.Size <= l.legPart.Hi {
		at := l.do("add", l.legOffset, l.intConstant(l.legOffset, p.Offset-l.legPart.Lo))
		x = l.reshape(l.dynamicSlice(l.params, at, p.Size), p.Shape...)
	} else {
		x = l.view(p, l.params)
	}
	// The backward pass need not save a weight, since it can read it again.
	x.isStatic = true
	x.recompute = func() tensor { return l.weight(p) }
	return x
}

// setGradient records the gradient with respect to a parameter, if that parameter is trained.
func (l *lowering) setGradient(r model.Ref, gradient tensor) {
	if l.network.Trains(r) {
		l.gradients[r] = l.convert("f32", l.reshape(gradient, gradient.size()))
	}
}

// zeroFrozen puts zeros into values for each frozen view that include selects. views are the network's parameters or its buffers, and
// values has their gradients or statistics, by their index in views.
func (l *lowering) zeroFrozen(views []model.Param, values map[model.Ref]tensor, include func(p model.Param) bool) {
	for i, p := range views {
		if p.Frozen && include(p) {
			values[model.Ref(i)] = l.constant(tensor{dtype: "f32", dims: []int{p.Size}}, 0)
		}
	}
}

// layers writes a list of layers. Its backward pass leaves out the leading layers up to which nothing is trained (allFrozen).
func (l *lowering) layers(layers []model.Layer, x tensor) (tensor, backwardFunc, error) {
	var backwards []backwardFunc
	for _, layer := range layers {
		y, backward, err := l.layer(layer, x)
		if err != nil {
			return x, nil, err
		}
		if l.allFrozen {
			backward = nil
		}
		backwards = append(backwards, backward)
		x = y
	}
	return x, func(dy tensor) tensor {
		for _, backward := range slices.Backward(backwards) {
			if backward == nil {
				return tensor{}
			}
			dy = backward(dy)
		}
		return dy
	}, nil
}

// layer writes one layer. Layers that are wrapped in inFloat32 or inChannelsFirst compute in single precision even if the stage is in bf16.
func (l *lowering) layer(layer model.Layer, x tensor) (y tensor, backward backwardFunc, err error) {
	switch layer := layer.(type) {
	case *model.Conv:
		y, backward = l.conv(layer, x)
	case *model.Depthwise:
		y, backward = l.depthwise(layer, x)
	case *model.BatchNorm:
		return l.batchNorm(layer, x)
	case *model.GroupNorm:
		y, backward = l.groupNorm(layer, x)
	case *model.ReLU:
		y, backward = l.relu(x)
	case *model.MaxPool:
		y, backward = l.maxPool(layer, x)
	case *model.Residual:
		return l.residual(layer, x)
	case *model.AvgMaxPool:
		y, backward = l.inChannelsFirst(x, l.avgMaxPool)
	case *model.GlobalMaxPool:
		y, backward = l.inChannelsFirst(x, l.globalMaxPool)
	case *model.GeM:
		y, backward = l.inChannelsFirst(x, func(x tensor) (tensor, backwardFunc) { return l.gem(layer, x) })
	case *model.Linear:
		y, backward = l.linear(layer, x)
	case *model.L2Norm:
		y, backward = l.inFloat32(x, l.l2Norm)
	case *model.Tokens:
		y, backward = l.inFloat32(x, func(x tensor) (tensor, backwardFunc) { return l.tokens(layer, x) })
	case *model.LayerNorm:
		y, backward = l.layerNorm(layer, x)
	case *model.GELU:
		y, backward = l.inFloat32(x, func(x tensor) (tensor, backwardFunc) { return l.gelu(layer, x) })
	case *model.Scale:
		y, backward = l.inFloat32(x, func(x tensor) (tensor, backwardFunc) { return l.layerScale(layer, x) })
	case *model.Rotary:
		y, backward = l.inFloat32(x, func(x tensor) (tensor, backwardFunc) { return l.rotary(layer, x) })
	case *model.AttentionPool:
		y, backward = l.inChannelsFirst(x, func(x tensor) (tensor, backwardFunc) { return l.attentionPool(layer, x) })
	case *model.Attention:
		y, backward = l.attention(layer, x)
	case *model.PoolTokens:
		y, backward = l.inFloat32(x, func(x tensor) (tensor, backwardFunc) { return l.poolTokens(layer, x) })
	case *model.Pad:
		y, backward = l.padVector(layer, x)
	case *model.External:
		err = fmt.Errorf("layer %s is external: only the engine gorgonia computes it", layer.Name)
	default:
		err = fmt.Errorf("a layer of kind %T is unknown to this engine", layer)
	}
	return y, backward, err
}

// inFloat32 computes a layer in single precision, whatever the element type of x.
func (l *lowering) inFloat32(x tensor, layer func(x tensor) (tensor, backwardFunc)) (tensor, backwardFunc) {
	y, backward := layer(l.convert("f32", x))
	return l.convert(x.dtype, y), func(dy tensor) tensor { return l.convert(x.dtype, backward(l.convert("f32", dy))) }
}

// inChannelsFirst is like inFloat32, for a pooling layer whose input and output are channels-first.
func (l *lowering) inChannelsFirst(x tensor, layer func(x tensor) (tensor, backwardFunc)) (tensor, backwardFunc) {
	y, backward := l.inFloat32(l.channelsFirst(x), layer)
	return l.channelsLast(y), func(dy tensor) tensor { return l.channelsLast(backward(l.channelsFirst(dy))) }
}

// channelsFirst and channelsLast convert between [rows][height][width][channels] and [rows][channels][height][width].
func (b *builder) channelsFirst(x tensor) tensor { return b.transpose(x, 0, 3, 1, 2) }
func (b *builder) channelsLast(x tensor) tensor  { return b.transpose(x, 0, 2, 3, 1) }

// shapeOf returns the shape of one row of a channels-last value.
func shapeOf(x tensor) model.Shape { return model.Shape{C: x.dims[3], H: x.dims[1], W: x.dims[2]} }

// withBias adds the bias of each channel, if the layer has a bias.
func (l *lowering) withBias(y tensor, r model.Ref) tensor {
	if r == model.None {
		return y
	}
	return l.do("add", y, l.broadcast(l.convert(y.dtype, l.param(r)), y, len(y.dims)-1))
}

// conv writes a convolution. In the orders of dimensions, b is the batch, f the features, o and i the weights' output and input channels,
// and 0 and 1 the height and the width.
func (l *lowering) conv(layer *model.Conv, x tensor) (tensor, backwardFunc) {
	const imageOrder = "[b, 0, 1, f]"
	in := shapeOf(x)
	out := layer.Output(in)
	k := layer.Kernel
	if windowsTile := k > 1 && k == layer.Stride && layer.Pad == 0 && in.H%k == 0 && in.W%k == 0; windowsTile {
		return l.patchEmbedding(layer, x)
	}
	weight := l.convert(x.dtype, l.param(layer.W))
	// unreached returns the pixels at the end of a side of n that no window reaches. It is negative if the windows reach into the padding.
	unreached := func(n, windows int) int { return n - (windows-1)*layer.Stride - layer.Kernel + layer.Pad }
	unreachedH, unreachedW := unreached(in.H, out.H), unreached(in.W, out.W)
	// convolve takes the order as INPUTxKERNEL->RESULT, then the window, and then the dimensions of the result.
	y := l.convolve(x, weight, imageOrder+"x[o, i, 0, 1]->"+imageOrder, plainWindow(layer.Stride, layer.Pad),
		x.dims[0], out.H, out.W, out.C)
	return l.withBias(y, layer.B), func(dy tensor) tensor {
		if layer.B != model.None {
			l.setGradient(layer.B, l.sum(l.convert("f32", dy), 0, 1, 2))
		}
		// The weights' gradient convolves x by dy, with the roles of rows and channels swapped, and the stride as the dilation of dy.
		window := convWindow{stride: 1, padBefore: layer.Pad, padAfterH: -unreachedH, padAfterW: -unreachedW,
			imageDilation: 1, kernelDilation: layer.Stride}
		l.setGradient(layer.W, l.convolve(x, dy, "[f, 0, 1, b]x[i, 0, 1, o]->[f, b, 0, 1]", window, l.network.Params[layer.W].Shape...))
		// The input's gradient convolves dy, dilated by the stride, by the weights reversed in height and width.
		reversed := l.op("reverse", "{dimensions = array<i64: 2, 3>}", x.dtype, l.network.Params[layer.W].Shape, weight)
		lastTap := layer.Kernel - 1
		window = convWindow{stride: 1, padBefore: lastTap - layer.Pad, padAfterH: lastTap + unreachedH, padAfterW: lastTap + unreachedW,
			imageDilation: layer.Stride, kernelDilation: 1}
		return l.convolve(dy, reversed, imageOrder+"x[i, o, 0, 1]->"+imageOrder, window, x.dims...)
	}
}

// patchEmbedding writes a convolution whose windows tile the image, as a matrix product. As a convolution, XLA would not recognise
// the gradient of its weights as an operation of cuDNN, and would compute it as a dilated convolution.
func (l *lowering) patchEmbedding(layer *model.Conv, x tensor) (tensor, backwardFunc) {
	n, k, out := x.dims[0], layer.Kernel, layer.Output(shapeOf(x))
	// patches is [rows][out.H][out.W][channels][k][k], so a patch has the order of the convolution's weights.
	patches := l.transpose(l.reshape(x, n, out.H, k, out.W, k, layer.In), 0, 1, 3, 5, 2, 4)
	perPatch := &model.Linear{In: layer.In * k * k, Out: layer.Out, Each: true, W: layer.W, B: layer.B}
	y, backward := l.linear(perPatch, l.reshape(patches, n, out.H, out.W, perPatch.In))
	return y, func(dy tensor) tensor {
		// This transposition undoes the one above.
		return l.reshape(l.transpose(l.reshape(backward(dy), patches.dims...), 0, 1, 4, 2, 5, 3), x.dims...)
	}
}

// linear multiplies the channels of every pixel by the weights. Unless layer.Each is set, all values of a row count as one pixel.
func (l *lowering) linear(layer *model.Linear, in tensor) (tensor, backwardFunc) {
	x, out := in, layer.Output(shapeOf(in))
	if !layer.Each {
		x = l.channelsFirst(in) // The weights expect the values of a row in this order.
	}
	// pixels is [pixel][In], weight is [Out][In], and y is [pixel][Out].
	pixels := l.reshape(x, x.size()/layer.In, layer.In)
	weight := l.convert(x.dtype, l.reshape(l.param(layer.W), layer.Out, layer.In))
	y := l.withBias(l.matmul(pixels, weight, 1, 1), layer.B)
	return l.reshape(y, x.dims[0], out.H, out.W, out.C), func(dy tensor) tensor {
		dy = l.reshape(dy, y.dims...)
		if layer.B != model.None {
			l.setGradient(layer.B, l.sum(l.convert("f32", dy), 0))
		}
		if l.network.Trains(layer.W) { // For frozen weights, the backward pass must not use pixels, or they would be saved.
			l.setGradient(layer.W, l.dot("f32", 0, dy, pixels, 0, 0))
		}
		dx := l.reshape(l.matmul(dy, weight, 1, 0), x.dims...)
		if !layer.Each {
			dx = l.channelsLast(dx)
		}
		return dx
	}
}

// relu writes max(x, 0).
func (l *lowering) relu(x tensor) (tensor, backwardFunc) {
	y := l.do("maximum", x, l.constant(x, 0))
	return y, func(dy tensor) tensor {
		zero := l.constant(dy, 0)
		return l.do("select", l.compare("GT", y, zero), dy, zero)
	}
}

// residual writes both branches of a block, and their sum. Each branch starts with the allFrozen of the block's input.
func (l *lowering) residual(layer *model.Residual, x tensor) (tensor, backwardFunc, error) {
	inputFrozen := l.allFrozen
	main, mainBack, err := l.layers(layer.Main, x)
	if err != nil {
		return x, nil, err
	}
	mainFrozen := l.allFrozen
	l.allFrozen = inputFrozen
	shortcut, shortBack, err := l.layers(layer.Shortcut, x)
	if err != nil {
		return x, nil, err
	}
	l.allFrozen = l.allFrozen && mainFrozen // The sum needs no gradient only if neither branch does.
	// Stochastic depth multiplies each row of the main branch, and so its gradient, by a factor. DropAt numbers the blocks that have it,
	// and dropFactors has n factors for each of them.
	withDropPath := func(v tensor) tensor { return v }
	if layer.Drop > 0 && l.mode != engine.Eval {
		n := x.dims[0]
		factors := l.part(l.dropFactors, engine.Part{Lo: layer.DropAt * n, Hi: (layer.DropAt + 1) * n})
		factors.recompute = nil // the factors are saved, since their offset would give each block a program of its own
		withDropPath = func(v tensor) tensor {
			return l.do("multiply", v, l.broadcast(l.convert(v.dtype, factors), v, 0))
		}
	}
	return l.do("add", withDropPath(main), shortcut), func(dy tensor) tensor {
		dMain, dShort := mainBack(withDropPath(dy)), shortBack(dy)
		// Nothing before the block is trained, so its input needs no gradient.
		if inputFrozen {
			return tensor{}
		}
		return l.do("add", dMain, dShort)
	}, nil
}

// maxPool takes the maximum over the offsets within a window. The backward pass finds the first offset with the maximum by
// comparisons, because a scatter would add in no fixed order.
func (l *lowering) maxPool(layer *model.MaxPool, x tensor) (tensor, backwardFunc) {
	k, stride := layer.Kernel, layer.Stride
	out := layer.Output(shapeOf(x))
	// reachH and reachW are the extent of the pixels that all windows have at one offset.
	reachH, reachW := (out.H-1)*stride+1, (out.W-1)*stride+1
	padding := []int{0, layer.Pad, layer.Pad, 0}
	// eachOffset calls visit for each offset (i, j) within a window, with the pixels of all windows at that offset.
	eachOffset := func(visit func(v tensor, i, j int)) {
		padded := l.pad(x, l.minusInfinity(tensor{dtype: x.dtype}), padding, padding, make([]int, 4))
		for i := range k {
			for j := range k {
				visit(l.slice(padded, []int{0, i, j, 0}, []int{x.dims[0], i + reachH, j + reachW, out.C}, []int{1, stride, stride, 1}), i, j)
			}
		}
	}
	var y tensor
	eachOffset(func(v tensor, i, j int) {
		if isFirstOffset := i == 0 && j == 0; isFirstOffset {
			y = v
		} else {
			y = l.do("maximum", y, v)
		}
	})
	return y, func(dy tensor) tensor {
		var maxFound, dx tensor // maxFound marks the windows whose maximum lies at one of the offsets so far.
		zero := l.constant(dy, 0)
		eachOffset(func(v tensor, i, j int) {
			isFirstOffset := i == 0 && j == 0
			isFirstMax := l.compare("EQ", v, y)
			// low and high, with stride - 1 zeros between the pixels, put the gradients of all windows back at their places in the input.
			// A negative count drops what fell on the padding.
			low, high := []int{0, i - layer.Pad, j - layer.Pad, 0}, []int{0, 0, 0, 0}
			high[1], high[2] = x.dims[1]-low[1]-reachH, x.dims[2]-low[2]-reachW
			if isFirstOffset {
				maxFound = isFirstMax
			} else {
				isFirstMax = l.do("and", isFirstMax, l.do("not", maxFound))
				maxFound = l.do("or", maxFound, isFirstMax)
			}
			part := l.pad(l.do("select", isFirstMax, dy, zero), l.constant(tensor{dtype: dy.dtype}, 0), low, high,
				[]int{0, stride - 1, stride - 1, 0})
			if isFirstOffset {
				dx = part
			} else {
				dx = l.do("add", dx, part)
			}
		})
		return dx
	}
}

// avgMaxPool is the sum of global average and max pooling, for a channels-first input. The maximum's gradient goes to its first position.
func (l *lowering) avgMaxPool(x tensor) (tensor, backwardFunc) {
	n, channels, area := x.dims[0], x.dims[1], x.dims[2]*x.dims[3]
	flat := l.reshape(x, n, channels, area)
	y := l.do("add", l.scale(l.sum(flat, 2), 1/float64(area)), l.reduceMax(flat, 2))
	return l.reshape(y, n, channels, 1, 1), func(dy tensor) tensor {
		dy = l.broadcast(l.reshape(dy, n, channels), flat, 0, 1)
		dMax := l.do("select", l.firstMaxMask(flat), dy, l.constant(dy, 0))
		return l.reshape(l.do("add", l.scale(dy, 1/float64(area)), dMax), x.dims...)
	}
}

// globalMaxPool is avgMaxPool without the average.
func (l *lowering) globalMaxPool(x tensor) (tensor, backwardFunc) {
	n, channels, area := x.dims[0], x.dims[1], x.dims[2]*x.dims[3]
	flat := l.reshape(x, n, channels, area)
	return l.reshape(l.reduceMax(flat, 2), n, channels, 1, 1), func(dy tensor) tensor {
		dy = l.broadcast(l.reshape(dy, n, channels), flat, 0, 1)
		return l.reshape(l.do("select", l.firstMaxMask(flat), dy, l.constant(dy, 0)), x.dims...)
	}
}

// l2Norm divides each row by its length, which is taken over the dimensions 1 to 3.
// A row that is shorter than model.L2Eps is divided by that instead, and gets no gradient.
func (b *builder) l2Norm(x tensor) (tensor, backwardFunc) {
	length := b.do("sqrt", b.sum(b.do("multiply", x, x), 1, 2, 3))
	y := b.do("divide", x, b.broadcast(b.do("maximum", length, b.constant(length, model.L2Eps)), x, 0))
	return y, func(dy tensor) tensor {
		// The part of dy along y changes only the length, so it is taken away.
		along := b.do("multiply", y, b.broadcast(b.sum(b.do("multiply", y, dy), 1, 2, 3), y, 0))
		dx := b.do("divide", b.do("subtract", dy, along), b.broadcast(length, x, 0))
		tooShort := b.broadcast(b.compare("LT", length, b.constant(length, model.L2Eps)), x, 0)
		return b.do("select", tooShort, b.constant(dx, 0), dx)
	}
}
