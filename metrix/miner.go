package metrix

import "math"

// Miner chooses pairs of an anchor's clean part from the least and greatest of its similarities. Positives
// below the first threshold and negatives above the second are kept; the other pairs get the weight 0.
// The choice is not differentiated. A side without pairs has min = +Inf and max = -Inf.
type Miner func(positiveMin, positiveMax, negativeMin, negativeMax float64) (positivesBelow, negativesAbove float64)

// MultiSimilarityMiner keeps the pairs that are hard relative to the other side (Wang et al. 2019, section 3.3):
// negatives more similar than the least similar positive, positives less similar than the most
// similar negative, each by more than -epsilon. An anchor that lacks one side keeps no pair.
func MultiSimilarityMiner(epsilon float64) Miner {
	return func(positiveMin, _, _, negativeMax float64) (positivesBelow, negativesAbove float64) {
		return negativeMax + epsilon, positiveMin - epsilon
	}
}

// mine applies the form's Miner to the similarities p of the positives and n of the negatives. y has their labels, positives first.
// A dropped pair gets the label that has no weight: 0 for a positive, 1 for a negative. It returns the extents of the kept pairs.
func (e *evaluation) mine(p, n []float64, y []float32) (keptPos, keptNeg extent) {
	pos, neg := emptyExtent(), emptyExtent()
	pos.add(p)
	neg.add(n)
	if e.form.Miner == nil {
		return pos, neg
	}
	below, above := e.form.Miner(pos.min, pos.max, neg.min, neg.max)
	keptPos, keptNeg = emptyExtent(), emptyExtent()
	for j, s := range p {
		if s < below {
			keptPos.add(p[j : j+1])
		} else {
			y[j] = 0
		}
	}
	for j, s := range n {
		if s > above {
			keptNeg.add(n[j : j+1])
		} else {
			y[len(p)+j] = 1
		}
	}
	return keptPos, keptNeg
}

// empty reports whether nothing was added to e.
func (e extent) empty() bool { return math.IsInf(e.min, 1) }
