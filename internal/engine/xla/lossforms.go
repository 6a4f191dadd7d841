package xla

import (
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/metrix"
)

// form describes how programs compute a loss.
type form struct {
	formula formula
	// nonZeroSummands says which summands of the positive and of the negative part are above zero, for a mean over the non-zero summands.
	nonZeroSummands func(t pairTable) (positive, negative tensor)
	usesMiner       bool // clean pairs are chosen by the multi-similarity miner
	// epsilon is the margin of that miner.
	epsilon          float64
	listsPositives   bool // the formula needs pairTable.positiveColumns, the list of each anchor's positives
	refusesMixes     bool // the loss is not defined for mixes, although it needs no such list
	anchorIsPositive bool // the anchor is one of its positives, with similarity 1
}

// formOf returns the form of a loss. Its formula is nil if there is no program for the loss.
func formOf(f metrix.Form) form {
	if l, ok := f.PairLoss(); ok {
		return form{formula: pairLossFormula(l, f.AllInDenominator), nonZeroSummands: nonZeroPairTerms(l), usesMiner: l.Mine, epsilon: l.Epsilon}
	}
	if !mixpool.HasProgram(f) {
		return form{}
	}
	c := f.Constants
	switch f.Name {
	case "nt_xent":
		return softmaxOfPositives(c["temperature"], identityMap)
	case "nt_xent_hyperbolic":
		return mapSimilarities(minusPoincareDistance(c["curvature"], c["radius"]), softmaxOfPositives(c["temperature"], identityMap))
	case "cosface":
		return softmaxOfPositives(1/c["scale"], subtractMargin(c["margin"]))
	case "arcface":
		return softmaxOfPositives(1/c["scale"], widerAngle(sameMargin(c["margin"])))
	case "subcenter_arcface":
		return nearestOf(f.Centers, softmaxOfPositives(1/c["scale"], widerAngle(marginOfClass)))
	case "supcon":
		return form{formula: supervisedContrast(c["temperature"])}
	case "smooth_ap":
		return form{formula: smoothPrecision(c["temperature"]), listsPositives: true, anchorIsPositive: true}
	case "recall_at_k":
		return form{formula: smoothRecall(c["rank_temperature"], c["by_k"] != 0, c["temperature"], c["count_query"] != 0), listsPositives: true}
	case "sup_ap":
		return form{formula: boundedPrecision(c), listsPositives: true, anchorIsPositive: true}
	case "triplet":
		if mixpool.MinesFirst(f) {
			return hardestTriplets(c)
		}
		return triplets(c)
	}
	return form{}
}
