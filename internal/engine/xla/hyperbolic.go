package xla

import "math"

// minusPoincareDistance is minus the distance of the Poincaré ball, see package metrix. c is the ball's curvature, r is the radius of
// the embeddings, and s is their cosine similarity. With q = tanh(sqrt(c) r)^2 and x = 2q (1-s) / (1-q)^2 it is
//
//	-2/sqrt(c) arsinh( sqrt(x) )
//
// In this form, single precision is accurate to its last digits. The result writes this function of the similarities t.s.
func minusPoincareDistance(c, r float64) similarityMap {
	root := math.Sqrt(c)
	// q is kept below 1, where the distance would be infinite.
	q := min(math.Pow(math.Tanh(root*r), 2), 1-2e-3)
	stretch := 2 * q / (1 - q) / (1 - q)
	return func(t pairTable) (tensor, backwardFunc) {
		one, zero := t.constant(t.s, 1), t.constant(t.s, 0)
		oneMinusS := t.do("subtract", one, t.s)
		// Rows that nearly coincide get the distance 0 and no gradient, since the root has no derivative there.
		apart := t.compare("GE", oneMinusS, t.constant(oneMinusS, coincident/2))
		x := t.scale(t.do("select", apart, oneMinusS, one), stretch)
		// arsinh(v) is log(v + w), which is written as log(1 + v + x/(w + 1)) to stay accurate for small x.
		v, w := t.do("sqrt", x), t.do("sqrt", t.do("add", x, one))
		y := t.scale(t.do("log_plus_one", t.do("add", v, t.do("divide", x, t.do("add", w, one)))), -2/root)
		return t.do("select", apart, y, zero), func(d tensor) tensor {
			// The derivative with respect to s is stretch / (sqrt(c) v w).
			slope := t.do("divide", t.constant(x, stretch/root), t.do("multiply", v, w))
			return t.do("multiply", d, t.do("select", apart, slope, zero))
		}
	}
}

// mapSimilarities returns a form that applies f to the similarities, and then inner to the result.
func mapSimilarities(f similarityMap, inner form) form {
	return form{
		formula: func(t pairTable, factors [2]tensor) (tensor, backwardFunc) {
			mapped, backwardOfMap := f(t)
			t.s = mapped
			y, backwardOfInner := inner.formula(t, factors)
			return y, func(d tensor) tensor { return backwardOfMap(backwardOfInner(d)) }
		},
		nonZeroSummands: func(t pairTable) (positive, negative tensor) {
			t.s, _ = f(t)
			return inner.nonZeroSummands(t)
		},
	}
}
