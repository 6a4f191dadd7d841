package enginetest

import (
	"math"

	"github.com/metrixml/metrix/model"
)

func (e *evaluation) gem(l *model.GeM, x rows) (rows, back) {
	y := newRows(x.n, l.Output(x.shape))
	p, area := e.param(l.P)[0], x.shape.H*x.shape.W
	mean := func(i int, of func(v float64) float64) (sum float64) {
		for _, v := range x.v[i*area : (i+1)*area] {
			sum += of(max(v, model.GeMEps)) / float64(area)
		}
		return sum
	}
	power := func(v float64) float64 { return math.Pow(v, p) }
	for i := range y.v {
		y.v[i] = math.Pow(mean(i, power), 1/p)
	}
	return y, func(dy rows) rows {
		dx := newRows(x.n, x.shape)
		for i, d := range dy.v {
			m, logs := mean(i, power), mean(i, func(v float64) float64 { return power(v) * math.Log(v) })
			e.grad(l.P)[0] += d * y.v[i] * (logs/(p*m) - math.Log(m)/(p*p))
			for j := i * area; j < (i+1)*area; j++ {
				if x.v[j] > model.GeMEps {
					dx.v[j] = d * y.v[i] / m * math.Pow(x.v[j], p-1) / float64(area)
				}
			}
		}
		return dx
	}
}
