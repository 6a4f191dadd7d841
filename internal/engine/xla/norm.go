package xla

import (
	"fmt"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// batchNorm normalises each channel. A live batch norm takes its statistics over the rows and pixels of the call.
func (l *lowering) batchNorm(layer *model.BatchNorm, x tensor) (tensor, back, error) {
	live := l.mode == engine.Train && l.network.Live(layer)
	if live && x.size() < 2*layer.Channels {
		return x, nil, fmt.Errorf("batch norm %s sees one value per channel: use larger batches", layer.Name)
	}
	y, b := l.single(x, func(x tensor) (tensor, back) { return l.normaliseChannels(layer, x, live) })
	return y, b, nil
}

// normaliseChannels reads x once for both statistics, and the backward pass reads dy once for both of its sums, which are
// the gradients of scale and shift: dx = w slope (dy - mean(dy) - xhat mean(dy xhat)).
func (l *lowering) normaliseChannels(layer *model.BatchNorm, x tensor, live bool) (tensor, back) {
	count := float64(x.size() / layer.Channels)
	sum := func(v tensor) tensor { return l.sum(v, 0, 1, 2) }
	all := func(v tensor) tensor { return l.spread(v, x, 3) }
	mean, variance := l.view(l.network.Buffers[layer.Mean], l.buffers), l.view(l.network.Buffers[layer.Var], l.buffers)
	if live {
		// The moments are taken about one of the values. About zero, a large mean would cancel the digits of the variance.
		h, w := x.dims[1]/2, x.dims[2]/2
		pivot := l.reshape(l.slice(x, []int{0, h, w, 0}, []int{1, h + 1, w + 1, layer.Channels}, []int{1, 1, 1, 1}), layer.Channels)
		away := l.do("subtract", x, all(pivot))
		first, second := l.scale(sum(away), 1/count), l.scale(sum(l.do("multiply", away, away)), 1/count)
		mean = l.do("add", pivot, first)
		variance = l.do("maximum", l.do("subtract", second, l.do("multiply", first, first)), l.number(first, 0))
		// The running statistics take the unbiased variance.
		l.statistics[layer.Mean], l.statistics[layer.Var] = mean, l.scale(variance, count/(count-1))
	}
	// slope is the inverse of the standard deviation, and xhat is (x - mean) slope.
	slope := l.do("rsqrt", l.do("add", variance, l.number(variance, model.NormEps)))
	factor := l.do("multiply", slope, l.param(layer.W))
	centred := func() tensor { return l.do("subtract", x, all(mean)) }
	return l.do("add", l.do("multiply", centred(), all(factor)), all(l.param(layer.B))), func(dy tensor) tensor {
		dw, db := l.do("multiply", sum(l.do("multiply", dy, centred())), slope), sum(dy)
		l.gradient(layer.W, dw)
		l.gradient(layer.B, db)
		if live {
			along := l.do("multiply", centred(), all(l.scale(l.do("multiply", dw, slope), 1/count)))
			dy = l.do("subtract", l.do("subtract", dy, all(l.scale(db, 1/count))), along)
		}
		return l.do("multiply", dy, all(factor))
	}
}

// groupNorm normalises groups of channels of each row.
func (l *lowering) groupNorm(layer *model.GroupNorm, x tensor) (tensor, back) {
	groups := []int{x.dims[0], x.dims[1] * x.dims[2], layer.Groups, layer.Channels / layer.Groups}
	y, b := l.single(l.reshape(x, groups...), func(x tensor) (tensor, back) {
		// The dimensions are [rows][pixels][groups][channels of a group]. The statistics are over 1 and 3, and the weights span 2 and 3.
		return l.normalise(x, layer.W, layer.B, model.NormEps, []int{1, 3}, []int{2, 3})
	})
	return l.reshape(y, x.dims...), func(dy tensor) tensor { return l.reshape(b(l.reshape(dy, groups...)), x.dims...) }
}

// layerNorm normalises the channels of each pixel.
func (l *lowering) layerNorm(layer *model.LayerNorm, x tensor) (tensor, back) {
	return l.single(x, func(x tensor) (tensor, back) { return l.normalise(x, layer.W, layer.B, layer.Eps, []int{3}, []int{3}) })
}

// normalise computes w (x - mean) / sqrt(variance + eps) + b, with statistics over the dimensions in over. w and b have the dimensions
// in channels. With g = w dy, dx = (g - mean(g) - xhat mean(g xhat)) / sqrt(variance + eps).
func (l *lowering) normalise(x tensor, w, b model.Ref, eps float64, over, channels []int) (tensor, back) {
	sets, at := without(x, over)
	_, pixels := without(x, channels)
	share := float64(tensor{dims: sets}.size()) / float64(x.size())
	mean := func(v tensor) tensor { return l.scale(l.sum(v, over...), share) }
	all := func(v tensor) tensor { return l.spread(v, x, at...) }
	perChannel := func(r model.Ref, plain float64) tensor {
		if r == model.None {
			return l.number(x, plain)
		}
		return l.spread(l.reshape(l.param(r), x.dims[channels[0]:]...), x, channels...)
	}
	scale, shift, middle := perChannel(w, 1), perChannel(b, 0), mean(x)
	away := l.do("subtract", x, all(middle))
	variance := mean(l.do("multiply", away, away))
	slope := l.do("rsqrt", l.do("add", variance, l.number(variance, eps)))
	return l.do("add", l.do("multiply", l.do("multiply", away, all(slope)), scale), shift), func(dy tensor) tensor {
		xhat := l.do("multiply", l.do("subtract", x, all(middle)), all(slope))
		l.gradient(w, l.sum(l.do("multiply", dy, xhat), pixels...))
		l.gradient(b, l.sum(dy, pixels...))
		g := l.do("multiply", dy, scale)
		through := l.do("add", all(mean(g)), l.do("multiply", xhat, all(mean(l.do("multiply", g, xhat)))))
		return l.do("multiply", l.do("subtract", g, through), all(slope))
	}
}
