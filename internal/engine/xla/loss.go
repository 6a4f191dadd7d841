package xla

import (
	"cmp"

	"github.com/metrixml/metrix/metrix"
)

// The functions of this file compute nothing: they write the operations of a program, through the builder that pairTable embeds.
// t.do("add", a, b) writes an element-wise operation, t.constant(x, v) a tensor like x that is filled with v, and t.broadcast(x, like, 0)
// repeats a value for each anchor over the shape of like. A backwardFunc writes the backward pass: it takes the gradient with respect
// to a function's result, and returns that with respect to the similarities.
//
// t.scale(x, v) multiplies by a number, t.compare("GT", a, b) writes the mask of a > b, and t.do("select", mask, a, b) takes a where the
// mask holds and b elsewhere. Values for each candidate are f32. Values for each anchor, such as the loss and its factors, are f64.

// pairTable has the candidates that anchors are compared with. Tensors are [anchors][candidates]. Those of mixed embeddings are
// [anchors][first rows][candidates], since a mix is identified by its first row and its partner. label never exceeds member, and
// member - label is the weight of a candidate as a negative.
type pairTable struct {
	*builder
	s      tensor // the similarities
	label  tensor // 1 for positives, lambda for mixes, and otherwise 0
	member tensor // 1 for the candidates that take part, and 0 for the others

	// Only the losses of other files read these fields.
	positiveColumns tensor // if form.listsPositives: [anchors][positives], the columns of each anchor's positives, padded with -1
	isAnchor        tensor // if form.listsPositives: marks the column of the anchor itself
	margin          tensor // [classes], if the loss has a margin for each class
}

// formula writes the loss of each anchor, and the backward pass to the similarities. The two factors multiply the positive and the
// negative part of the loss, in this order. They turn sums into the means that the loss asks for (metrix.Loss.Factors).
type formula func(t pairTable, factors [2]tensor) (tensor, backwardFunc)

