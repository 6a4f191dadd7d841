package xla

import (
	"cmp"

	"github.com/metrixml/metrix/metrix"
)

// The functions of this file compute nothing: they write the operations of a program, through the builder that terms embeds.
// t.do("add", a, b) writes an element-wise operation, t.constant(x, v) a tensor like x that is filled with v, and t.broadcast(x, like, 0)
// repeats a value for each anchor over the shape of like. A backwardFunc writes the backward pass: it takes the gradient with respect
// to a function's result, and returns that with respect to the similarities.

// terms has the candidates that anchors are compared with. Tensors are [anchors][candidates]. Those of mixed embeddings are
// [anchors][first rows][candidates].
type terms struct {
	*builder
	s      tensor // the similarities
	label  tensor // 1 for positives, lambda for mixes, and otherwise 0
	member tensor // 1 for the candidates that take part, and 0 for the others

	positiveColumns tensor // if form.listsPositives: [anchors][positives], the columns of each anchor's positives, padded with -1
	isAnchor        tensor // if form.listsPositives: marks the column of the anchor itself
	margin          tensor // [classes], if the loss has a margin for each class
}

// formula writes the loss of each anchor, and the backward pass to the similarities. The two factors multiply the positive and the
// negative part of the loss; see metrix.Loss.Factors.
type formula func(t terms, factors [2]tensor) (tensor, backwardFunc)

// pairSums is tau(sig+(SUM y rho+(s)) + sig-(SUM (1-y) rho-(s))), see package metrix. y is the label and tau is f.Outer. rho and sig are
// the Term and the Aggregate of f.Positive and f.Negative. With allInDenominator, the second sum has the weight 1 in place of 1-y.
func pairSums(f metrix.PairLoss, allInDenominator bool) formula {
	return func(t terms, factors [2]tensor) (tensor, backwardFunc) {
		others := t.member // the weights of the second sum
		if !allInDenominator {
			others = t.do("subtract", t.member, t.label)
		}
		p, positiveBackward := t.pairSum(f.Positive, t.label)
		n, negativeBackward := t.pairSum(f.Negative, others)
		y := t.do("add", t.do("multiply", p, factors[0]), t.do("multiply", n, factors[1]))
		zero := t.constant(y, 0)
		inner := y // the argument of tau; y becomes its result
		above := t.compare("GT", inner, zero)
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
			return t.do("add", positiveBackward(t.do("multiply", d, factors[0])), negativeBackward(t.do("multiply", d, factors[1])))
		}
	}
}

// pairSum writes sigma(SUM w rho(slope (s - shift))) for each anchor, in double precision. rho is f.Term: the identity, a hinge or an
// exponential. With TermDistanceHinge, the distance takes the place of s. The greatest exponent is factored out of sums of
// exponentials, which keeps them in range.
func (t terms) pairSum(f metrix.PairSum, w tensor) (tensor, backwardFunc) {
	s, distanceSlope := t.s, t.constant(t.s, 1)
	if f.Term == metrix.TermDistanceHinge {
		s, distanceSlope = t.distance(s)
	}
	x := t.scale(t.do("subtract", s, t.constant(s, f.Shift)), f.Slope)
	zero := t.constant(x, 0)
	// rho is rho(x), slope is its derivative, and top is the exponent that was factored out. They start as those of the identity.
	rho := x
	slope := t.constant(x, 1)
	top := t.constant(tensor{dtype: "f64", dims: x.dims[:1]}, 0) // one for each anchor
	switch f.Term {
	case metrix.TermHinge, metrix.TermDistanceHinge:
		rho = t.do("maximum", x, zero)
		slope = t.do("select", t.compare("GT", x, zero), distanceSlope, zero)
	case metrix.TermExp:
		// Only candidates with a weight count for the greatest exponent. The others may exceed it, so the exponents are capped at 0.
		greatest := t.reduceMax(t.do("select", t.compare("GT", w, zero), x, t.minusInfinity(x)), innerDims(x)...)
		greatest = t.do("maximum", greatest, t.constant(greatest, -1e30)) // the maximum of no terms would be -Inf
		rho = t.do("exponential", t.do("minimum", t.do("subtract", x, t.broadcast(greatest, x, 0)), zero))
		slope = rho
		top = t.convert("f64", greatest)
	}
	y, dy := t.sigma(f, t.sumPerAnchor(t.do("multiply", w, rho)), top)
	return y, func(d tensor) tensor {
		d = t.broadcast(t.convert("f32", t.scale(t.do("multiply", d, dy), f.Slope)), x, 0)
		return t.do("multiply", t.do("multiply", w, slope), d)
	}
}

