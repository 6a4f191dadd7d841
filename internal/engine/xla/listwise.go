package xla

// Listwise losses compare each positive of an anchor with the anchor's other candidates. Their programs work on tensors of
// [anchors][positives][candidates]. t.s has the similarities, and t.at lists the columns of each anchor's positives, padded with -1.
// t.label is 1 for positives, and t.member is 1 for all candidates that take part. factors[0] multiplies an anchor's loss.

// own returns the similarities of the positives that t.at lists. all has the dimensions [anchors][positives][candidates]. toTerms maps
// a gradient with respect to own to a gradient with respect to all similarities.
func (t terms) own() (own, all tensor, toTerms back) {
	all = tensor{dims: []int{t.s.dims[0], t.at.dims[1], t.s.dims[1]}}
	here, zero := t.compare("EQ", t.spread(t.at, all, 0, 1), t.numbering(all, 2)), t.number(tensor{kind: "f32", dims: all.dims}, 0)
	return t.sum(t.do("select", here, t.spread(t.s, all, 0, 2), zero), 2), all, func(d tensor) tensor {
		return t.sum(t.do("select", here, t.spread(d, all, 0, 1), zero), 1)
	}
}

// ranks returns the smooth ranks of the positives, 1 + SUM_{x != p} w_x sigma((s_x - s_p)/t), once for each tensor of weights w. The
// weights must be 1 for positives. back takes the gradients with respect to the ranks, which must be 0 where t.at lists nothing.
func (t terms) ranks(temperature float64, weights ...tensor) (ranks []tensor, back func(d ...tensor) tensor) {
	own, all, toTerms := t.own()
	each := func(x tensor) tensor { return t.spread(x, all, 0, 2) }
	above := t.do("logistic", t.scale(t.do("subtract", each(t.s), t.spread(own, all, 0, 1)), 1/temperature))
	for _, w := range weights {
		r := t.sum(t.as("f64", t.do("multiply", above, each(w))), 2)
		ranks = append(ranks, t.do("add", r, t.number(r, 0.5))) // the positive itself counts a half
	}
	return ranks, func(d ...tensor) tensor {
		slope := t.scale(t.do("multiply", above, t.do("subtract", t.number(above, 1), above)), 1/temperature)
		var by tensor
		for i, w := range weights {
			x := t.do("multiply", t.spread(t.as("f32", d[i]), all, 0, 1), each(w))
			if i > 0 {
				x = t.do("add", by, x)
			}
			by = x
		}
		by = t.do("multiply", by, slope)
		return t.do("subtract", t.sum(by, 1), toTerms(t.sum(by, 2)))
	}
}

// positives returns the number of each anchor's positives, and a mask that is 1 for each entry of t.at that lists a positive.
func (t terms) positives() (count, listed tensor) {
	return t.total(t.label), t.as("f64", t.compare("GE", t.at, t.fill(t.at, "0")))
}

// smoothPrecision is the loss Smooth-AP: 1 - (1/|P|) SUM_p r+_p / r_p, with the ranks r+ among the positives P and r among all candidates.
func smoothPrecision(temperature float64) formula {
	return func(t terms, factors [2]tensor) (tensor, back) {
		count, listed := t.positives()
		ranks, toTerms := t.ranks(temperature, t.label, t.member)
		some := t.compare("GT", count, t.number(count, 1)) // the anchor has a positive besides itself
		each := t.do("multiply", listed, t.spread(t.do("divide", t.do("select", some, factors[0], t.number(count, 0)), count), listed, 0))
		ratio := t.do("divide", ranks[0], ranks[1])
		y := t.do("subtract", t.do("select", some, factors[0], t.number(count, 0)), t.sum(t.do("multiply", each, ratio), 1))
		return y, func(d tensor) tensor {
			by := t.do("divide", t.do("multiply", t.spread(d, each, 0), each), ranks[1])
			return toTerms(t.do("negate", by), t.do("multiply", by, ratio))
		}
	}
}

