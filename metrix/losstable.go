package metrix

// Each function that returns a Row declares one built-in loss: the constants that a recipe may set, and a Build function that completes
// the Form f from their values c. The formulas use the notation of the package comment.
//
// A PairLoss has one sum over the positives and one over the negatives. A PairSum literal is the term, its slope and shift, the aggregate,
// and its scale. So PairSum{TermExp, -b, m, AggregateLog1p, 1 / b} is (1/b) log(1 + SUM e^{-b(s-m)}).
// Fields that a literal leaves out mean the linear term slope (s - shift), a plain sum, and the scale 1. [x]+ is max(x, 0).
//
// In a Row, Constants has the defaults of NewForm. Preferred has the values that recipes get instead. Reductions lists how the terms may
// be averaged, the default first, and Averaged has the defaults that differ with a reduction other than MeanOverAnchors.
// "The paper" is the one on Metrix that the package comment cites.

// table lists the built-in losses, except laterRows. The first seven are those of the paper (Table 1 of arXiv 2106.04990). It publishes
// the constants of contrastive, multi-similarity and proxy anchor. The defaults of the other four come from the papers that proposed
// them, or are 1.
//
// Triplet, NT-Xent, SupCon, recall@k and Smooth-AP do not have the paper's form, so each is a Listwise. Their defaults come from
// pytorch-metric-learning, and from the recall@k surrogate's paper.
func table() []Row {
	return []Row{
		contrastive(), multiSimilarity(), binomialDeviance(), liftedStructure(), nca(), proxyAnchor(), proxyNCA(), cosFace(), arcFace(),
		triplet(), ntXent(), supCon(), recallAtK(), contrastiveEuclidean(), smoothAP(),
		subCenterArcFace(), ntXentHyperbolic(),
	}
}

// laterRows are built-in losses that give way to a registered loss of the same name, whereas the names in table are reserved.
// Every new built-in loss belongs here, since a user's program may have registered its name already.
func laterRows() []Row { return []Row{supAP()} }

// positiveConstant declares a constant that is a slope or a temperature. Below 1e-6, a float32 similarity carries no information.
// A Constant literal is the name, the default, and the least and greatest value.
func positiveConstant(name string, value float64) Constant { return Constant{name, value, 1e-6, 1e6} }

// shiftConstant declares a constant that is a margin or an offset of similarities, and flagConstant one that is 0 (the default) or 1.
func shiftConstant(name string, value float64) Constant { return Constant{name, value, -10, 10} }
func flagConstant(name string) Constant                 { return Constant{name, 0, 0, 1} }

// contrastive has rho+ = m+ - s and rho- = [s-m]+, with m+ = positive_margin and m = margin. hinge = 1 makes rho+ = [m+ - s]+.
// By default, m+ = 0, and the loss sums over pairs and averages over anchors. The other reductions give the other common variant: the
// hinge with m+ = 1, and each part averaged over its strictly positive terms or over all of them.
func contrastive() Row {
	return Row{
		Name:       "contrastive",
		Constants:  []Constant{shiftConstant("margin", 0.5), shiftConstant("positive_margin", 0), flagConstant("hinge")},
		Reductions: []Reduction{MeanOverAnchors, MeanOverNonZero, MeanOverTerms},
		Averaged:   map[string]float64{"positive_margin": 1, "hinge": 1},
		Build: func(f *Form, c map[string]float64) {
			l := PairLoss{Positive: PairSum{Slope: -1, Shift: c["positive_margin"]}, Negative: PairSum{Term: TermHinge, Slope: 1, Shift: c["margin"]}}
			if c["hinge"] != 0 {
				l.Positive.Term = TermHinge
			}
			f.SetPairLoss(l)
		},
	}
}

// contrastiveEuclidean is the contrastive loss on the distance d of unit rows: rho+ = d, rho- = [m - d]+, each part averaged
// over its terms above zero. The code that the paper's authors published computes this variant; its margin of 0.5 is a cosine
// of 0.875.
func contrastiveEuclidean() Row {
	return Row{
		Name:       "contrastive_euclidean",
		Constants:  []Constant{shiftConstant("margin", 0.5)},
		Reductions: []Reduction{MeanOverNonZero, MeanOverAnchors, MeanOverTerms},
		Build: func(f *Form, c map[string]float64) {
			// TermDistanceHinge is [slope (d - shift)]+, on the distance d in place of the similarity.
			f.SetPairLoss(PairLoss{
				Positive: PairSum{Term: TermDistanceHinge, Slope: 1}, Negative: PairSum{Term: TermDistanceHinge, Slope: -1, Shift: c["margin"]},
			})
		},
	}
}

