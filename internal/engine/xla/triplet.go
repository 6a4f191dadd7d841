package xla

// tripletMargins writes x = d(a,p) - d(a,n) + m for the triplets of each anchor a, with a positive p, a negative n and the margin m.
// kept is a mask of the triplets that the loss adds up: those that exist and that mining has chosen. toTerms maps a gradient with
// respect to x to the similarities. Throughout this file, c has the constants of the loss, in which a switch is on if it is not 0.
type tripletMargins func(t terms) (x, kept tensor, toTerms back)

// tripletDistance is the distance d of the triplet loss, with its derivative.
func tripletDistance(c map[string]float64) func(t terms, s tensor) (d, slope tensor) {
	if c["cosine"] != 0 {
		return func(t terms, s tensor) (d, slope tensor) { return t.do("negate", s), t.number(s, -1) }
	}
	return terms.distance
}

// triplets is the margin loss over triplets of an anchor, see package metrix. Its margins are [anchors][positives][candidates].
func triplets(c map[string]float64) form {
	distance := tripletDistance(c)
	margins := func(t terms) (x, kept tensor, toTerms back) {
		// own has the similarities of the positives that t.at lists. t.label marks the positives among all candidates, and t.member the
		// candidates that take part.
		own, all, toOwn := t.own()
		near, byNear := distance(t, own)
		far, byFar := distance(t, t.s)
		others := t.do("subtract", t.member, t.label)
		positive, negative := t.compare("GE", t.at, t.fill(t.at, "0")), t.compare("GT", others, t.number(others, 0))
		if c["hard"] != 0 { // the farthest positive with the nearest negative
			positive = t.do("and", positive, t.first(t.do("select", positive, t.do("negate", own), t.lowest(own))))
			negative = t.do("and", negative, t.first(t.do("select", negative, t.s, t.lowest(t.s))))
		}
		kept = t.do("and", t.spread(positive, all, 0, 1), t.spread(negative, all, 0, 2))
		gap := t.do("subtract", t.spread(far, all, 0, 2), t.spread(near, all, 0, 1))
		margin := t.number(gap, c["margin"])
		if c["hard"] == 0 && c["semihard"] != 0 { // the negative is farther than the positive, but by no more than the margin
			kept = t.do("and", kept, t.do("and", t.compare("GT", gap, t.number(gap, 0)), t.compare("LE", gap, margin)))
		}
		return t.do("subtract", margin, gap), kept, func(dx tensor) tensor {
			toNear := t.do("multiply", t.sum(dx, 2), byNear)
			return t.do("subtract", toOwn(toNear), t.do("multiply", t.sum(dx, 1), byFar))
		}
	}
	f := overTriplets(c, margins)
	// The program needs the list of each anchor's positives, t.at.
	f.lists = true
	return f
}

// hardestTriplets is triplets with batch-hard mining. It mines first, so its margins are [anchors][1].
func hardestTriplets(c map[string]float64) form {
	distance := tripletDistance(c)
	f := overTriplets(c, func(t terms) (x, kept tensor, toTerms back) {
		zero := t.number(t.s, 0)
		// choose finds the first candidate with the largest key among those whose weight is positive, and returns its similarity.
		choose := func(weight, key tensor) (s, some, here tensor) {
			among := t.compare("GT", weight, zero)
			here = t.do("and", among, t.first(t.do("select", among, key, t.lowest(key))))
			column := func(x tensor) tensor { return t.reshape(t.sum(t.do("select", here, x, zero), 1), t.s.dims[0], 1) }
			s = column(t.s)
			return s, t.compare("GT", column(weight), t.number(s, 0)), here
		}
		positive, hasPositive, atPositive := choose(t.label, t.do("negate", t.s))
		negative, hasNegative, atNegative := choose(t.do("subtract", t.member, t.label), t.s)
		near, byNear := distance(t, positive)
		far, byFar := distance(t, negative)
		x = t.do("subtract", t.number(far, c["margin"]), t.do("subtract", far, near))
		return x, t.do("and", hasPositive, hasNegative), func(dx tensor) tensor {
			place := func(here, slope tensor) tensor {
				return t.do("select", here, t.spread(t.reshape(t.do("multiply", dx, slope), t.s.dims[0]), t.s, 0), zero)
			}
			return t.do("subtract", place(atPositive, byNear), place(atNegative, byFar))
		}
	})
	// The loss is not defined for mixes.
	f.unmixed = true
	return f
}

// overTriplets returns the form that adds up the hinge of the kept margins, or their softplus if the constant smooth is set.
func overTriplets(c map[string]float64, margins tripletMargins) form {
	return form{
		formula: func(t terms, factors [2]tensor) (tensor, back) {
			x, kept, toTerms := margins(t)
			zero := t.number(x, 0)
			y, slope := t.do("maximum", x, zero), t.as("f32", t.compare("GT", x, zero))
			if c["smooth"] != 0 {
				y, slope = t.softplus(x), t.do("logistic", x)
			}
			return t.do("multiply", t.total(t.do("select", kept, y, zero)), factors[0]), func(d tensor) tensor {
				d = t.spread(t.as("f32", t.do("multiply", d, factors[0])), x, 0)
				return toTerms(t.do("select", kept, t.do("multiply", d, slope), zero))
			}
		},
		// above marks the triplets that a mean over the non-zero terms counts. All count as terms of the positive part.
		above: func(t terms) (positive, negative tensor) {
			x, kept, _ := margins(t)
			above := t.compare("GT", x, t.number(x, 0))
			if c["smooth"] != 0 {
				above = t.softplusAbove(x)
			}
			return t.do("and", kept, above), t.fill(kept, "false")
		},
	}
}
