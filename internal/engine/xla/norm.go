package xla

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// The tensors of this file are [rows][height][width][channels], unless a comment gives another shape. xhat is x after its
// normalisation, (x - mean) invStd, where invStd is the inverse of the standard deviation. w and b are the scale and the shift.

// batchNorm normalises each channel. A live batch norm takes its statistics over the rows and pixels of the call. Any other uses the
// running statistics.
func (l *lowering) batchNorm(layer *model.BatchNorm, x tensor) (tensor, backwardFunc, error) {
	live := l.mode == engine.Train && l.network.Live(layer)
	if live && x.size() < 2*layer.Channels {
		return x, nil, fmt.Errorf("batch norm %s sees one value per channel: use larger batches", layer.Name)
	}
	y, backward := l.inFloat32(x, func(x tensor) (tensor, backwardFunc) { return l.normaliseChannels(layer, x, live) })
	return y, backward, nil
}

// normaliseChannels is batchNorm in single precision. It reads x once for both statistics, and the backward pass reads dy once for both
// of its sums, which are the gradients of scale and shift. If live, dx = w invStd (dy - mean(dy) - xhat mean(dy xhat)), and otherwise
// dx = w invStd dy.
func (l *lowering) normaliseChannels(layer *model.BatchNorm, x tensor, live bool) (tensor, backwardFunc) {
	count := float64(x.size() / layer.Channels) // values of one channel
	sum := func(v tensor) tensor { return l.sum(v, 0, 1, 2) }
	toEveryValue := func(v tensor) tensor { return l.broadcast(v, x, 3) }
	mean, variance := l.view(l.network.Buffers[layer.Mean], l.buffers), l.view(l.network.Buffers[layer.Var], l.buffers)
	if live {
		// The moments are taken about a pivot, the central pixel of the first row. About zero, a large mean would cancel the digits
		// of the variance.
		h, w := x.dims[1]/2, x.dims[2]/2
		pivot := l.reshape(l.slice(x, []int{0, h, w, 0}, []int{1, h + 1, w + 1, layer.Channels}, []int{1, 1, 1, 1}), layer.Channels)
		deviation := l.do("subtract", x, toEveryValue(pivot))
		firstMoment := l.scale(sum(deviation), 1/count)
		secondMoment := l.scale(sum(l.do("multiply", deviation, deviation)), 1/count)
		mean = l.do("add", pivot, firstMoment)
		variance = l.do("maximum", l.do("subtract", secondMoment, l.do("multiply", firstMoment, firstMoment)), l.constant(firstMoment, 0))
		// The running statistics take the unbiased variance.
		l.statistics[layer.Mean], l.statistics[layer.Var] = mean, l.scale(variance, count/(count-1))
	}
	invStd := l.do("rsqrt", l.do("add", variance, l.constant(variance, model.NormEps)))
	factor := l.do("multiply", invStd, l.param(layer.W))
	// centred is written anew for each use, so that the forward pass need not save it.
	centred := func() tensor { return l.do("subtract", x, toEveryValue(mean)) }
	y := l.do("add", l.do("multiply", centred(), toEveryValue(factor)), toEveryValue(l.param(layer.B)))
	return y, func(dy tensor) tensor {
		dw, db := l.do("multiply", sum(l.do("multiply", dy, centred())), invStd), sum(dy)
		l.setGradient(layer.W, dw)
		l.setGradient(layer.B, db)
		if live {
			// dw/count is mean(dy xhat), and db/count is mean(dy). So alongXhat is the term xhat mean(dy xhat).
			alongXhat := l.do("multiply", centred(), toEveryValue(l.scale(l.do("multiply", dw, invStd), 1/count)))
			dy = l.do("subtract", l.do("subtract", dy, toEveryValue(l.scale(db, 1/count))), alongXhat)
		}
		return l.do("multiply", dy, toEveryValue(factor))
	}
}

// groupNorm normalises groups of channels of each row.
func (l *lowering) groupNorm(layer *model.GroupNorm, x tensor) (tensor, backwardFunc) {
	groups := []int{x.dims[0], x.dims[1] * x.dims[2], layer.Groups, layer.Channels / layer.Groups}
	y, backward := l.inFloat32(l.reshape(x, groups...), func(x tensor) (tensor, backwardFunc) {
		// The dimensions are [rows][pixels][groups][channels of a group]. The statistics are over 1 and 3, and the weights span 2 and 3.
		return l.normalise(x, layer.W, layer.B, model.NormEps, []int{1, 3}, []int{2, 3})
	})
	return l.reshape(y, x.dims...), func(dy tensor) tensor { return l.reshape(backward(l.reshape(dy, groups...)), x.dims...) }
}

// layerNorm normalises the channels of each pixel.
func (l *lowering) layerNorm(layer *model.LayerNorm, x tensor) (tensor, backwardFunc) {
	return l.inFloat32(x, func(x tensor) (tensor, backwardFunc) {
		return l.normalise(x, layer.W, layer.B, layer.Eps, []int{3}, []int{3})
	})
}

// normalise computes w (x - mean) / sqrt(variance + eps) + b, with statistics over the dimensions in over. w and b have the dimensions
// in channels. With g = w dy, dx = (g - mean(g) - xhat mean(g xhat)) / sqrt(variance + eps).
func (l *lowering) normalise(x tensor, w, b model.Ref, eps float64, over, channels []int) (tensor, backwardFunc) {
	// The statistics keep the dimensions of x that are not in over. The gradients of w and b are summed over those not in channels.
	statisticsShape, statisticsDims := otherDims(x, over)
	_, rowsAndPixels := otherDims(x, channels)
	invCount := float64(tensor{dims: statisticsShape}.size()) / float64(x.size()) // 1 / the number of values in one mean
	mean := func(v tensor) tensor { return l.scale(l.sum(v, over...), invCount) }
	toEveryValue := func(v tensor) tensor { return l.broadcast(v, x, statisticsDims...) }
	// perChannel broadcasts a parameter to the shape of x, or fallback if the layer lacks that parameter.
	perChannel := func(r model.Ref, fallback float64) tensor {
		if r == model.None {
			return l.constant(x, fallback)
		}
		return l.broadcast(l.reshape(l.param(r), x.dims[channels[0]:]...), x, channels...)
	}
	scale, shift, xMean := perChannel(w, 1), perChannel(b, 0), mean(x)
	deviation := l.do("subtract", x, toEveryValue(xMean))
	variance := mean(l.do("multiply", deviation, deviation))
	invStd := l.do("rsqrt", l.do("add", variance, l.constant(variance, eps)))
	y := l.do("add", l.do("multiply", l.do("multiply", deviation, toEveryValue(invStd)), scale), shift)
	return y, func(dy tensor) tensor {
		xhat := l.do("multiply", l.do("subtract", x, toEveryValue(xMean)), toEveryValue(invStd))
		l.setGradient(w, l.sum(l.do("multiply", dy, xhat), rowsAndPixels...))
		l.setGradient(b, l.sum(dy, rowsAndPixels...))
		g := l.do("multiply", dy, scale)
		viaStatistics := l.do("add", toEveryValue(mean(g)), l.do("multiply", xhat, toEveryValue(mean(l.do("multiply", g, xhat)))))
		return l.do("multiply", l.do("subtract", g, viaStatistics), toEveryValue(invStd))
	}
}
