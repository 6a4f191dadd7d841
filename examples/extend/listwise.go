package main

import (
	"math"

	"github.com/metrixml/metrix/metrix"
)

// weightedCircle is the circle loss (Sun et al. 2020) with its self-paced weights, which are differentiated too.
func weightedCircle() metrix.Row {
	return metrix.Row{
		Name: "weighted_circle",
		Constants: []metrix.Constant{
			{Name: "scale", Default: 32, Min: 1, Max: 128},
			{Name: "margin", Default: 0.25, Min: 0, Max: 1},
		},
		Build: func(f *metrix.Form, c map[string]float64) {
			f.Listwise = &metrix.Listwise{Soft: true, Loss: circleOfAnchor(c["scale"], c["margin"])}
		},
	}
}

// circleOfAnchor returns the loss of one anchor, with scale g and margin m. That function writes the derivative into n.DS.
// n.S has the anchor's similarities s, and n.Y their labels y: 1 for a positive, 0 for a negative, and in between for a mix.
//
//	loss = log(1 + SUM y asPositive(s) * SUM (1 - y) asNegative(s))
func circleOfAnchor(g, m float64) func(metrix.Neighbors) (float64, int) {
	asPositive := func(s float64) float64 { return math.Exp(-g * (1 + m - s) * (s - 1 + m)) }
	asNegative := func(s float64) float64 { return math.Exp(g * max(s+m, 0) * (s - m)) }
	return func(n metrix.Neighbors) (loss float64, nonzero int) {
		var positives, negatives float64
		for i, s := range n.S {
			positives += float64(n.Y[i]) * asPositive(s)
			negatives += float64(1-n.Y[i]) * asNegative(s)
		}
		if positives == 0 || negatives == 0 {
			return 0, 0
		}
		for i := range n.DS {
			s := n.S[i]
			// The exponent of asPositive has the derivative 2g(s - 1). That of asNegative has 2gs above -m, and 0 below.
			slope := negatives * float64(n.Y[i]) * asPositive(s) * 2 * g * (s - 1)
			if s > -m {
				slope += positives * float64(1-n.Y[i]) * asNegative(s) * 2 * g * s
			}
			n.DS[i] = slope / (1 + positives*negatives)
		}
		return math.Log1p(positives * negatives), 1
	}
}
