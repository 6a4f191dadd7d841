package xla

import "math"

// subtractMargin subtracts a margin from the similarities, as CosFace does.
func subtractMargin(margin float64) similarityMap {
	return func(t terms) (tensor, backwardFunc) {
		return t.do("subtract", t.s, t.constant(t.s, margin)), func(d tensor) tensor { return d }
	}
}

// sines returns sin m, cos m and m sin m for the angular margin m of each candidate.
type sines func(t terms) (sin, cos, fall tensor)

func sameMargin(m float64) sines {
	sin, cos := math.Sincos(m)
	return func(t terms) (_, _, _ tensor) {
		return t.constant(t.s, sin), t.constant(t.s, cos), t.constant(t.s, m*sin)
	}
}

func marginOfClass(t terms) (sin, cos, fall tensor) {
	m := t.broadcast(t.margin, t.s, 1)
	sin = t.do("sine", m)
	return sin, t.do("cosine", m), t.do("multiply", m, sin)
}

// widerAngle maps s = cos t to cos(t + m), as ArcFace does. Where t + m would exceed pi, it continues as the line s - m sin m.
func widerAngle(marginSines sines) similarityMap {
	return func(t terms) (tensor, backwardFunc) {
		s := t.s
		sin, cos, fall := marginSines(t)
		sine := t.do("sqrt", t.do("maximum", t.do("subtract", t.constant(s, 1), t.do("multiply", s, s)), t.constant(s, 1e-12)))
		beyond := t.compare("LE", s, t.do("negate", cos))
		y := t.do("select", beyond, t.do("subtract", s, fall), t.do("subtract", t.do("multiply", s, cos), t.do("multiply", sine, sin)))
		return y, func(d tensor) tensor {
			slope := t.do("add", cos, t.do("multiply", t.do("divide", s, sine), sin))
			return t.do("multiply", d, t.do("select", beyond, t.constant(s, 1), slope))
		}
	}
}

// nearestOf returns a form that gives f only the most similar proxy of each class. Each class has centers adjacent proxies.
func nearestOf(centers int, f form) form {
	inner := f.formula
	f.formula = func(t terms, factors [2]tensor) (tensor, backwardFunc) {
		byClass := tensor{dims: []int{t.s.dims[0], t.s.dims[1] / centers, centers}}
		s := t.reshape(t.s, byClass.dims...)
		nearest, zero := t.firstMaxMask(s), t.constant(s, 0)
		ofNearest := func(x tensor) tensor { return t.sum(t.do("select", nearest, t.reshape(x, byClass.dims...), zero), 2) }
		y, toNearest := inner(terms{builder: t.builder, s: ofNearest(t.s), label: ofNearest(t.label), member: ofNearest(t.member), margin: t.margin}, factors)
		return y, func(d tensor) tensor {
			return t.reshape(t.do("select", nearest, t.broadcast(toNearest(d), byClass, 0, 1), zero), t.s.dims...)
		}
	}
	return f
}
