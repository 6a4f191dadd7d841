package xla

// This file writes the triplet loss as a form (lossforms.go). Its functions take the type pairTable, whose tensors are [anchors][candidates]:
// t.s has the similarities, t.label is 1 for the positives, and t.member is 1 for the candidates that take part. So member - label is 1
// for the negatives. c has the constants of the loss, in which a switch is on if it is not 0.

// tripletMargins writes x = d(a,p) - d(a,n) + m for the triplets of each anchor a, with a positive p, a negative n and the margin m.
// kept is a mask of the triplets that the loss adds up: those that exist and that mining has chosen. toTerms maps a gradient with
// respect to x to the similarities.
type tripletMargins func(t pairTable) (x, kept tensor, toTerms backwardFunc)

// tripletDistance returns the distance d of the triplet loss as a function of the similarity s, with its derivative. d is -s with the
// switch cosine, and otherwise the Euclidean distance.
func tripletDistance(c map[string]float64) func(t pairTable, s tensor) (d, slope tensor) {
	if c["cosine"] != 0 {
		return func(t pairTable, s tensor) (d, slope tensor) { return t.do("negate", s), t.constant(s, -1) }
	}
	return pairTable.distance
}

// triplets is the margin loss over triplets of an anchor, see package metrix. Its margins are [anchors][positives][candidates].
func triplets(c map[string]float64) form {
	distance := tripletDistance(c)
	margins := func(t pairTable) (x, kept tensor, toTerms backwardFunc) {
		// positives has the similarities of each anchor's positives, [anchors][positives]. Their columns in t.s are t.positiveColumns,
		// in which -1 is padding. cube has no value, only the shape of the margins.
		positives, cube, positivesBackward := t.listedPositives()
		positiveDistance, positiveSlope := distance(t, positives)
		negativeDistance, negativeSlope := distance(t, t.s)
		negativeWeight := t.do("subtract", t.member, t.label)
		isPositive := t.compare("GE", t.positiveColumns, t.literal(t.positiveColumns, "0"))
		isNegative := t.compare("GT", negativeWeight, t.constant(negativeWeight, 0))
		if c["hard"] != 0 { // the farthest positive with the nearest negative
			isPositive = t.do("and", isPositive, t.firstMaxMask(t.do("select", isPositive, t.do("negate", positives), t.minusInfinity(positives))))
			isNegative = t.do("and", isNegative, t.firstMaxMask(t.do("select", isNegative, t.s, t.minusInfinity(t.s))))
		}
		kept = t.do("and", t.broadcast(isPositive, cube, 0, 1), t.broadcast(isNegative, cube, 0, 2))
		gap := t.do("subtract", t.broadcast(negativeDistance, cube, 0, 2), t.broadcast(positiveDistance, cube, 0, 1))
		margin := t.constant(gap, c["margin"])
		if c["hard"] == 0 && c["semihard"] != 0 { // the negative is farther than the positive, but by no more than the margin
			kept = t.do("and", kept, t.do("and", t.compare("GT", gap, t.constant(gap, 0)), t.compare("LE", gap, margin)))
		}
		return t.do("subtract", margin, gap), kept, func(dx tensor) tensor {
			dPositives := t.do("multiply", t.sum(dx, 2), positiveSlope)
			return t.do("subtract", positivesBackward(dPositives), t.do("multiply", t.sum(dx, 1), negativeSlope))
		}
	}
	f := overTriplets(c, margins)
	// The program needs the list of each anchor's positives.
	f.listsPositives = true
	return f
}

// hardestTriplets is triplets with batch-hard mining. It mines first, so its margins are [anchors][1].
func hardestTriplets(c map[string]float64) form {
	distance := tripletDistance(c)
	f := overTriplets(c, func(t pairTable) (x, kept tensor, toTerms backwardFunc) {
		zero := t.constant(t.s, 0)
		// choose finds the first candidate with the largest key among those whose weight is positive, for each anchor. It returns that
		// candidate's similarity and whether there is one, both [anchors][1], and the mask here, which marks it in t.s.
		choose := func(weight, key tensor) (s, exists, here tensor) {
			among := t.compare("GT", weight, zero)
			here = t.do("and", among, t.firstMaxMask(t.do("select", among, key, t.minusInfinity(key))))
			// atChosen returns the value of x at each anchor's chosen candidate, or 0 if it has none.
			atChosen := func(x tensor) tensor { return t.reshape(t.sum(t.do("select", here, x, zero), 1), t.s.dims[0], 1) }
			s = atChosen(t.s)
			return s, t.compare("GT", atChosen(weight), t.constant(s, 0)), here
		}
		positive, hasPositive, atPositive := choose(t.label, t.do("negate", t.s))
		negative, hasNegative, atNegative := choose(t.do("subtract", t.member, t.label), t.s)
		positiveDistance, positiveSlope := distance(t, positive)
		negativeDistance, negativeSlope := distance(t, negative)
		x = t.do("subtract", t.constant(negativeDistance, c["margin"]), t.do("subtract", negativeDistance, positiveDistance))
		return x, t.do("and", hasPositive, hasNegative), func(dx tensor) tensor {
			// place puts dx times slope at the chosen candidates, in a tensor like t.s.
			place := func(here, slope tensor) tensor {
				return t.do("select", here, t.broadcast(t.reshape(t.do("multiply", dx, slope), t.s.dims[0]), t.s, 0), zero)
			}
			return t.do("subtract", place(atPositive, positiveSlope), place(atNegative, negativeSlope))
		}
	})
	// The loss is not defined for mixes.
	f.refusesMixes = true
	return f
}

// overTriplets returns the form that adds up the hinge of the kept margins, or their softplus if the constant smooth is set.
// A form has a positive and a negative part, each with a factor. Triplets count as the positive part, so only factors[0] is used.
func overTriplets(c map[string]float64, margins tripletMargins) form {
	return form{
		formula: func(t pairTable, factors [2]tensor) (tensor, backwardFunc) {
			x, kept, toTerms := margins(t)
			zero := t.constant(x, 0)
			y, slope := t.do("maximum", x, zero), t.convert("f32", t.compare("GT", x, zero))
			if c["smooth"] != 0 {
				y, slope = t.softplus(x), t.do("logistic", x)
			}
			return t.do("multiply", t.sumPerAnchor(t.do("select", kept, y, zero)), factors[0]), func(d tensor) tensor {
				d = t.broadcast(t.convert("f32", t.do("multiply", d, factors[0])), x, 0)
				return toTerms(t.do("select", kept, t.do("multiply", d, slope), zero))
			}
		},
		// nonZeroSummands marks the triplets that a mean over the non-zero summands counts. The negative part has none.
		nonZeroSummands: func(t pairTable) (positive, negative tensor) {
			x, kept, _ := margins(t)
			above := t.compare("GT", x, t.constant(x, 0))
			if c["smooth"] != 0 {
				above = t.softplusAbove(x)
			}
			return t.do("and", kept, above), t.literal(kept, "false")
		},
	}
}