// multiSimilarity is (1/b) log(1 + SUM e^{-b(s-m)}) + (1/g) log(1 + SUM e^{g(s-m)}), with b = beta, g = gamma and m = margin.
// miner = 1 keeps only the hard pairs, with the tolerance epsilon. The paper's constants suit its own experiments, so recipes get by
// default the constants with which the loss was first published.
func multiSimilarity() Row {
	return Row{
		Name:      "multi_similarity",
		Constants: []Constant{positiveConstant("beta", 18), positiveConstant("gamma", 75), shiftConstant("margin", 0.77), flagConstant("miner"), shiftConstant("epsilon", 0.1)},
		Preferred: map[string]float64{"beta": 2, "gamma": 50, "margin": 0.5},
		Build: func(f *Form, c map[string]float64) {
			b, g, m := c["beta"], c["gamma"], c["margin"]
			f.SetPairLoss(PairLoss{
				Positive: PairSum{TermExp, -b, m, AggregateLog1p, 1 / b}, Negative: PairSum{TermExp, g, m, AggregateLog1p, 1 / g},
				Mine: c["miner"] != 0, Epsilon: c["epsilon"],
			})
		},
	}
}

// binomialDeviance is log(1 + SUM e^{-b(s-m)}) + log(1 + SUM e^{g(s-m)}). Its parts are not divided by their
// scales b and g, so recipes get equal scales: otherwise the negatives outweigh the positives by g/b.
func binomialDeviance() Row {
	return Row{
		Name:      "binomial_deviance",
		Constants: []Constant{positiveConstant("beta", 2), positiveConstant("gamma", 50), shiftConstant("margin", 0.5)},
		Preferred: map[string]float64{"beta": 4, "gamma": 4},
		Build: func(f *Form, c map[string]float64) {
			b, g, m := c["beta"], c["gamma"], c["margin"]
			f.SetPairLoss(PairLoss{Positive: PairSum{TermExp, -b, m, AggregateLog1p, 1}, Negative: PairSum{TermExp, g, m, AggregateLog1p, 1}})
		},
	}
}

// liftedStructure is [ log SUM e^{-s} + log SUM e^{s-m} ]+. OuterHinge is the hinge around both sums.
func liftedStructure() Row {
	return Row{
		Name:      "lifted_structure",
		Constants: []Constant{shiftConstant("margin", 1)},
		Build: func(f *Form, c map[string]float64) {
			f.SetPairLoss(PairLoss{
				Positive: PairSum{TermExp, -1, 0, AggregateLog, 1}, Negative: PairSum{TermExp, 1, c["margin"], AggregateLog, 1}, Outer: OuterHinge,
			})
		},
	}
}

// nca is -log SUM e^{s/T} + log SUM e^{s/T}, with the temperature T. The first sum runs over the positives. The second runs over the
// negatives, as in the paper, or with all = 1 over every candidate, as neighbourhood component analysis first had it.
func nca() Row {
	return Row{
		Name:      "nca",
		Constants: []Constant{positiveConstant("temperature", 1), flagConstant("all")},
		Preferred: map[string]float64{"temperature": 0.1},
		Build: func(f *Form, c map[string]float64) {
			slope := 1 / c["temperature"]
			f.SetPairLoss(PairLoss{Positive: PairSum{TermExp, slope, 0, AggregateLog, -1}, Negative: PairSum{TermExp, slope, 0, AggregateLog, 1}})
			f.AllInDenominator = c["all"] != 0
		},
	}
}

// proxyAnchor is log(1 + SUM e^{-a(s-d)}) averaged over the proxies present in the batch, plus
// log(1 + SUM e^{a(s+d)}) averaged over all proxies.
func proxyAnchor() Row {
	return Row{
		Name:      "proxy_anchor",
		Constants: []Constant{positiveConstant("alpha", 32), shiftConstant("delta", 0.1)},
		Build: func(f *Form, c map[string]float64) {
			a, d := c["alpha"], c["delta"]
			f.Anchors = Proxy
			f.SetPairLoss(PairLoss{Positive: PairSum{TermExp, -a, d, AggregateLog1p, 1}, Negative: PairSum{TermExp, a, -d, AggregateLog1p, 1}})
			f.MeanOverPresent = true // The positive part is averaged only over the proxies that have a positive.
		},
	}
}

