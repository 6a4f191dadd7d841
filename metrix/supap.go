package metrix

// supAP is one minus a lower bound of the average precision (Ramzi, Thome, Rambour, Audebert, Bitot, "Robust and Decomposable Average
// Precision for Image Retrieval", NeurIPS 2021). Its defaults are those of the authors' configuration.
func supAP() Row {
	return Row{
		Name: "sup_ap",
		// A constant is its name, its default, and its least and greatest value.
		Constants: []Constant{positiveConstant("temperature", 0.01), {"rho", 100, 0, 1e6}, {"delta", 0.05, 0, 2}, {"offset", 1.44, 0, 1e6}},
		Build: func(f *Form, c map[string]float64) {
			f.Listwise = boundedPrecision(stepFromAbove(c["temperature"], c["rho"], c["delta"], c["offset"]))
		},
	}
}

// stepFromAbove is an upper bound of the step function whose slope does not vanish for large x:
//
//	H(x) = sigma(x/t) for x <= 0,   sigma(x/t) + 1/2 for 0 < x <= delta,   rho (x - delta) + offset above
func stepFromAbove(t, rho, delta, offset float64) Scalar {
	return func(x float64) (y, dy float64) {
		if x > delta {
			return float64(rho*(x-delta)) + offset, rho
		}
		y = logistic(x / t)
		dy = y * (1 - y) / t
		if x > 0 {
			y += 0.5
		}
		return y, dy
	}
}

// boundedPrecision is
//
//	1 - (1/|P|) SUM_p r+_p / (r+_p + SUM_n H(s_n - s_p))
//
// where r+_p is the true rank of p among the positives, which has no derivative. As in the authors' code, the anchor itself is one of its
// positives, with similarity 1. It costs P x N evaluations of H.
func boundedPrecision(step Scalar) *Listwise {
	return &Listwise{Loss: func(n Neighbors) (value float64, nonzero int) {
		if n.Positives == 0 {
			return 0, 0
		}
		positives, negatives := append([]float64{1}, n.S[:n.Positives]...), n.S[n.Positives:]
		slopes := make([]float64, len(negatives))
		share := 1 / float64(len(positives))
		value = 1
		for p, s := range positives {
			positiveRank := trueRank(positives, s)
			rank := positiveRank
			for i, x := range negatives {
				var y float64
				y, slopes[i] = step(x - s)
				rank += y
			}
			value -= share * positiveRank / rank
			if n.DS == nil {
				continue
			}
			dRank := share * positiveRank / (rank * rank)
			for i, slope := range slopes {
				d := float64(dRank * slope)
				n.DS[n.Positives+i] += d
				// positives[0] is the anchor itself, whose similarity is a constant. So positives[p] is n.S[p-1].
				if p > 0 {
					n.DS[p-1] -= d
				}
			}
		}
		return value, 1
	}}
}

// trueRank is how many of the similarities are at least s.
func trueRank(all []float64, s float64) (rank float64) {
	for _, x := range all {
		if x >= s {
			rank++
		}
	}
	return rank
}