// coincident is the squared distance below which two rows count as equal, as in package metrix.
const coincident = 1e-9

// distance writes sqrt(2 - 2s) of unit rows, with its derivative. Both are 0 for rows that are nearly equal.
func (t terms) distance(s tensor) (d, slope tensor) {
	squared := t.scale(t.do("subtract", t.constant(s, 1), s), 2)
	apart := t.compare("GE", squared, t.constant(s, coincident))
	d = t.do("sqrt", t.do("select", apart, squared, t.constant(s, 1)))
	zero := t.constant(s, 0)
	return t.do("select", apart, d, zero), t.do("select", apart, t.do("divide", t.constant(s, -1), d), zero)
}

// termsAbove returns form.nonZeroTerms for a metrix.PairLoss: the masks of the positive and the negative pairs whose hinge is above zero.
func termsAbove(f metrix.PairLoss) func(t terms) (positive, negative tensor) {
	side := func(t terms, f metrix.PairSum, w tensor) tensor {
		s := t.s
		if f.Term == metrix.TermDistanceHinge {
			s, _ = t.distance(s)
		}
		x, zero := t.scale(t.do("subtract", s, t.constant(s, f.Shift)), f.Slope), t.constant(s, 0)
		return t.do("and", t.compare("GT", x, zero), t.compare("GT", w, zero))
	}
	return func(t terms) (positive, negative tensor) {
		return side(t, f.Positive, t.label), side(t, f.Negative, t.do("subtract", t.member, t.label))
	}
}

// sigma applies f.Aggregate, times f.Scale, to sum * e^top. That is log x, log(1 + x), or else x itself. It also returns the
// derivative with respect to sum.
func (t terms) sigma(f metrix.PairSum, sum, top tensor) (y, dy tensor) {
	scale, zero := t.constant(sum, cmp.Or(f.Scale, 1)), t.constant(sum, 0)
	switch f.Aggregate {
	case metrix.AggregateLog:
		hasTerms := t.compare("GT", sum, zero)
		y = t.do("multiply", scale, t.do("add", top, t.do("log", sum)))
		return t.do("select", hasTerms, y, zero), t.do("select", hasTerms, t.do("divide", scale, sum), zero)
	case metrix.AggregateLog1p: // 1 + sum e^top = e^up (e^-up + sum e^(top-up))
		up := t.do("maximum", top, zero)
		rest := t.do("exponential", t.do("subtract", top, up))
		inner := t.do("add", t.do("exponential", t.do("negate", up)), t.do("multiply", sum, rest))
		return t.do("multiply", scale, t.do("add", up, t.do("log", inner))), t.do("divide", t.do("multiply", scale, rest), inner)
	}
	factor := t.do("multiply", scale, t.do("exponential", top))
	return t.do("multiply", factor, sum), factor
}

// innerDims returns the indices of all dimensions of x except the first, which is the anchors'.
func innerDims(x tensor) []int { return []int{1, 2}[:len(x.dims)-1] }

// sumPerAnchor adds up what belongs to each anchor, in double precision.
func (t terms) sumPerAnchor(x tensor) tensor { return t.sum(t.convert("f64", x), innerDims(x)...) }

// similarityMap writes a function of similarities, with the backward pass.
type similarityMap func(t terms) (tensor, backwardFunc)

// identityMap is the similarityMap that leaves the similarities unchanged.
func identityMap(t terms) (tensor, backwardFunc) { return t.s, func(d tensor) tensor { return d } }

