package main

import "github.com/metrixml/metrix/metrix"

// circle is the circle loss (Sun et al. 2020) without its self-paced weights:
//
//	log( 1 + SUM_n e^{g(s_n + m)} SUM_p e^{-g(s_p - 1 + m)} )
//
// that is, log(1 + e^x) of the sum of two logarithms.
func circle() metrix.Row {
	return metrix.Row{
		Name: "circle",
		Constants: []metrix.Constant{
			{Name: "scale", Default: 8, Min: 1, Max: 100},
			{Name: "margin", Default: 0.25, Min: -1, Max: 1},
		},
		Build: func(f *metrix.Form, c map[string]float64) {
			g, m := c["scale"], c["margin"]
			f.SetPairLoss(metrix.PairLoss{
				Positive: metrix.PairSum{Term: metrix.TermExp, Slope: -g, Shift: 1 - m, Aggregate: metrix.AggregateLog},
				Negative: metrix.PairSum{Term: metrix.TermExp, Slope: g, Shift: -m, Aggregate: metrix.AggregateLog},
				Outer:    metrix.OuterSoftplus,
			})
		},
	}
}
