package xla

import "math"

// This file has the margins of the losses with proxies. The similarities t.s are cosines, of the shape [anchors][candidates]. A
// similarityMap writes a function of them, and returns it with its backward pass, which takes the gradient d of the result.

// subtractMargin subtracts a margin from the similarities, as CosFace does.
func subtractMargin(margin float64) similarityMap {
	return func(t pairTable) (tensor, backwardFunc) {
		return t.do("subtract", t.s, t.constant(t.s, margin)), func(d tensor) tensor { return d }
	}
}

// sines returns sin m, cos m and m sin m for the angular margin m of each candidate.
type sines func(t pairTable) (sin, cos, mSin tensor)

// sameMargin returns the sines of one margin for all classes.
func sameMargin(m float64) sines {
	sin, cos := math.Sincos(m)
	return func(t pairTable) (_, _, _ tensor) {
		return t.constant(t.s, sin), t.constant(t.s, cos), t.constant(t.s, m*sin)
	}
}

// marginOfClass is the sines of t.margin, which has a margin for each class.
func marginOfClass(t pairTable) (sin, cos, mSin tensor) {
	m := t.broadcast(t.margin, t.s, 1)
	sin = t.do("sine", m)
	return sin, t.do("cosine", m), t.do("multiply", m, sin)
}

// widerAngle maps s = cos a to cos(a + m) = s cos m - sin a sin m, as ArcFace does. Where a + m would exceed pi, it continues as the
// line s - m sin m.
func widerAngle(marginSines sines) similarityMap {
	return func(t pairTable) (tensor, backwardFunc) {
		s := t.s
		sin, cos, mSin := marginSines(t)
		// sin a is sqrt(1 - s^2). It is kept above 0, since the slope divides by it.
		sinAngle := t.do("sqrt", t.do("maximum", t.do("subtract", t.constant(s, 1), t.do("multiply", s, s)), t.constant(s, 1e-12)))
		beyond := t.compare("LE", s, t.do("negate", cos)) // a + m >= pi
		line := t.do("subtract", s, mSin)
		widened := t.do("subtract", t.do("multiply", s, cos), t.do("multiply", sinAngle, sin))
		y := t.do("select", beyond, line, widened)
		return y, func(d tensor) tensor {
			slope := t.do("add", cos, t.do("multiply", t.do("divide", s, sinAngle), sin)) // derivative of widened by s
			return t.do("multiply", d, t.do("select", beyond, t.constant(s, 1), slope))
		}
	}
}

// nearestOf returns a form that gives f only the most similar proxy of each class. Each class has centers adjacent proxies.
// A form describes a loss, and its formula writes the loss with the backward pass. The other proxies get no gradient.
func nearestOf(centers int, f form) form {
	inner := f.formula
	f.formula = func(t pairTable, factors [2]tensor) (tensor, backwardFunc) {
		byClass := tensor{dims: []int{t.s.dims[0], t.s.dims[1] / centers, centers}} // only a shape: [anchors][classes][centers]
		s := t.reshape(t.s, byClass.dims...)
		nearest, zero := t.firstMaxMask(s), t.constant(s, 0)
		// ofNearest keeps, of the values of each class, that of its nearest proxy.
		ofNearest := func(x tensor) tensor { return t.sum(t.do("select", nearest, t.reshape(x, byClass.dims...), zero), 2) }
		perClass := pairTable{builder: t.builder, s: ofNearest(t.s), label: ofNearest(t.label), member: ofNearest(t.member), margin: t.margin}
		y, backward := inner(perClass, factors)
		return y, func(d tensor) tensor {
			return t.reshape(t.do("select", nearest, t.broadcast(backward(d), byClass, 0, 1), zero), t.s.dims...)
		}
	}
	return f
}
