package gorgonia

import (
	"math"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
	gg "gorgonia.org/gorgonia"
)

// gem adds the generalised mean of each channel. Its exponent e is the trained parameter l.P. With v = max(x, eps), and means over
// the pixels of a plane:
//
//	m  = mean(v^e)
//	y  = m^(1/e)
//	dx = dy y/m v^(e-1) / area where x > eps, and 0 elsewhere
//	de = dy y/m (mean(v^e ln v) - m ln(m)/e) / e, summed over the planes
func (p assembler) gem(l *model.GeM, x *gg.Node, in model.Shape) (*gg.Node, error) {
	area, planes := in.H*in.W, p.n*in.C
	means, logs := make([]float64, planes), make([]float64, planes) // means of v^e and of v^e ln v, for the backward pass
	// slope is the common factor dy y/m of plane i.
	slope := func(dy []float32, i int, e float64) float64 { return float64(dy[i]) * math.Pow(means[i], 1/e-1) }
	exponent := p.net.param(l.P)
	forward := func(y, x []float32) {
		e := float64(exponent[0])
		parallel.For(p.net.threads, planes, func(_, i int) {
			means[i], logs[i] = 0, 0
			for _, f := range x[i*area:][:area] {
				log := math.Log(max(float64(f), model.GeMEps))
				power := math.Exp(e*log) / float64(area)
				means[i] += power
				logs[i] += power * log
			}
			y[i] = float32(math.Pow(means[i], 1/e))
		})
	}
	return p.unary("gem", x, l.Output(in), forward, func(dx, x, dy []float32) {
		e := float64(exponent[0])
		p.addGradient(l.P, func(de []float32) {
			var sum float64
			for i := range planes {
				sum += slope(dy, i, e) * (logs[i] - means[i]*math.Log(means[i])/e) / e
			}
			de[0] += float32(sum)
		})
		if dx == nil {
			return
		}
		parallel.For(p.net.threads, planes, func(_, i int) {
			s := slope(dy, i, e) / float64(area)
			for j := i * area; j < (i+1)*area; j++ {
				dx[j] = 0
				if v := float64(x[j]); v > model.GeMEps {
					dx[j] = float32(s * math.Pow(v, e-1))
				}
			}
		})
	}, l.P)
}