// pairLossFormula returns the formula of a loss that is given as data:
//
//	f.Outer(factors[0] pairSum(f.Positive, label) + factors[1] pairSum(f.Negative, member - label))
//
// f.Outer is a hinge, a softplus, or else the identity. With allInDenominator, the second sum takes all members, including the positives.
func pairLossFormula(f metrix.PairLoss, allInDenominator bool) formula {
	return func(t pairTable, factors [2]tensor) (tensor, backwardFunc) {
		negativeWeights := t.member
		if !allInDenominator {
			negativeWeights = t.do("subtract", t.member, t.label)
		}
		positivePart, positiveBackward := t.pairSum(f.Positive, t.label)
		negativePart, negativeBackward := t.pairSum(f.Negative, negativeWeights)
		loss := t.do("add", t.do("multiply", positivePart, factors[0]), t.do("multiply", negativePart, factors[1]))
		zero := t.constant(loss, 0)
		inner := loss // inner keeps the argument of f.Outer for the backward pass.
		above := t.compare("GT", inner, zero)
		switch f.Outer {
		case metrix.OuterHinge:
			loss = t.do("select", above, loss, zero)
		case metrix.OuterSoftplus:
			loss = t.softplus(loss)
		}
		return loss, func(d tensor) tensor {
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

// pairSum writes f.Scale f.Aggregate(SUM w rho(f.Slope (s - f.Shift))) for each anchor, in double precision. w has the weight of each
// candidate. rho is f.Term: the identity, a hinge or an exponential. With TermDistanceHinge, the distance takes the place of s. The
// greatest exponent is factored out of sums of exponentials, which keeps them in range.
func (t pairTable) pairSum(f metrix.PairSum, w tensor) (tensor, backwardFunc) {
	s, distanceDerivative := t.s, t.constant(t.s, 1)
	if f.Term == metrix.TermDistanceHinge {
		s, distanceDerivative = t.distance(s)
	}
	x := t.scale(t.do("subtract", s, t.constant(s, f.Shift)), f.Slope)
	zero := t.constant(x, 0)
	// The next three tensors start as those of the identity. rhoDerivative includes the derivative of the distance, but not f.Slope.
	rho := x
	rhoDerivative := t.constant(x, 1)
	factoredExponent := t.constant(tensor{dtype: "f64", dims: x.dims[:1]}, 0) // The literal only gives the type: one f64 for each anchor.
	switch f.Term {
	case metrix.TermHinge, metrix.TermDistanceHinge:
		rho = t.do("maximum", x, zero)
		rhoDerivative = t.do("select", t.compare("GT", x, zero), distanceDerivative, zero)
	case metrix.TermExp:
		// Only candidates with a weight count for the greatest exponent. The others may exceed it, so the exponents are capped at 0.
		greatest := t.reduceMax(t.do("select", t.compare("GT", w, zero), x, t.minusInfinity(x)), innerDims(x)...)
		greatest = t.do("maximum", greatest, t.constant(greatest, -1e30)) // the maximum of no terms would be -Inf
		rho = t.do("exponential", t.do("minimum", t.do("subtract", x, t.broadcast(greatest, x, 0)), zero))
		rhoDerivative = rho
		factoredExponent = t.convert("f64", greatest)
	}
	y, aggregateDerivative := t.applyAggregate(f, t.sumPerAnchor(t.do("multiply", w, rho)), factoredExponent)
	return y, func(d tensor) tensor {
		// The chain rule multiplies first by the factors that an anchor's candidates share, and then by those of each candidate.
		d = t.broadcast(t.convert("f32", t.scale(t.do("multiply", d, aggregateDerivative), f.Slope)), x, 0)
		return t.do("multiply", t.do("multiply", w, rhoDerivative), d)
	}
}

// coincident is the squared distance below which two rows count as equal, as in package metrix.
const coincident = 1e-9

// distance writes sqrt(2 - 2s) of unit rows, with its derivative. Both are 0 for rows that are nearly equal.
func (t pairTable) distance(s tensor) (d, derivative tensor) {
	squared := t.scale(t.do("subtract", t.constant(s, 1), s), 2)
	apart := t.compare("GE", squared, t.constant(s, coincident))
	d = t.do("sqrt", t.do("select", apart, squared, t.constant(s, 1))) // The 1 keeps the root and the division finite.
	zero := t.constant(s, 0)
	return t.do("select", apart, d, zero), t.do("select", apart, t.do("divide", t.constant(s, -1), d), zero)
}

// nonZeroPairTerms returns a function that writes the masks of the positive and the negative pairs whose hinge is above zero. A loss
// that averages over its non-zero summands counts them.
func nonZeroPairTerms(f metrix.PairLoss) func(t pairTable) (positive, negative tensor) {
	maskOf := func(t pairTable, part metrix.PairSum, w tensor) tensor {
		s := t.s
		if part.Term == metrix.TermDistanceHinge {
			s, _ = t.distance(s)
		}
		x, zero := t.scale(t.do("subtract", s, t.constant(s, part.Shift)), part.Slope), t.constant(s, 0)
		return t.do("and", t.compare("GT", x, zero), t.compare("GT", w, zero))
	}
	return func(t pairTable) (positive, negative tensor) {
		return maskOf(t, f.Positive, t.label), maskOf(t, f.Negative, t.do("subtract", t.member, t.label))
	}
}

// applyAggregate writes y = f.Scale f.Aggregate(x) for x = sum e^top, where top is the exponent that was factored out of the sum.
// f.Aggregate is log x, log(1 + x), or else x itself, and an f.Scale of 0 means 1. dy is the derivative of y with respect to sum.
func (t pairTable) applyAggregate(f metrix.PairSum, sum, top tensor) (y, dy tensor) {
	scale, zero := t.constant(sum, cmp.Or(f.Scale, 1)), t.constant(sum, 0)
	switch f.Aggregate {
	case metrix.AggregateLog:
		hasTerms := t.compare("GT", sum, zero)
		y = t.do("multiply", scale, t.do("add", top, t.do("log", sum)))
		return t.do("select", hasTerms, y, zero), t.do("select", hasTerms, t.do("divide", scale, sum), zero)
	case metrix.AggregateLog1p: // 1 + sum e^top = e^up (e^-up + sum e^(top-up)), in which no exponent is positive.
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
func (t pairTable) sumPerAnchor(x tensor) tensor { return t.sum(t.convert("f64", x), innerDims(x)...) }

// similarityMap writes a function of similarities, with the backward pass.
type similarityMap func(t pairTable) (tensor, backwardFunc)

// identityMap is the similarityMap that leaves the similarities unchanged.
func identityMap(t pairTable) (tensor, backwardFunc) { return t.s, func(d tensor) tensor { return d } }

// softmaxOfPositives is SUM_p y_p log(1 + SUM_n (1 - y_n) e^{(s_n - withMargin(s_p))/temperature}). It is the loss of NT-Xent, CosFace
// and ArcFace, which differ in the margin that they apply to the similarities of the positives. y is the label. The form that it
// returns has the formula, and a function that writes the masks of the summands above zero.
func softmaxOfPositives(temperature float64, withMargin similarityMap) form {
	// The loss is SUM_p y softplus(x), with x = log SUM_n (1 - y_n) e^{s_n/temperature} - withMargin(s_p)/temperature. exponents
	// writes x and y for every candidate p, and the backward pass from x to the similarities.
	exponents := func(t pairTable) (x, y tensor, backward backwardFunc) {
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
		formula: func(t pairTable, factors [2]tensor) (tensor, backwardFunc) {
			x, y, backward := exponents(t)
			value := t.do("multiply", t.sumPerAnchor(t.do("multiply", y, t.softplus(x))), factors[0])
			return value, func(d tensor) tensor {
				d = t.broadcast(t.convert("f32", t.do("multiply", d, factors[0])), x, 0)
				return backward(t.do("multiply", d, t.do("multiply", y, t.do("logistic", x))))
			}
		},
		nonZeroSummands: func(t pairTable) (positive, negative tensor) {
			x, y, _ := exponents(t)
			positive = t.do("and", t.softplusAbove(x), t.compare("GT", y, t.constant(y, 0)))
			return positive, t.literal(positive, "false") // This loss has no negative part.
		},
	}
}

// softplus is log(1 + e^x).
func (t pairTable) softplus(x tensor) tensor {
	return t.do("add", t.do("maximum", x, t.constant(x, 0)), t.do("log_plus_one", t.do("exponential", t.do("negate", t.do("abs", x)))))
}

// softplusAbove says where the host's softplus, which is in double precision, is above zero. e^x underflows to 0 near x = -745.
func (t pairTable) softplusAbove(x tensor) tensor { return t.compare("GT", x, t.constant(x, -745)) }

// exponentials is log SUM w e^{s/temperature}.
func exponentials(temperature float64) metrix.PairSum {
	return metrix.PairSum{Term: metrix.TermExp, Slope: 1 / temperature, Aggregate: metrix.AggregateLog}
}

// supervisedContrast is the mean over positives of log SUM_x e^{s_x/temperature} - s_p/temperature, where x runs over all members.
// The loss has no negative part, so only factors[0] counts. An anchor without positives has no loss.
func supervisedContrast(temperature float64) formula {
	return func(t pairTable, factors [2]tensor) (tensor, backwardFunc) {
		logSumExp, logSumExpBackward := t.pairSum(exponentials(temperature), t.member)
		positiveCount := t.sumPerAnchor(t.label)
		zero := t.constant(positiveCount, 0)
		hasPositive := t.compare("GT", positiveCount, zero)
		positiveWeight := t.do("select", hasPositive, t.do("divide", factors[0], positiveCount), zero)
		meanOfPositives := t.scale(t.do("multiply", t.sumPerAnchor(t.do("multiply", t.label, t.s)), positiveWeight), 1/temperature)
		anchorWeight := t.do("select", hasPositive, factors[0], zero)
		return t.do("subtract", t.do("multiply", logSumExp, anchorWeight), meanOfPositives), func(d tensor) tensor {
			dPositive := t.broadcast(t.convert("f32", t.scale(t.do("multiply", d, positiveWeight), 1/temperature)), t.s, 0)
			return t.do("subtract", logSumExpBackward(t.do("multiply", d, anchorWeight)), t.do("multiply", t.label, dPositive))
		}
	}
}
