package xla

import "github.com/metrixml/metrix/model"

// depthwise convolves each channel by itself.
func (l *lowering) depthwise(layer *model.Depthwise, x tensor) (tensor, backwardFunc) {
	const images = "[b, 0, 1, f]"
	c, pad := layer.Channels, layer.Kernel/2
	// The convolutions of images have c groups of features, and that of the weights' gradient has c groups of the batch.
	window, shape := plainWindow(1, pad), l.network.Params[layer.W].Shape
	weight := l.convert(x.dtype, l.param(layer.W))
	y := l.convolveGroups(x, weight, images+"x[o, i, 0, 1]->"+images, window, c, 1, x.dims...)
	return l.withBias(y, layer.B), func(dy tensor) tensor {
		l.setGradient(layer.B, l.sum(l.convert("f32", dy), 0, 1, 2))
		l.setGradient(layer.W, l.convolveGroups(x, dy, "[f, 0, 1, b]x[i, 0, 1, o]->[b, f, 0, 1]", window, 1, c, 1, c, layer.Kernel, layer.Kernel))
		reversed := l.op("reverse", "{dimensions = array<i64: 2, 3>}", x.dtype, shape, weight)
		return l.convolveGroups(dy, reversed, images+"x[o, i, 0, 1]->"+images, window, c, 1, x.dims...)
	}
}
