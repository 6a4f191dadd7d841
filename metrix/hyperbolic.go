package metrix

import (
	"math"
	"slices"
)

// ntXentHyperbolic is nt_xent on minus the distance of the Poincaré ball, the loss of hyperbolic vision transformers (Ermolov et
// al. 2022). The authors clip embeddings to the length "radius" before mapping them into the ball. No gradient changes the length of
// a clipped embedding, so all embeddings soon lie on that sphere, where the distance is a function of the cosine. Here they lie
// on the sphere from the start.
func ntXentHyperbolic() Row {
	return Row{
		Name: "nt_xent_hyperbolic",
		// A constant is its name, its default, and its least and greatest value.
		Constants:  []Constant{positiveConstant("temperature", 0.2), {"curvature", 0.1, 1e-6, 100}, {"radius", 2.3, 1e-3, 100}},
		Reductions: []Reduction{MeanOverTerms, MeanOverAnchors, MeanOverNonZero},
		Build: func(f *Form, c map[string]float64) {
			f.Listwise = mapSimilarities(nearness(c["curvature"], c["radius"]), softmaxOfPositives(c["temperature"], Line(1, 0)))
		},
	}
}

// nearness is minus the distance of two points of the Poincaré ball of curvature -c that the exponential map at 0 makes of
// vectors of length r. With q = tanh^2(sqrt(c) r) and the cosine s it is
//
//	-2/sqrt(c) artanh( sqrt( 2q (1-s) / (1 - 2qs + q^2) ) )
func nearness(c, r float64) Scalar {
	root := math.Sqrt(c)
	q := math.Tanh(root*r) * math.Tanh(root*r)
	q = min(q, 1-2e-3) // the same distance from the boundary as the authors keep
	return func(s float64) (y, dy float64) {
		// The distance of equal rows is 0, and has no derivative.
		if 2-2*s < coincidentBelow {
			return 0, 0
		}
		denominator := 1 - 2*q*s + q*q
		u := math.Sqrt(2 * q * (1 - s) / denominator)
		return -2 / root * math.Atanh(u), 2 / root * q / (u * denominator)
	}
}

// mapSimilarities returns a Listwise that applies f to every similarity, and then computes the loss l.
func mapSimilarities(f Scalar, l *Listwise) *Listwise {
	mapped, inner := *l, l.Loss
	mapped.Loss = func(n Neighbors) (value float64, nonzero int) {
		slopes := make([]float64, len(n.S))
		n.S = slices.Clone(n.S)
		for i, s := range n.S {
			n.S[i], slopes[i] = f(s)
		}
		value, nonzero = inner(n)
		for i := range n.DS {
			n.DS[i] *= slopes[i]
		}
		return value, nonzero
	}
	return &mapped
}
