package xla

import (
	"cmp"

	"github.com/metrixml/metrix/metrix"
)

// terms has the candidates that anchors are compared with, as tensors whose first dimension is the anchors. s has the similarities.
// label is 1 for positives, 0 for negatives, and lambda for mixes. member is 1 for the candidates that take part, and 0 for the
// others, whose label is 0 too.
type terms struct {
	*builder
	s, label, member tensor
	at               tensor // if form.lists: the columns of each anchor's positives, padded with -1
	itself           tensor // if form.lists: which column is the anchor itself
	margin           tensor // the margin of each class, if the loss has such margins
}

// formula writes the loss of each anchor, and the backward pass to the similarities. The two factors multiply the positive and the
// negative part of the loss; see metrix.Loss.Factors.
type formula func(t terms, factors [2]tensor) (tensor, back)

// sums is tau(sig+(SUM y rho+(s)) + sig-(SUM (1-y) rho-(s))), see package metrix. y is the label and tau is f.Outer. rho and sig are
// the Term and the Aggregate of f.Positive and f.Negative. With allInDenominator, the second sum has the weight 1 in place of 1-y.
func sums(f metrix.PairLoss, allInDenominator bool) formula {
	return func(t terms, factors [2]tensor) (tensor, back) {
		others := t.member
		if !allInDenominator {
			others = t.do("subtract", t.member, t.label)
		}
		p, byPositive := t.fold(f.Positive, t.label)
		n, byNegative := t.fold(f.Negative, others)
		y := t.do("add", t.do("multiply", p, factors[0]), t.do("multiply", n, factors[1]))
		zero := t.number(y, 0)
		inner, above := y, t.compare("GT", y, zero)
		switch f.Outer {
		case metrix.OuterHinge:
			y = t.do("select", above, y, zero)
		case metrix.OuterSoftplus:
			y = t.softplus(y)
		}
		return y, func(d tensor) tensor {
			switch f.Outer {
			case metrix.OuterHinge:
				d = t.do("select", above, d, zero)
			case metrix.OuterSoftplus:
				d = t.do("multiply", d, t.do("logistic", inner))
			}
			return t.do("add", byPositive(t.do("multiply", d, factors[0])), byNegative(t.do("multiply", d, factors[1])))
		}
	}
}

// fold writes sigma(SUM w rho(slope (s - shift))) for each anchor, in double precision. rho is f.Term: the identity, a hinge or an
// exponential. With TermDistanceHinge, the distance takes the place of s. The greatest exponent is factored out of sums of
// exponentials, which keeps them in range.
func (t terms) fold(f metrix.PairSum, w tensor) (tensor, back) {
	s, byDistance := t.s, t.number(t.s, 1)
	if f.Term == metrix.TermDistanceHinge {
		s, byDistance = t.distance(s)
	}
	x := t.scale(t.do("subtract", s, t.number(s, f.Shift)), f.Slope)
	zero := t.number(x, 0)
	// v is rho(x), slope is its derivative, and top is the exponent that was factored out. They start as those of the identity.
	v, slope, top := x, t.number(x, 1), t.number(tensor{kind: "f64", dims: x.dims[:1]}, 0)
	switch f.Term {
	case metrix.TermHinge, metrix.TermDistanceHinge:
		v, slope = t.do("maximum", x, zero), t.do("select", t.compare("GT", x, zero), byDistance, zero)
	case metrix.TermExp:
		greatest := t.largest(t.do("select", t.compare("GT", w, zero), x, t.lowest(x)), innerDims(x)...)
		greatest = t.do("maximum", greatest, t.number(greatest, -1e30)) // the maximum of no terms would be -Inf
		v = t.do("exponential", t.do("minimum", t.do("subtract", x, t.spread(greatest, x, 0)), zero))
		slope, top = v, t.as("f64", greatest)
	}
	y, dy := t.sigma(f, t.total(t.do("multiply", w, v)), top)
	return y, func(d tensor) tensor {
		d = t.spread(t.as("f32", t.scale(t.do("multiply", d, dy), f.Slope)), x, 0)
		return t.do("multiply", t.do("multiply", w, slope), d)
	}
}

// coincident is the squared distance below which two rows count as equal, as in package metrix.
const coincident = 1e-9

// distance writes sqrt(2 - 2s) of unit rows, with its derivative. Both are 0 for rows that are nearly equal.
func (t terms) distance(s tensor) (d, slope tensor) {
	squared := t.scale(t.do("subtract", t.number(s, 1), s), 2)
	apart := t.compare("GE", squared, t.number(s, coincident))
	d = t.do("sqrt", t.do("select", apart, squared, t.number(s, 1)))
	zero := t.number(s, 0)
	return t.do("select", apart, d, zero), t.do("select", apart, t.do("divide", t.number(s, -1), d), zero)
}

// termsAbove returns form.above for a metrix.PairLoss: the masks of the positive and the negative pairs whose hinge is above zero.
func termsAbove(f metrix.PairLoss) func(t terms) (positive, negative tensor) {
	side := func(t terms, f metrix.PairSum, w tensor) tensor {
		s := t.s
		if f.Term == metrix.TermDistanceHinge {
			s, _ = t.distance(s)
		}
		x, zero := t.scale(t.do("subtract", s, t.number(s, f.Shift)), f.Slope), t.number(s, 0)
		return t.do("and", t.compare("GT", x, zero), t.compare("GT", w, zero))
	}
	return func(t terms) (positive, negative tensor) {
		return side(t, f.Positive, t.label), side(t, f.Negative, t.do("subtract", t.member, t.label))
	}
}

