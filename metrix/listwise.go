package metrix

import "math"

// Listwise is the loss of an anchor as one function of all its similarities at once. It is for losses that weigh every positive
// against the negatives, and so do not fit the package comment's formula, which sums positives and negatives separately.
// A Form with a Listwise is reduced, mixed, cut into ranges of anchors and differentiated like any other.
type Listwise struct {
	// Loss returns the loss of one anchor, 0 where there is nothing to compare, and how many of
	// its terms are above zero (what MeanOverNonZero counts). It is called from several goroutines.
	Loss func(n Neighbors) (value float64, nonzero int)
	// Terms returns how many terms an anchor has (what MeanOverTerms counts). It is nil if an anchor has one term.
	Terms func(positives, negatives int) int
	// Soft says that Loss has a meaning for labels between 0 and 1, so that it can be mixed.
	Soft bool
	// Between says that Loss also needs the similarities between positives and negatives (Neighbors.Between).
	Between bool
}

// Neighbors is what one anchor is compared with.
type Neighbors struct {
	S []float64 // similarity s(a, x) of the anchor a with each candidate x
	Y []float32 // label of each x: 1 positive, 0 negative, and lambda for mixes
	// Class is the class of the anchor. It is 0 if S has mixes.
	Class int32
	// Positives is the number of positives, which come first in S. It is -1 if S has mixes.
	Positives int
	// DS receives dLoss/dS, and is zeroed before Loss is called. It is nil if no gradient is wanted.
	DS []float64
	// Between returns the similarities of positive number p, in [0, Positives), with all
	// negatives, in the order of S; they are valid until the next call. AddBetween adds the
	// derivative with respect to them. Both functions are nil unless Listwise.Between is set.
	Between    func(p int) []float64
	AddBetween func(p int, ds []float64)

	// With Form.Virtual, mixes join the batch as anchors, and can be shorter than 1. Their similarity with themselves then varies.
	shortfall float64  // 1 - s(a, a); 0 for an anchor of unit length
	dSelf     *float64 // receives dLoss/ds(a, a), unless s(a, a) is a constant
}

// self returns s(a, a), the anchor's similarity with itself.
func (n Neighbors) self() float64 { return 1 - n.shortfall }

// softplus returns log(1 + e^x) and its derivative, the logistic function of x.
func softplus(x float64) (y, dy float64) {
	if x > 0 {
		e := math.Exp(-x)
		return x + math.Log1p(e), 1 / (1 + e)
	}
	e := math.Exp(x)
	return math.Log1p(e), e / (1 + e)
}

// logSum returns log SUM_k w(y_k) e^{s_k / t}, minus infinity for a sum without weight. s has the similarities, y their
// labels, and t is the temperature. The weight of a label y is 1-y with byComplement, and 1 with weightOne.
func logSum(s []float64, y []float32, w weight, t float64) float64 {
	// The largest similarity with a weight is subtracted from all, so that their exponentials do not overflow.
	largest := math.Inf(-1)
	for k, x := range s {
		// The negation lets a NaN through, which max then passes on to the result.
		if !(x < largest) && w.of(y[k]) > 0 {
			largest = max(largest, x)
		}
	}
	if math.IsInf(largest, -1) {
		return largest
	}
	var sum float64
	var buffer chunk
	for lo := 0; lo < len(s); lo += len(buffer) {
		e := buffer.exp(s[lo:], largest, t, 0) // The 0 subtracts nothing further.
		for k, label := range y[lo:][:len(e)] {
			sum += w.of(label) * e[k]
		}
	}
	return largest/t + math.Log(sum)
}

// chunk holds exponentials, which are computed many at a time.
type chunk [256]float64

// exp returns e^{(s_k - largest)/t - logSumExp} for the first elements of s, as many as the chunk holds. The result is valid
// until the next call. With largest 0 and the logSum of s, it is the softmax of s/t.
func (c *chunk) exp(s []float64, largest, t, logSumExp float64) []float64 {
	e := c[:min(len(c), len(s))]
	logits(e, s[:len(e)], largest, t, logSumExp) // It writes the exponents to e.
	exp(e)                                       // It replaces each by its exponential.
	return e
}

// of returns the weight of a row of label y.
func (w weight) of(y float32) float64 { return w.constant + w.slope*float64(y) }

// softmaxOfPositives is the loss of SimCLR for any number of positives (Chen et al. 2020):
//
//	SUM_p y_p log( 1 + SUM_n (1 - y_n) e^{(s_n - s_p)/t} )
//
// that is, -log of the softmax of each positive among itself and the negatives. A mix is compared
// as a positive with weight y and is in the sum with weight 1-y. The terms of the loss are the positives. rho is applied to each
// positive's similarity s_p first, for example to subtract a margin. t is the temperature.
func softmaxOfPositives(t float64, rho Scalar) *Listwise {
	return &Listwise{Soft: true, Terms: func(positives, _ int) int { return positives }, Loss: func(n Neighbors) (value float64, nonzero int) {
		logSumExp := logSum(n.S, n.Y, byComplement, t)
		if math.IsInf(logSumExp, -1) { // The anchor has no negatives.
			return 0, 0
		}
		// dLogSumExp sums the derivatives with respect to logSumExp. The last loop distributes it over the negatives by their softmax.
		var dLogSumExp float64
		for j, s := range n.S {
			y := float64(n.Y[j])
			if y == 0 {
				continue
			}
			adjusted, slope := rho(s) // rho(s) and its derivative
			term, dTerm := softplus(logSumExp - adjusted/t)
			value += y * term
			if term > 0 {
				nonzero++
			}
			if n.DS != nil {
				n.DS[j] -= y * dTerm * slope / t
				dLogSumExp += y * dTerm
			}
		}
		var buffer chunk
		scale := dLogSumExp / t
		// The loop does not run if DS is nil. addNegatives adds scale (1 - y) e^{s/t - logSumExp} to each derivative.
		for lo := 0; lo < len(n.DS); lo += len(buffer) {
			addNegatives(n.DS[lo:], buffer.exp(n.S[lo:], 0, t, logSumExp), n.Y[lo:], scale)
		}
		return value, nonzero
	}}
}

// supervisedContrast is the supervised contrastive loss, its sum outside the logarithm (Khosla et al. 2020, L_out):
//
//	(1 / SUM_p y_p) SUM_p y_p ( log SUM_x e^{s_x/t} - s_p/t )
//
// with x over all candidates. A mix is a positive with weight y, and is in the inner sum with weight 1. Each
// anchor is one term of the loss.
func supervisedContrast(t float64) *Listwise {
	return &Listwise{Soft: true, Loss: func(n Neighbors) (value float64, nonzero int) {
		var labelSum, weightedSum float64
		for j, s := range n.S {
			labelSum += float64(n.Y[j])
			weightedSum += float64(n.Y[j]) * s
		}
		if labelSum == 0 { // The anchor has no positives.
			return 0, 0
		}
		logSumExp := logSum(n.S, n.Y, weightOne, t)
		value = logSumExp - weightedSum/labelSum/t
		var buffer chunk
		// The derivative is the candidate's softmax minus its share of the labels, divided by t. The loop does not run if DS is nil.
		for lo := 0; lo < len(n.DS); lo += len(buffer) {
			for k, softmax := range buffer.exp(n.S[lo:], 0, t, logSumExp) {
				n.DS[lo+k] += (softmax - float64(n.Y[lo+k])/labelSum) / t
			}
		}
		if value > 0 {
			nonzero = 1
		}
		return value, nonzero
	}}
}
