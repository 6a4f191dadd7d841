package xla

// Listwise losses compare each positive of an anchor with the anchor's other candidates. Their programs work on tensors of
// [anchors][positives][candidates]. t.s has the similarities, and t.positiveColumns lists the columns of each anchor's positives, padded
// with -1. t.label is 1 for positives, and t.member is 1 for all candidates that take part. factors[0] multiplies an anchor's loss.
//
// The numbers after the tensors are dimensions. t.sum(x, 2) sums over the candidates. t.broadcast(x, cube, 0, 2) takes an x of
// [anchors][candidates], and repeats it for each positive; with 0, 1 it takes [anchors][positives], and repeats it for each candidate.
// For the two losses of average precision, the anchor is one of its own positives.
//
// A formula returns the loss of each anchor, and a function that takes the gradient d with respect to those losses, [anchors], and returns
// the gradient with respect to t.s. t.constant(x, v) is v in the shape and type of x. Sums over candidates are in double precision.
// In the formulas, sigma is the logistic function, s_x the similarity of a candidate x to the anchor, and P the anchor's positives.

// listedPositives returns the similarities of the listed positives, [anchors][positives], with 0 for padding. cube is no value, but only
// the shape [anchors][positives][candidates]. toTerms maps a gradient with respect to these similarities to one with respect to t.s.
func (t pairTable) listedPositives() (similarities, cube tensor, toTerms backwardFunc) {
	cube = tensor{dims: []int{t.s.dims[0], t.positiveColumns.dims[1], t.s.dims[1]}}
	// isItsColumn marks, for each positive, the one candidate that is this positive.
	isItsColumn := t.compare("EQ", t.broadcast(t.positiveColumns, cube, 0, 1), t.iota(cube, 2))
	zero := t.constant(tensor{dtype: "f32", dims: cube.dims}, 0)
	similarities = t.sum(t.do("select", isItsColumn, t.broadcast(t.s, cube, 0, 2), zero), 2)
	return similarities, cube, func(d tensor) tensor {
		return t.sum(t.do("select", isItsColumn, t.broadcast(d, cube, 0, 1), zero), 1)
	}
}

// smoothRanks returns the smooth rank of each positive p, 1 + SUM_{x != p} w_x sigma((s_x - s_p)/temperature), as [anchors][positives].
// It does so once for each tensor of weights w, [anchors][candidates], which must be 1 for positives. back takes the gradients with
// respect to the ranks, which must be 0 where t.positiveColumns lists nothing, and returns the gradient with respect to t.s.
func (t pairTable) smoothRanks(temperature float64, weights ...tensor) (ranks []tensor, back func(d ...tensor) tensor) {
	positives, cube, toTerms := t.listedPositives()
	forEachPositive := func(x tensor) tensor { return t.broadcast(x, cube, 0, 2) }
	gap := t.do("subtract", forEachPositive(t.s), t.broadcast(positives, cube, 0, 1)) // s_x - s_p
	isAhead := t.do("logistic", t.scale(gap, 1/temperature))
	for _, w := range weights {
		r := t.sum(t.convert("f64", t.do("multiply", isAhead, forEachPositive(w))), 2)
		// The sum includes x = p, which gives sigma(0) = 0.5. Another half completes the 1 of the formula.
		ranks = append(ranks, t.do("add", r, t.constant(r, 0.5)))
	}
	return ranks, func(d ...tensor) tensor {
		// slope is the derivative of isAhead with respect to gap.
		slope := t.scale(t.do("multiply", isAhead, t.do("subtract", t.constant(isAhead, 1), isAhead)), 1/temperature)
		var dIsAhead tensor // the sum over all kinds of rank
		for i, w := range weights {
			x := t.do("multiply", t.broadcast(t.convert("f32", d[i]), cube, 0, 1), forEachPositive(w))
			if i == 0 {
				dIsAhead = x
			} else {
				dIsAhead = t.do("add", dIsAhead, x)
			}
		}
		dGap := t.do("multiply", dIsAhead, slope)
		// The gradient of a gap goes to its candidate, and with the opposite sign to its positive.
		return t.do("subtract", t.sum(dGap, 1), toTerms(t.sum(dGap, 2)))
	}
}

