package xla

import "github.com/metrixml/metrix/model"

// depthwise convolves each channel by itself.
func (l *lowering) depthwise(layer *model.Depthwise, x tensor) (tensor, back) {
	const images = "[b, 0, 1, f]"
	c, pad := layer.Channels, layer.Kernel/2
	// around has stride 1, the same padding on all sides, and no dilation. The convolutions of images have c groups of features, and
	// that of the weights' gradient has c groups of the batch.
	around, shape := windows{1, pad, pad, pad, 1, 1}, l.network.Params[layer.W].Shape
	weight := l.as(x.kind, l.param(layer.W))
	y := l.convolveGroups(x, weight, images+"x[o, i, 0, 1]->"+images, around, c, 1, x.dims...)
	return l.withBias(y, layer.B), func(dy tensor) tensor {
		l.gradient(layer.B, l.sum(l.as("f32", dy), 0, 1, 2))
		l.gradient(layer.W, l.convolveGroups(x, dy, "[f, 0, 1, b]x[i, 0, 1, o]->[b, f, 0, 1]", around, 1, c, 1, c, layer.Kernel, layer.Kernel))
		turned := l.op("reverse", "{dimensions = array<i64: 2, 3>}", x.kind, shape, weight)
		return l.convolveGroups(dy, turned, images+"x[o, i, 0, 1]->"+images, around, c, 1, x.dims...)
	}
}
