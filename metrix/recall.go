package metrix

import "math"

// recallLevels returns the values of k of the recall@k surrogate.
func recallLevels() []float64 { return []float64{1, 2, 4, 8, 16} }

// smoothRecall is one minus the smoothed recall at several k, averaged over them (Patel, Tolias,
// Matas, "Recall@k Surrogate Loss with Large Batches and Similarity Mixup", CVPR 2022):
//
//	1 - (1/|K|) SUM_k min( k, SUM_p sigma((k - r_p)/tau1) ) / min( k, |P(a)| )
//	r_p = 1 + SUM_{x != p} sigma((s_x - s_p)/tau2)
//
// where sigma is the logistic function, which stands for the step in both places: r_p is the rank
// of the positive p among all candidates (positives too, the anchor not), and the first sigma says
// whether it is within k. An anchor without positives has no recall and adds 0. The sums are
// capped at k, and divided by the greatest recall that is possible, as in the authors' code. In that code, and here
// with countsQuery, x also runs over the anchor, which adds about one to every rank. If byK is set, tau1 is multiplied by k.
// It costs P x N logistic functions.
func smoothRecall(tau1 float64, byK bool, tau2 float64, countsQuery bool) *Listwise {
	ks := recallLevels()
	return &Listwise{Loss: func(n Neighbors) (value float64, nonzero int) {
		// n.S has the anchor's similarities, the positives first, and n.self() is s(a, a). n.DS gets the gradient, unless it is nil.
		if n.Positives == 0 {
			return 0, 0
		}
		ranks := make([]float64, n.Positives)
		for p := range ranks {
			ranks[p] = smoothRank(n.S, p, tau2)
			if countsQuery {
				ranks[p] += logistic((n.self() - n.S[p]) / tau2)
			}
		}
		value = 1
		dRanks := make([]float64, n.Positives) // derivative of value with respect to each rank
		for _, k := range ks {
			temperature := tau1
			if byK {
				temperature *= k
			}
			value -= recallTerm(ranks, dRanks, k, temperature, 1/float64(len(ks)))
		}
		if n.DS != nil {
			for p, d := range dRanks {
				rankSlope(n.DS, n.S, p, tau2, d)
				if countsQuery {
					querySlope(n, p, tau2, d)
				}
			}
		}
		return value, 1
	}}
}

// recallTerm returns share times the recall at k and subtracts its derivative with respect to the ranks from dRanks.
func recallTerm(ranks, dRanks []float64, k, temperature, share float64) float64 {
	var hits float64
	for _, r := range ranks {
		hits += logistic((k - r) / temperature)
	}
	share /= min(k, float64(len(ranks)))
	if hits >= k { // The sum is capped, and so has no gradient.
		return share * k
	}
	for p, r := range ranks {
		h := logistic((k - r) / temperature)
		dRanks[p] += share * h * (1 - h) / temperature
	}
	return share * hits
}

// smoothRank returns the smoothed rank r_p of element p among the similarities s.
func smoothRank(s []float64, p int, temperature float64) float64 {
	r := 1.0
	for x, v := range s {
		if x != p {
			r += logistic((v - s[p]) / temperature)
		}
	}
	return r
}

// rankSlope adds scale times the derivative of r_p with respect to s to ds.
func rankSlope(ds, s []float64, p int, temperature, scale float64) {
	if scale == 0 {
		return
	}
	var own float64
	for x, v := range s {
		if x == p {
			continue
		}
		h := logistic((v - s[p]) / temperature)
		d := scale * h * (1 - h) / temperature
		ds[x] += d
		own += d
	}
	ds[p] -= own
}

// querySlope is rankSlope for the term that the anchor itself adds to r_p.
func querySlope(n Neighbors, p int, temperature, scale float64) {
	h := logistic((n.self() - n.S[p]) / temperature)
	d := float64(scale*h*(1-h)) / temperature
	n.DS[p] -= d
	if n.dSelf != nil {
		*n.dSelf += d
	}
}

func logistic(x float64) float64 { return 1 / (1 + math.Exp(-x)) }
