package metrix

import "math"

// coincident is the squared distance below which two unit rows count as equal: their
// distance is 0 and has no derivative.
const coincident = 1e-9

// euclidean is the distance sqrt(2 - 2s) of unit rows.
func euclidean(s float64) (y, dy float64) {
	squared := 2 - 2*s
	if squared < coincident {
		return 0, 0
	}
	d := math.Sqrt(squared)
	return d, -1 / d
}

// triplets is the margin loss over all triplets of an anchor,
//
//	SUM_p SUM_n phi( d(a,p) - min(d(a,n), d(p,n)) + m ),  phi = [x]+ or log(1 + e^x),
//
// where d(p,n) takes part only with swap, and the sums run over the triplets that miner keeps. The terms of the loss are the
// triplets. It costs P x N per anchor.
func triplets(margin float64, distance Scalar, smooth, swap bool, miner tripletMiner) *Listwise {
	phi := Hinge(1, 0)
	if smooth {
		phi = softplus
	}
	return &Listwise{
		Between: swap,
		Terms:   miner.terms,
		Loss: func(n Neighbors) (value float64, nonzero int) {
			keep := miner.of(n, margin)
			for p := range n.Positives {
				v, k := tripletsOf(n, p, margin, distance, phi, keep)
				value += v
				nonzero += k
			}
			return value, nonzero
		},
	}
}

// tripletMiner chooses triplets. The choice is not differentiated.
type tripletMiner struct {
	// of returns a predicate that says whether the triplet of positive p and negative n is kept. dp and dn are their distances
	// from the anchor.
	of func(around Neighbors, margin float64) func(p, n int, dp, dn float64) bool
	// terms returns how many triplets an anchor has; nil if that does not follow from the labels.
	terms func(positives, negatives int) int
}

// everyTriplet keeps all triplets.
func everyTriplet() tripletMiner {
	return tripletMiner{
		of: func(Neighbors, float64) func(p, n int, dp, dn float64) bool {
			return func(int, int, float64, float64) bool { return true }
		},
		terms: func(positives, negatives int) int { return positives * negatives },
	}
}

// hardestTriplet keeps the farthest positive with the nearest negative of each anchor (Hermans, Beyer, Leibe 2017). Ties go to
// the first candidate.
func hardestTriplet() tripletMiner {
	return tripletMiner{
		of: func(around Neighbors, _ float64) func(p, n int, dp, dn float64) bool {
			farthest, nearest := 0, around.Positives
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
	return tripletMiner{of: func(_ Neighbors, margin float64) func(p, n int, dp, dn float64) bool {
		return func(_, _ int, dp, dn float64) bool { return dn > dp && dn-dp <= margin }
	}}
}

// tripletsOf sums the losses of the kept triplets of the positive p, and adds their gradient.
func tripletsOf(n Neighbors, p int, margin float64, distance, phi Scalar, keep func(p, n int, dp, dn float64) bool) (value float64, nonzero int) {
	toPositive, slopeToPositive := distance(n.S[p])
	var between, dBetween []float64
	if n.Between != nil {
		between = n.Between(p)
		dBetween = make([]float64, len(between))
	}
	for j, s := range n.S[n.Positives:] {
		d, dd := distance(s)
		if !keep(p, j, toPositive, d) {
			continue
		}
		swapped := false
		if between != nil {
			if e, de := distance(between[j]); e < d {
				d, dd, swapped = e, de, true
			}
		}
		v, dv := phi(toPositive - d + margin)
		value += v
		if v > 0 {
			nonzero++
		}
		if n.DS == nil || dv == 0 {
			continue
		}
		n.DS[p] += dv * slopeToPositive
		if swapped {
			dBetween[j] -= dv * dd
		} else {
			n.DS[n.Positives+j] -= dv * dd
		}
	}
	if n.DS != nil && between != nil {
		n.AddBetween(p, dBetween)
	}
	return value, nonzero
}
