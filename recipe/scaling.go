package recipe

import "math"

// peakLR is optimizer.lr, scaled to the batch size. The square root and the division are correctly rounded on every platform.
func (r *Recipe) peakLR() float64 {
	o := r.Optimizer
	if o.LRBatchSize == 0 || o.LRScaling == "none" {
		return o.LR
	}
	factor := float64(r.rows()) / float64(o.LRBatchSize)
	if o.LRScaling == "sqrt" {
		factor = math.Sqrt(factor)
	}
	return o.LR * factor
}