// countPositives returns the number of each anchor's positives, and a mask, [anchors][positives], that is 1 where t.positiveColumns
// lists a positive and 0 where it has padding. Both are f64.
func (t pairTable) countPositives() (count, listed tensor) {
	return t.sumPerAnchor(t.label), t.convert("f64", t.compare("GE", t.positiveColumns, t.literal(t.positiveColumns, "0")))
}

// smoothPrecision is the loss Smooth-AP: 1 - (1/|P|) SUM_p r+_p / r_p, with the ranks r+ among the positives P and r among all candidates.
func smoothPrecision(temperature float64) formula {
	return func(t pairTable, factors [2]tensor) (tensor, backwardFunc) {
		count, listed := t.countPositives()
		ranks, toTerms := t.smoothRanks(temperature, t.label, t.member)
		amongPositives, amongAll := ranks[0], ranks[1] // [anchors][positives]
		// An anchor counts only if it has a positive besides itself.
		hasPositive := t.compare("GT", count, t.constant(count, 1))
		anchorWeight := func() tensor { return t.do("select", hasPositive, factors[0], t.constant(count, 0)) }
		// Each positive has an equal share of its anchor's weight, and padding has none. So y is that weight times the loss.
		positiveWeight := t.do("multiply", listed, t.broadcast(t.do("divide", anchorWeight(), count), listed, 0))
		precision := t.do("divide", amongPositives, amongAll)
		y := t.do("subtract", anchorWeight(), t.sum(t.do("multiply", positiveWeight, precision), 1))
		return y, func(d tensor) tensor {
			// With the weight w, the derivative is -w / r with respect to r+, and w r+ / r^2 with respect to r.
			perRank := t.do("divide", t.do("multiply", t.broadcast(d, positiveWeight, 0), positiveWeight), amongAll)
			return toTerms(t.do("negate", perRank), t.do("multiply", perRank, precision))
		}
	}
}

// boundedPrecision is SupAP, 1 - (1/|P|) SUM_p r+_p / (r+_p + SUM_n H(s_n - s_p)), where r+_p is the rank of p among the positives, n a
// negative, and H is stepFromAbove. c has the loss's constants.
func boundedPrecision(c map[string]float64) formula {
	return func(t pairTable, factors [2]tensor) (tensor, backwardFunc) {
		count, listed := t.countPositives()
		positives, cube, toTerms := t.listedPositives()
		forEachPositive := func(x tensor) tensor { return t.broadcast(x, cube, 0, 2) }
		// gap is s_x - s_p. positiveRank is r+_p, which is exact, and rank adds the smooth count of the negatives ahead of p.
		gap := t.do("subtract", forEachPositive(t.s), t.broadcast(positives, cube, 0, 1))
		isNegative := forEachPositive(t.do("subtract", t.member, t.label))
		step, slope := t.stepFromAbove(gap, c)
		isPositiveAhead := t.do("multiply", t.convert("f32", t.compare("GE", gap, t.constant(gap, 0))), forEachPositive(t.label))
		positiveRank := t.do("maximum", t.sum(t.convert("f64", isPositiveAhead), 2), t.constant(listed, 1)) // at least 1, even where t.positiveColumns lists nothing
		rank := t.do("add", positiveRank, t.sum(t.convert("f64", t.do("multiply", step, isNegative)), 2))
		// An anchor counts only if it has a positive besides itself.
		anchorWeight := t.do("select", t.compare("GT", count, t.constant(count, 1)), factors[0], t.constant(count, 0))
		positiveWeight := t.do("multiply", listed, t.broadcast(t.do("divide", anchorWeight, count), listed, 0))
		precisions := t.do("multiply", positiveWeight, t.do("divide", positiveRank, rank))
		return t.do("subtract", anchorWeight, t.sum(precisions, 1)), func(d tensor) tensor {
			// precisions is w r+ / rank, so the loss has the derivative precisions / rank with respect to rank. The exact r+ has none.
			dRank := t.convert("f32", t.do("divide", t.do("multiply", t.broadcast(d, precisions, 0), precisions), rank))
			dGap := t.do("multiply", t.broadcast(dRank, cube, 0, 1), t.do("multiply", slope, isNegative))
			return t.do("subtract", t.sum(dGap, 1), toTerms(t.sum(dGap, 2)))
		}
	}
}

