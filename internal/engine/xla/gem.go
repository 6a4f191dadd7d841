package xla

import "github.com/metrixml/metrix/model"

// gem is the generalised mean of each channel, for x in the layout channels-first. With v = max(x, eps) and m = mean v^p, y = m^(1/p) and
//
//	dx = dy y/m v^(p-1) / pixels where x > eps,  dp = dy y/m (mean(v^p ln v) - m ln(m)/p) / p
func (l *lowering) gem(layer *model.GeM, x tensor) (tensor, backwardFunc) {
	n, channels := x.dims[0], x.dims[1]
	invPixels := 1 / float64(x.dims[2]*x.dims[3])
	p := l.param(layer.P)
	exponent := func(like tensor) tensor { return l.broadcast(l.reshape(p), like) }
	eps := l.constant(x, model.GeMEps)
	v := l.do("maximum", x, eps)
	powers := l.do("power", v, exponent(v))
	mean := l.scale(l.sum(powers, 2, 3), invPixels)
	y := l.do("power", mean, l.do("divide", l.constant(mean, 1), exponent(mean)))
	return l.reshape(y, n, channels, 1, 1), func(dy tensor) tensor {
		slope := l.do("divide", l.do("multiply", l.reshape(dy, n, channels), y), mean)
		weightedPowers := l.scale(powers, invPixels)
		logs := l.sum(l.do("multiply", weightedPowers, l.do("log", v)), 2, 3)
		meanLogMean := l.do("divide", l.do("multiply", mean, l.do("log", mean)), exponent(mean))
		byExponent := l.do("divide", l.do("multiply", slope, l.do("subtract", logs, meanLogMean)), exponent(mean))
		l.setGradient(layer.P, l.sum(byExponent, 0, 1))
		dx := l.do("divide", l.do("multiply", l.broadcast(slope, x, 0, 1), weightedPowers), v)
		return l.do("select", l.compare("GT", x, eps), dx, l.constant(x, 0))
	}
}