// boundedPrecision is SupAP, 1 - (1/|P|) SUM_p r+_p / (r+_p + SUM_n H(s_n - s_p)), see package metrix. c has the loss's constants.
func boundedPrecision(c map[string]float64) formula {
	return func(t terms, factors [2]tensor) (tensor, back) {
		count, listed := t.positives()
		own, all, toTerms := t.own()
		each := func(x tensor) tensor { return t.spread(x, all, 0, 2) }
		// gap is s_x - s_p. among is r+_p, the exact rank among the positives, and rank adds the smooth count of the negatives ahead of p.
		gap, negative := t.do("subtract", each(t.s), t.spread(own, all, 0, 1)), each(t.do("subtract", t.member, t.label))
		step, slope := t.stepFromAbove(gap, c)
		ahead := t.do("multiply", t.as("f32", t.compare("GE", gap, t.number(gap, 0))), each(t.label))
		among := t.do("maximum", t.sum(t.as("f64", ahead), 2), t.number(listed, 1)) // at least 1, even where t.at lists nothing
		rank := t.do("add", among, t.sum(t.as("f64", t.do("multiply", step, negative)), 2))
		whole := t.do("select", t.compare("GT", count, t.number(count, 1)), factors[0], t.number(count, 0)) // the anchor needs a positive besides itself
		parts := t.do("multiply", t.do("multiply", listed, t.spread(t.do("divide", whole, count), listed, 0)), t.do("divide", among, rank))
		return t.do("subtract", whole, t.sum(parts, 1)), func(d tensor) tensor {
			byRank := t.as("f32", t.do("divide", t.do("multiply", t.spread(d, parts, 0), parts), rank))
			by := t.do("multiply", t.spread(byRank, all, 0, 1), t.do("multiply", slope, negative))
			return t.do("subtract", t.sum(by, 1), toTerms(t.sum(by, 2)))
		}
	}
}

// stepFromAbove is the function H of SupAP, with its derivative. H is a smooth upper bound of the step function: a logistic function,
// raised by a half above 0, and a line with the slope rho beyond delta.
func (t terms) stepFromAbove(x tensor, c map[string]float64) (y, slope tensor) {
	zero, delta := t.number(x, 0), t.number(x, c["delta"])
	y = t.do("logistic", t.scale(x, 1/c["temperature"]))
	slope = t.scale(t.do("multiply", y, t.do("subtract", t.number(x, 1), y)), 1/c["temperature"])
	y = t.do("add", y, t.do("select", t.compare("GT", x, zero), t.number(x, 0.5), zero))
	linear := t.compare("GT", x, delta)
	line := t.do("add", t.scale(t.do("subtract", x, delta), c["rho"]), t.number(x, c["offset"]))
	return t.do("select", linear, line, y), t.do("select", linear, t.number(x, c["rho"]), slope)
}

// smoothRecall is one minus the mean of the recall at 1, 2, 4, 8 and 16, see package metrix. near is the temperature of the smooth
// ranks. rank is the temperature of the test whether a rank is within k, and is multiplied by k if byK is set. With countsQuery,
// the anchor itself counts in the ranks.
func smoothRecall(rank float64, byK bool, near float64, countsQuery bool) formula {
	return func(t terms, factors [2]tensor) (tensor, back) {
		count, listed := t.positives()
		candidates := t.member
		if countsQuery {
			candidates = t.do("add", candidates, t.as("f32", t.itself))
		}
		ranks, toTerms := t.ranks(near, candidates)
		r, zero := ranks[0], t.number(count, 0)
		some := t.compare("GT", count, zero)
		y, byRank := t.number(count, 1), t.number(r, 0)
		levels := []float64{1, 2, 4, 8, 16}
		for _, k := range levels {
			temperature := rank
			if byK {
				temperature *= k
			}
			// hit is the smooth test whether a positive is among the first k. The recall at k is min(hits, k) / min(k, |P|), so it has no
			// gradient once hits reaches k. byRank collects the derivative of the loss with respect to the ranks.
			hit := t.do("multiply", listed, t.do("logistic", t.scale(t.do("subtract", t.number(r, k), r), 1/temperature)))
			hits, most := t.sum(hit, 1), t.number(count, k)
			share := t.do("divide", t.number(count, 1/float64(len(levels))), t.do("maximum", t.do("minimum", most, count), t.number(count, 1)))
			y = t.do("subtract", y, t.do("multiply", share, t.do("minimum", hits, most)))
			slope := t.scale(t.do("multiply", hit, t.do("subtract", t.number(hit, 1), hit)), 1/temperature)
			share = t.do("select", t.compare("LT", hits, most), share, zero)
			byRank = t.do("add", byRank, t.do("multiply", slope, t.spread(share, r, 0)))
		}
		all := t.do("select", some, factors[0], zero)
		return t.do("multiply", y, all), func(d tensor) tensor {
			return toTerms(t.do("multiply", byRank, t.spread(t.do("multiply", d, all), r, 0)))
		}
	}
}