// stepFromAbove is the function H of SupAP, with its derivative. H is a smooth upper bound of the step function: a logistic function,
// raised by a half above 0, and a line with the slope rho beyond delta, where it begins at the value offset. c has these constants
// and the temperature.
func (t pairTable) stepFromAbove(x tensor, c map[string]float64) (y, slope tensor) {
	zero, delta := t.constant(x, 0), t.constant(x, c["delta"])
	y = t.do("logistic", t.scale(x, 1/c["temperature"]))
	slope = t.scale(t.do("multiply", y, t.do("subtract", t.constant(x, 1), y)), 1/c["temperature"])
	y = t.do("add", y, t.do("select", t.compare("GT", x, zero), t.constant(x, 0.5), zero))
	isBeyondDelta := t.compare("GT", x, delta)
	line := t.do("add", t.scale(t.do("subtract", x, delta), c["rho"]), t.constant(x, c["offset"]))
	return t.do("select", isBeyondDelta, line, y), t.do("select", isBeyondDelta, t.constant(x, c["rho"]), slope)
}

// smoothRecall is one minus the mean of the recall at 1, 2, 4, 8 and 16, see package metrix. similarityTemperature smooths the
// ranks. rankTemperature smooths the test whether a rank is within k, and is multiplied by k if byK is set. With countsQuery,
// the anchor itself counts in the ranks.
func smoothRecall(rankTemperature float64, byK bool, similarityTemperature float64, countsQuery bool) formula {
	return func(t pairTable, factors [2]tensor) (tensor, backwardFunc) {
		count, listed := t.countPositives()
		candidates := t.member
		if countsQuery {
			candidates = t.do("add", candidates, t.convert("f32", t.isAnchor)) // isAnchor marks the anchor's own column.
		}
		ranks, toTerms := t.smoothRanks(similarityTemperature, candidates)
		r, zero := ranks[0], t.constant(count, 0) // r is [anchors][positives], and zero is [anchors].
		hasPositive := t.compare("GT", count, zero)
		// y, the loss, starts at 1, and each k subtracts its share of the recall.
		y, dLossByRank := t.constant(count, 1), t.constant(r, 0)
		ks := []float64{1, 2, 4, 8, 16}
		for _, k := range ks {
			temperature := rankTemperature
			if byK {
				temperature *= k
			}
			// hit is the smooth test whether a positive is among the first k. The recall at k is min(hits, k) / min(k, |P|), so it has no
			// gradient once hits reaches k. dLossByRank collects the derivative of the loss with respect to the ranks.
			hit := t.do("multiply", listed, t.do("logistic", t.scale(t.do("subtract", t.constant(r, k), r), 1/temperature)))
			hits, mostHits := t.sum(hit, 1), t.constant(count, k)
			levelWeight := t.constant(count, 1/float64(len(ks)))
			possibleHits := t.do("maximum", t.do("minimum", mostHits, count), t.constant(count, 1)) // min(k, |P|), but at least 1
			hitWeight := t.do("divide", levelWeight, possibleHits)
			y = t.do("subtract", y, t.do("multiply", hitWeight, t.do("minimum", hits, mostHits)))
			slope := t.scale(t.do("multiply", hit, t.do("subtract", t.constant(hit, 1), hit)), 1/temperature)
			slopeWeight := t.do("select", t.compare("LT", hits, mostHits), hitWeight, zero)
			dLossByRank = t.do("add", dLossByRank, t.do("multiply", slope, t.broadcast(slopeWeight, r, 0)))
		}
		anchorWeight := t.do("select", hasPositive, factors[0], zero)
		return t.do("multiply", y, anchorWeight), func(d tensor) tensor {
			return toTerms(t.do("multiply", dLossByRank, t.broadcast(t.do("multiply", d, anchorWeight), r, 0)))
		}
	}
}