// sigma applies the outer function of the positive or negative side to sum * e^top. It also returns the derivative with respect to sum.
func (t terms) sigma(f metrix.PairSum, sum, top tensor) (y, dy tensor) {
	scale, zero := t.number(sum, cmp.Or(f.Scale, 1)), t.number(sum, 0)
	switch f.Aggregate {
	case metrix.AggregateLog:
		some := t.compare("GT", sum, zero)
		y = t.do("multiply", scale, t.do("add", top, t.do("log", sum)))
		return t.do("select", some, y, zero), t.do("select", some, t.do("divide", scale, sum), zero)
	case metrix.AggregateLog1p: // 1 + sum e^top = e^up (e^-up + sum e^(top-up))
		up := t.do("maximum", top, zero)
		rest := t.do("exponential", t.do("subtract", top, up))
		inner := t.do("add", t.do("exponential", t.do("negate", up)), t.do("multiply", sum, rest))
		return t.do("multiply", scale, t.do("add", up, t.do("log", inner))), t.do("divide", t.do("multiply", scale, rest), inner)
	}
	scale = t.do("multiply", scale, t.do("exponential", top))
	return t.do("multiply", scale, sum), scale
}

// innerDims returns the indices of all dimensions of x except the first, which is the anchors'.
func innerDims(x tensor) []int { return []int{1, 2}[:len(x.dims)-1] }

// total adds up what belongs to each anchor, in double precision.
func (t terms) total(x tensor) tensor { return t.sum(t.as("f64", x), innerDims(x)...) }

// adjust writes a function of similarities, with the backward pass.
type adjust func(t terms) (tensor, back)

// asTheyAre is the adjust that leaves the similarities unchanged.
func asTheyAre(t terms) (tensor, back) { return t.s, func(d tensor) tensor { return d } }

// softmaxOfPositives is SUM_p y_p log(1 + SUM_n (1 - y_n) e^{(s_n - own(s_p))/t}). t is the temperature, and own applies a margin to
// the similarities of the positives. The result has the formula, and in above the masks of the positive and the negative terms that are
// above zero, which a mean over the non-zero terms counts.
func softmaxOfPositives(t float64, own adjust) form {
	// exponents returns the exponent x of each candidate as a positive, with its weight y.
	exponents := func(of terms) (x, y tensor, toTerms back) {
		others := of.do("subtract", of.member, of.label)
		level, byLevel := of.fold(exponentials(t), others)
		mine, byMine := own(of)
		x = of.do("subtract", of.spread(of.as("f32", level), of.s, 0), of.scale(mine, 1/t))
		// An anchor without negatives has no loss.
		some := of.compare("GT", of.total(others), of.number(level, 0))
		y = of.do("multiply", of.label, of.spread(of.as("f32", some), of.s, 0))
		return x, y, func(dx tensor) tensor {
			return of.do("subtract", byLevel(of.total(dx)), of.scale(byMine(dx), 1/t))
		}
	}
	return form{
		formula: func(of terms, factors [2]tensor) (tensor, back) {
			x, y, toTerms := exponents(of)
			value := of.do("multiply", of.total(of.do("multiply", y, of.softplus(x))), factors[0])
			return value, func(d tensor) tensor {
				d = of.spread(of.as("f32", of.do("multiply", d, factors[0])), x, 0)
				return toTerms(of.do("multiply", d, of.do("multiply", y, of.do("logistic", x))))
			}
		},
		above: func(of terms) (positive, negative tensor) {
			x, y, _ := exponents(of)
			positive = of.do("and", of.softplusAbove(x), of.compare("GT", y, of.number(y, 0)))
			return positive, of.fill(positive, "false")
		},
	}
}

// softplus is log(1 + e^x).
func (t terms) softplus(x tensor) tensor {
	return t.do("add", t.do("maximum", x, t.number(x, 0)), t.do("log_plus_one", t.do("exponential", t.do("negate", t.do("abs", x)))))
}

// softplusAbove says where the host's softplus, which is in double precision, is above zero. e^x underflows to 0 near x = -745.
func (t terms) softplusAbove(x tensor) tensor { return t.compare("GT", x, t.number(x, -745)) }

// exponentials is log SUM w e^{s/t}.
func exponentials(t float64) metrix.PairSum {
	return metrix.PairSum{Term: metrix.TermExp, Slope: 1 / t, Aggregate: metrix.AggregateLog}
}

// supervisedContrast is the mean over positives of log SUM_x e^{s_x/t} - s_p/t.
func supervisedContrast(t float64) formula {
	return func(of terms, factors [2]tensor) (tensor, back) {
		level, byLevel := of.fold(exponentials(t), of.member)
		weight := of.total(of.label)
		zero := of.number(weight, 0)
		some := of.compare("GT", weight, zero)
		share := of.do("select", some, of.do("divide", factors[0], weight), zero)
		mean := of.scale(of.do("multiply", of.total(of.do("multiply", of.label, of.s)), share), 1/t)
		all := of.do("select", some, factors[0], zero)
		return of.do("subtract", of.do("multiply", level, all), mean), func(d tensor) tensor {
			each := of.spread(of.as("f32", of.scale(of.do("multiply", d, share), 1/t)), of.s, 0)
			return of.do("subtract", byLevel(of.do("multiply", d, all)), of.do("multiply", of.label, each))
		}
	}
}
