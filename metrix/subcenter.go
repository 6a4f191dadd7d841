package metrix

import "math"

// subCenterArcFace is arcface where a class has several proxies, of which an example is compared with the nearest (Deng et al.
// 2020): noisy images gather around proxies of their own. With margin_spread, the margin of a class depends on its number n of
// training images, as in the entry that won Google Landmark Recognition 2020. The margin is linear in f = n^(-1/4): the rarest class,
// whose f is largest, gets margin, and the most frequent class margin - margin_spread. This loss does not support mixup.
func subCenterArcFace() Row {
	return Row{
		Name: "subcenter_arcface",
		Constants: []Constant{
			// A constant is its name, its default, and its least and greatest value.
			positiveConstant("scale", 64), {"margin", 0.5, 0, 1.5}, {"margin_spread", 0, 0, 1.5}, {"centers", 1, 1, 100},
		},
		Preferred: map[string]float64{"centers": 3},
		ProxyRate: 1,
		Build: func(f *Form, c map[string]float64) {
			f.Candidates, f.Centers = Proxy, int(c["centers"])
			var margins []float64
			f.Fit = func(images []int) { margins = marginsOf(images, c["margin"], c["margin_spread"]) }
			f.Margin = func(class int32) float64 {
				if margins == nil {
					return c["margin"]
				}
				return margins[class]
			}
			f.Listwise = nearestCenters(c["scale"], f.Centers, func(class int32) Scalar { return angularMargin(f.Margin(class)) })
		},
	}
}

// marginsOf returns the margin of each class, given its number of images. If all classes are equally large, all get greatestMargin.
func marginsOf(images []int, greatestMargin, spread float64) []float64 {
	rarities := make([]float64, len(images)) // n^(-1/4) of each class
	lo, hi := math.Inf(1), math.Inf(-1)
	for i, n := range images {
		rarities[i] = math.Pow(float64(max(n, 1)), -0.25)
		lo, hi = min(lo, rarities[i]), max(hi, rarities[i])
	}
	margins := make([]float64, len(images))
	for i, f := range rarities {
		margins[i] = greatestMargin
		if hi > lo {
			margins[i] = max(0, greatestMargin-spread*(hi-f)/(hi-lo))
		}
	}
	return margins
}

// nearestCenters is the softmax over classes, where the logit of a class is scale times the similarity of its nearest proxy.
// rho(class) applies the margin to the similarity of the anchor's class. The proxies of a class are adjacent.
//
// With the logit t of the anchor's class and the log-sum-exp L of all other logits, the cross-entropy is softplus(L - t).
func nearestCenters(scale float64, centers int, rho func(class int32) Scalar) *Listwise {
	// nearest returns the index of the largest similarity of the class whose proxies begin at from.
	nearest := func(s []float64, from int) int {
		best := from
		for i := from + 1; i < from+centers; i++ {
			if s[i] > s[best] {
				best = i
			}
		}
		return best
	}
	return &Listwise{Loss: func(n Neighbors) (value float64, nonzero int) {
		// The first centers similarities are those of the anchor's class. There is no loss without them, or without another class.
		if n.Positives != centers || len(n.S) == centers {
			return 0, 0
		}
		target := nearest(n.S, 0)
		withMargin, marginSlope := rho(n.Class)(n.S[target])
		top := math.Inf(-1) // the largest similarity of another class, which keeps the exponentials from overflowing
		for _, x := range n.S[centers:] {
			top = max(top, x)
		}
		var sum float64
		for i := centers; i < len(n.S); i += centers {
			sum += math.Exp(scale * (n.S[nearest(n.S, i)] - top))
		}
		othersLogSum := scale*top + math.Log(sum) // the log-sum-exp of the other classes' logits
		value, lossSlope := softplus(othersLogSum - scale*withMargin)
		if n.DS != nil { // DS receives the gradient with respect to the similarities S.
			n.DS[target] -= scale * lossSlope * marginSlope
			for i := centers; i < len(n.S); i += centers {
				j := nearest(n.S, i)
				n.DS[j] += scale * lossSlope * math.Exp(scale*n.S[j]-othersLogSum)
			}
		}
		return value, 1
	}}
}
