package metrix

import "math"

// This file computes the sums inside a Part (form.go), which is the positive or the negative side of a loss: sig(SUM rho(s)). For an
// exponential part, Part.Rho returns the exponent log rho(s) and that exponent's derivative, instead of rho(s) and its derivative.
// Such a sum takes two passes. The first finds the extent of the similarities, and so the reference exponent ref. The second computes
// the terms times e^{-ref}, which cannot overflow.

// weight turns the label y of a mixed row into its weight in a sum: constant + slope * y.
type weight struct{ constant, slope float64 }

var (
	byLabel      = weight{0, 1}  // y, the weight in a sum over positives
	byComplement = weight{1, -1} // 1-y, the weight in a sum over negatives
	weightOne    = weight{1, 0}  // 1, the weight in a denominator that holds all candidates
)

// negativeWeight is what the form's negative sum weighs a row of label y with.
func (f *Form) negativeWeight() weight {
	if f.AllInDenominator {
		return weightOne
	}
	return byComplement
}

// extent is the least and the greatest similarity of a sum.
type extent struct{ min, max float64 }

// emptyExtent is the extent of an empty set of similarities.
func emptyExtent() extent { return extent{math.Inf(1), math.Inf(-1)} }

func (e *extent) add(s []float64) {
	lo, hi := e.min, e.max
	for _, x := range s {
		if !(x > lo && x < hi) { // Few x lie outside, so the slow min and max are mostly skipped. NaN enters here too.
			lo, hi = min(lo, x), max(hi, x)
		}
	}
	e.min, e.max = lo, hi
}

// join extends e by another extent.
func (e *extent) join(x extent) { e.min, e.max = min(e.min, x.min), max(e.max, x.max) }

// reference returns the greatest exponent of p over the extent e. terms.of subtracts it from every exponent, to avoid overflow.
// It is 0 for parts that are not sums of exponentials, and for an empty extent. Rho is monotone, so the greatest exponent is at an end.
func (p *Part) reference(e extent) float64 {
	if !p.Exponential || e.min > e.max {
		return 0
	}
	atMin, _ := p.Rho(e.min)
	atMax, _ := p.Rho(e.max)
	return max(atMin, atMax)
}

// terms are the terms of a part at some similarities: rho(s_j) e^{-ref}, and the derivative of what Part.Rho returns.
type terms struct {
	values, slopes []float64
	exponential    bool
}

// of computes the terms of p at the similarities s, relative to the reference exponent ref, and returns t.
func (t *terms) of(p *Part, s []float64, ref float64) *terms {
	t.values, t.slopes, t.exponential = resize(t.values, len(s)), resize(t.slopes, len(s)), p.Exponential
	values, slopes, rho := t.values[:len(s)], t.slopes[:len(s)], p.Rho
	for j, x := range s {
		v, dv := rho(x)
		values[j], slopes[j] = v-ref, dv // ref is 0 unless the part is exponential
	}
	if p.Exponential {
		exp(values)
	}
	return t
}

// sum returns SUM_j w(y_j) rho(s_j) e^{-ref}.
func (t *terms) sum(y []float32, w weight) float64 {
	var total float64
	y = y[:len(t.values)]
	for j, v := range t.values {
		total += w.of(y[j]) * v
	}
	return total
}

// addSlope adds scale * w(y_j) rho'(s_j) e^{-ref} to c_j.
func (t *terms) addSlope(c []float64, y []float32, w weight, scale float64) {
	n := len(t.slopes)
	y, c, values := y[:n], c[:n], t.values[:n]
	for j, dv := range t.slopes {
		e := 1.0 // In an exponential part, dv is the exponent's derivative, which the chain rule multiplies by the term.
		if t.exponential {
			e = values[j]
		}
		c[j] += scale * w.of(y[j]) * e * dv
	}
}

// countPositive returns how many terms w(y_j) rho(s_j) are above zero.
func (p *Part) countPositive(s []float64, y []float32, w weight) int {
	n := 0
	for j, x := range s {
		v, _ := p.Rho(x)
		if (p.Exponential || v > 0) && w.of(y[j]) > 0 {
			n++
		}
	}
	return n
}
