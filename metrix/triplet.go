package metrix

import "math"

// coincidentBelow is the squared distance below which two unit rows count as equal: their
// distance is 0 and has no derivative.
const coincidentBelow = 1e-9

// euclidean is the distance sqrt(2 - 2s) of unit rows with the similarity s, and its derivative.
func euclidean(s float64) (y, dy float64) {
	squared := 2 - 2*s
	if squared < coincidentBelow {
		return 0, 0
	}
	d := math.Sqrt(squared)
	return d, -1 / d
}

// triplets is the margin loss over all triplets of an anchor,
//
//	SUM_p SUM_n phi( d(a,p) - min(d(a,n), d(p,n)) + m ),  phi = [x]+ or log(1 + e^x),
//
// where a is the anchor, p a positive, n a negative and m the margin. d(p,n) takes part only with swap, and the sums run over the
// triplets that miner keeps. The terms of the loss are the triplets. An anchor costs its number of positives times that of its
// negatives. distance gives d and its derivative for a similarity, and smooth selects the second phi.
// The result is not Soft, so it gets no mixes, and Neighbors.Positives is always a count.
func triplets(margin float64, distance Scalar, smooth, swap bool, miner tripletMiner) *Listwise {
	phi := Hinge(1, 0) // With slope 1 and shift 0, this is max(0, x).
	if smooth {
		phi = softplus
	}
	return &Listwise{
		Between: swap, // It asks for the similarities between positives and negatives.
		Terms:   miner.terms,
		Loss: func(around Neighbors) (value float64, nonzero int) {
			keep := miner.filterFor(around, margin)
			for p := range around.Positives {
				valueOfPositive, nonzeroOfPositive := tripletsOf(around, p, margin, distance, phi, keep)
				value += valueOfPositive
				nonzero += nonzeroOfPositive
			}
			return value, nonzero
		},
	}
}

// tripletMiner chooses triplets. The choice is not differentiated.
type tripletMiner struct {
	// filterFor returns a predicate that says whether an anchor's triplet of positive p and negative n is kept. dp and dn are their
	// distances from the anchor. around.S has the anchor's similarities with the positives, and then with the negatives. p and n each
	// count from 0, so the negative is at around.S[around.Positives+n].
	filterFor func(around Neighbors, margin float64) func(p, n int, dp, dn float64) bool
	// terms returns how many triplets an anchor has; nil if that does not follow from the labels.
	terms func(positives, negatives int) int
}

// everyTriplet keeps all triplets.
func everyTriplet() tripletMiner {
	return tripletMiner{
		filterFor: func(Neighbors, float64) func(p, n int, dp, dn float64) bool {
			return func(int, int, float64, float64) bool { return true }
		},
		terms: func(positives, negatives int) int { return positives * negatives },
	}
}

// hardestTriplet keeps the farthest positive with the nearest negative of each anchor (Hermans, Beyer, Leibe 2017). Ties go to
// the first candidate.
func hardestTriplet() tripletMiner {
	return tripletMiner{
		filterFor: func(around Neighbors, _ float64) func(p, n int, dp, dn float64) bool {
			farthest, nearest := 0, around.Positives // indices into around.S
			for i, s := range around.S {
				if i < around.Positives && s < around.S[farthest] {
					farthest = i
				} else if i >= around.Positives && s > around.S[nearest] {
					nearest = i
				}
			}
			return func(p, n int, _, _ float64) bool { return p == farthest && n == nearest-around.Positives }
		},
		terms: func(positives, negatives int) int { return min(positives, 1) * min(negatives, 1) },
	}
}

// semihardTriplets keeps negatives that are farther than the positive, but by no more than the margin (Schroff,
// Kalenichenko, Philbin 2015).
func semihardTriplets() tripletMiner {
	return tripletMiner{filterFor: func(_ Neighbors, margin float64) func(p, n int, dp, dn float64) bool {
		return func(_, _ int, dp, dn float64) bool { return dn > dp && dn-dp <= margin }
	}}
}

// tripletsOf sums the losses of the kept triplets of the positive p, and counts those above zero. It adds their gradient with
// respect to the similarities to around.DS, unless that is nil.
func tripletsOf(around Neighbors, p int, margin float64, distance, phi Scalar, keep func(p, n int, dp, dn float64) bool) (value float64, nonzero int) {
	toPositive, slopeToPositive := distance(around.S[p])
	// With swap, between has the similarities of p with the negatives, and dBetween their gradient. Otherwise both are nil.
	var between, dBetween []float64
	if around.Between != nil {
		between = around.Between(p)
		dBetween = make([]float64, len(between))
	}
	for j, s := range around.S[around.Positives:] {
		toNegative, slopeToNegative := distance(s)
		if !keep(p, j, toPositive, toNegative) {
			continue
		}
		// The triplet is swapped if the negative is nearer to the positive than to the anchor. It then takes that distance.
		swapped := false
		if between != nil {
			if fromPositive, slope := distance(between[j]); fromPositive < toNegative {
				toNegative, slopeToNegative, swapped = fromPositive, slope, true
			}
		}
		term, dTerm := phi(toPositive - toNegative + margin)
		value += term
		if term > 0 {
			nonzero++
		}
		if around.DS == nil || dTerm == 0 {
			continue
		}
		// By the chain rule, each similarity gets the derivative of phi times the slope of its distance, with that distance's sign.
		around.DS[p] += dTerm * slopeToPositive
		if swapped {
			dBetween[j] -= dTerm * slopeToNegative
		} else {
			around.DS[around.Positives+j] -= dTerm * slopeToNegative
		}
	}
	if around.DS != nil && between != nil {
		around.AddBetween(p, dBetween) // It passes the gradient on to the embeddings of p and of the negatives.
	}
	return value, nonzero
}
