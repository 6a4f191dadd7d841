package xla

import "github.com/metrixml/metrix/metrix"

// form is a loss in programs.
type form struct {
	formula formula
	// above tells which terms are above zero, of the positive and of the negative part, for a mean over those.
	above   func(t terms) (positive, negative tensor)
	mine    bool // clean pairs are chosen by the multi-similarity miner
	epsilon float64
	lists   bool // it takes terms.at
	self    bool // the anchor is one of its positives, with similarity 1
}

// formOf returns a form without a formula for losses of which there is no program.
func formOf(f metrix.Form) form {
	c := f.Constants
	if c == nil { // it may be any formula
		return form{}
	}
	switch f.Name {
	case "nt_xent":
		return softmaxOfPositives(c["temperature"], asTheyAre)
	case "nt_xent_hyperbolic":
		return through(nearness(c["curvature"], c["radius"]), softmaxOfPositives(c["temperature"], asTheyAre))
	case "cosface":
		return softmaxOfPositives(1/c["scale"], lower(c["margin"]))
	case "arcface":
		return softmaxOfPositives(1/c["scale"], widerAngle(sameMargin(c["margin"])))
	case "subcenter_arcface":
		return nearestOf(f.Centers, softmaxOfPositives(1/c["scale"], widerAngle(marginOfClass)))
	case "supcon":
		return form{formula: supervisedContrast(c["temperature"])}
	case "smooth_ap":
		return form{formula: smoothPrecision(c["temperature"]), lists: true, self: true}
	case "recall_at_k":
		return form{formula: smoothRecall(c["rank_temperature"], c["by_k"] != 0, c["temperature"]), lists: true}
	case "triplet":
		if c["swap"] == 0 {
			return triplets(c)
		}
	}
	if pairs, ok := pairSumOf(f.Name, c); ok {
		return form{formula: sums(pairs), above: pairs.above, mine: c["miner"] != 0, epsilon: c["epsilon"]}
	}
	return form{}
}

// What a side of a pair sum applies to slope (s - shift), and to the sum.
const (
	rhoLine, rhoHinge, rhoExponential, rhoDistance = 0, 1, 2, 3 // the last one is a hinge of the distance instead of s
	sigmaIdentity, sigmaLogOnePlus, sigmaLog       = 0, 1, 2
)

// pairSide is the positives or the negatives of a pairSum: sigma(SUM rho(slope (s - shift))).
type pairSide struct {
	rho, sigma          int
	slope, shift, scale float32
}

// pairSum is a form of package metrix that is a sum over pairs, in numbers instead of functions.
type pairSum struct {
	positive, negative pairSide
	hinge              bool // the outermost function is max(x, 0)
	all                bool // the negative sum runs over positives too
}

// pairSumOf returns the numbers of a form of package metrix, by its name and all of its parameters. It reports false
// for the forms that are no such sums.
func pairSumOf(name string, params map[string]float64) (form pairSum, ok bool) {
	p := func(key string) float32 { return float32(params[key]) }
	exponential := func(slope, shift, scale float32, sigma int) pairSide {
		return pairSide{rho: rhoExponential, sigma: sigma, slope: slope, shift: shift, scale: scale}
	}
	switch name {
	case "contrastive":
		form.positive = pairSide{rho: rhoLine, slope: -1, shift: p("positive_margin"), scale: 1}
		if params["hinge"] != 0 {
			form.positive.rho = rhoHinge
		}
		form.negative = pairSide{rho: rhoHinge, slope: 1, shift: p("margin"), scale: 1}
	case "contrastive_euclidean":
		form.positive = pairSide{rho: rhoDistance, slope: 1, scale: 1}
		form.negative = pairSide{rho: rhoDistance, slope: -1, shift: p("margin"), scale: 1}
	case "multi_similarity":
		form.positive = exponential(-p("beta"), p("margin"), 1/p("beta"), sigmaLogOnePlus)
		form.negative = exponential(p("gamma"), p("margin"), 1/p("gamma"), sigmaLogOnePlus)
	case "binomial_deviance":
		form.positive = exponential(-p("beta"), p("margin"), 1, sigmaLogOnePlus)
		form.negative = exponential(p("gamma"), p("margin"), 1, sigmaLogOnePlus)
	case "lifted_structure":
		form.positive = exponential(-1, 0, 1, sigmaLog)
		form.negative = exponential(1, p("margin"), 1, sigmaLog)
		form.hinge = true
	case "nca", "proxy_nca":
		form.positive = exponential(1/p("temperature"), 0, -1, sigmaLog)
		form.negative = exponential(1/p("temperature"), 0, 1, sigmaLog)
		form.all = params["all"] != 0
	case "proxy_anchor":
		form.positive = exponential(-p("alpha"), p("delta"), 1, sigmaLogOnePlus)
		form.negative = exponential(p("alpha"), -p("delta"), 1, sigmaLogOnePlus)
	default:
		return pairSum{}, false
	}
	return form, true
}