// proxyNCA is nca with examples as anchors and proxies as positives and negatives. With T = 1/18 and all = 1, it is ProxyNCA++,
// whose denominator holds every proxy. Its authors divide the squared distance 2 - 2s by 1/9, which amounts to dividing s by 1/18.
func proxyNCA() Row {
	return Row{
		Name:      "proxy_nca",
		Constants: []Constant{positiveConstant("temperature", 1.0/9), flagConstant("all")},
		Preferred: map[string]float64{"temperature": 1.0 / 18},
		ProxyRate: 1, // The proxies learn at the network's rate, and not at 100 times that rate.
		Build: func(f *Form, c map[string]float64) {
			nca().Build(f, c)
			f.Candidates = Proxy
		},
	}
}

// triplet is the margin loss over all triplets of an anchor, its hardest one or its semi-hard ones, on Euclidean distance
// or, with cosine = 1, on minus the similarity. smooth replaces the hinge by softplus. swap measures a negative's distance from
// the positive instead of the anchor where that is smaller. hard takes precedence over semihard.
func triplet() Row {
	return Row{
		Name:       "triplet",
		Constants:  []Constant{shiftConstant("margin", 0.05), flagConstant("cosine"), flagConstant("smooth"), flagConstant("swap"), flagConstant("hard"), flagConstant("semihard")},
		Reductions: []Reduction{MeanOverNonZero, MeanOverAnchors, MeanOverTerms},
		Build: func(f *Form, c map[string]float64) {
			distance, miner := Scalar(euclidean), everyTriplet()
			if c["cosine"] != 0 {
				distance = Line(-1, 0) // Line(slope, shift) is slope (s - shift), so this is -s.
			}
			if c["hard"] != 0 {
				miner = hardestTriplet()
			} else if c["semihard"] != 0 {
				miner = semihardTriplets()
			}
			f.Listwise = triplets(c["margin"], distance, c["smooth"] != 0, c["swap"] != 0, miner)
		},
	}
}

// ntXent is minus the log of the softmax of every positive among itself and the negatives. Line(1, 0) leaves the positives'
// similarities as they are, where other losses subtract a margin.
func ntXent() Row {
	return Row{
		Name:       "nt_xent",
		Constants:  []Constant{positiveConstant("temperature", 0.07)},
		Reductions: []Reduction{MeanOverTerms, MeanOverAnchors, MeanOverNonZero},
		Build:      func(f *Form, c map[string]float64) { f.Listwise = softmaxOfPositives(c["temperature"], Line(1, 0)) },
	}
}

// supCon is the mean over the positives of minus the log of their softmax among all candidates.
func supCon() Row {
	return Row{
		Name:       "supcon",
		Constants:  []Constant{positiveConstant("temperature", 0.1)},
		Reductions: []Reduction{MeanOverNonZero, MeanOverAnchors},
		Build: func(f *Form, c map[string]float64) {
			f.Listwise = supervisedContrast(c["temperature"])
			// The anchors with a loss above zero are those with a positive, which the labels show. MeanOverPresent divides by their number.
			if f.Reduction == MeanOverNonZero {
				f.Reduction, f.MeanOverPresent = MeanOverAnchors, true
			}
		},
	}
}

// recallAtK is one minus the smoothed recall at k, for several k. temperature smooths the ranks, and rank_temperature the test
// whether a rank is within k; by_k multiplies the latter by k. count_query counts the anchor itself in the ranks.
func recallAtK() Row {
	return Row{
		Name:      "recall_at_k",
		Constants: []Constant{positiveConstant("rank_temperature", 1), flagConstant("by_k"), positiveConstant("temperature", 0.01), flagConstant("count_query")},
		Build: func(f *Form, c map[string]float64) {
			f.Listwise = smoothRecall(c["rank_temperature"], c["by_k"] != 0, c["temperature"], c["count_query"] != 0)
			f.Virtual = true // Mixes within a class join the batch as further rows, which is this loss's only mixup.
		},
	}
}

// smoothAP is one minus the smoothed average precision.
func smoothAP() Row {
	return Row{
		Name:      "smooth_ap",
		Constants: []Constant{positiveConstant("temperature", 0.01)},
		Build:     func(f *Form, c map[string]float64) { f.Listwise = smoothPrecision(c["temperature"]) },
	}
}