// softmaxOfPositives is SUM_p y_p log(1 + SUM_n (1 - y_n) e^{(s_n - withMargin(s_p))/temperature}). It is the loss of NT-Xent, CosFace
// and ArcFace, which differ in the margin that they apply to the similarities of the positives.
func softmaxOfPositives(temperature float64, withMargin similarityMap) form {
	// The loss is SUM_p y softplus(x), with x = log SUM_n (1 - y_n) e^{s_n/temperature} - withMargin(s_p)/temperature. exponents
	// writes x and y for every candidate p, and the backward pass from x to the similarities.
	exponents := func(t terms) (x, y tensor, backward backwardFunc) {
		negatives := t.do("subtract", t.member, t.label)
		logSumExp, logSumExpBackward := t.pairSum(exponentials(temperature), negatives)
		withMargins, marginBackward := withMargin(t)
		x = t.do("subtract", t.broadcast(t.convert("f32", logSumExp), t.s, 0), t.scale(withMargins, 1/temperature))
		// An anchor without negatives has no loss.
		hasNegative := t.compare("GT", t.sumPerAnchor(negatives), t.constant(logSumExp, 0))
		y = t.do("multiply", t.label, t.broadcast(t.convert("f32", hasNegative), t.s, 0))
		return x, y, func(dx tensor) tensor {
			return t.do("subtract", logSumExpBackward(t.sumPerAnchor(dx)), t.scale(marginBackward(dx), 1/temperature))
		}
	}
	return form{
		formula: func(t terms, factors [2]tensor) (tensor, backwardFunc) {
			x, y, backward := exponents(t)
			value := t.do("multiply", t.sumPerAnchor(t.do("multiply", y, t.softplus(x))), factors[0])
			return value, func(d tensor) tensor {
				d = t.broadcast(t.convert("f32", t.do("multiply", d, factors[0])), x, 0)
				return backward(t.do("multiply", d, t.do("multiply", y, t.do("logistic", x))))
			}
		},
		nonZeroTerms: func(t terms) (positive, negative tensor) {
			x, y, _ := exponents(t)
			positive = t.do("and", t.softplusAbove(x), t.compare("GT", y, t.constant(y, 0)))
			return positive, t.literal(positive, "false") // This loss has no negative part.
		},
	}
}

// softplus is log(1 + e^x).
func (t terms) softplus(x tensor) tensor {
	return t.do("add", t.do("maximum", x, t.constant(x, 0)), t.do("log_plus_one", t.do("exponential", t.do("negate", t.do("abs", x)))))
}

// softplusAbove says where the host's softplus, which is in double precision, is above zero. e^x underflows to 0 near x = -745.
func (t terms) softplusAbove(x tensor) tensor { return t.compare("GT", x, t.constant(x, -745)) }

// exponentials is log SUM w e^{s/temperature}.
func exponentials(temperature float64) metrix.PairSum {
	return metrix.PairSum{Term: metrix.TermExp, Slope: 1 / temperature, Aggregate: metrix.AggregateLog}
}

// supervisedContrast is the mean over positives of log SUM_x e^{s_x/temperature} - s_p/temperature.
func supervisedContrast(temperature float64) formula {
	return func(t terms, factors [2]tensor) (tensor, backwardFunc) {
		logSumExp, logSumExpBackward := t.pairSum(exponentials(temperature), t.member)
		positiveCount := t.sumPerAnchor(t.label)
		zero := t.constant(positiveCount, 0)
		hasPositive := t.compare("GT", positiveCount, zero)
		positiveWeight := t.do("select", hasPositive, t.do("divide", factors[0], positiveCount), zero)
		mean := t.scale(t.do("multiply", t.sumPerAnchor(t.do("multiply", t.label, t.s)), positiveWeight), 1/temperature)
		anchorWeight := t.do("select", hasPositive, factors[0], zero)
		return t.do("subtract", t.do("multiply", logSumExp, anchorWeight), mean), func(d tensor) tensor {
			dPositive := t.broadcast(t.convert("f32", t.scale(t.do("multiply", d, positiveWeight), 1/temperature)), t.s, 0)
			return t.do("subtract", logSumExpBackward(t.do("multiply", d, anchorWeight)), t.do("multiply", t.label, dPositive))
		}
	}
}
