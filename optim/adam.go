package optim

import "math"

// adam is Adam (Kingma and Ba 2015) or, decoupled, AdamW (Loshchilov and Hutter 2019):
//
//	p <- p - lr x decay x p                  AdamW only
//	g <- grad [+ decay x p]                  Adam only
//	m <- b1 m + (1 - b1) g
//	v <- b2 v + (1 - b2) g^2
//	p <- p - lr / (1 - b1^t) x m / (sqrt(v) / sqrt(1 - b2^t) + eps)
//
// with t the group's own count of steps.
func adam(name string, decoupled bool) Rule {
	return Rule{Name: name, State: []string{"mean", "square"}, Update: func(c Config, m Move, params, grads []float32, state [][]float32) {
		k := AdamConstantsOf(c, m, decoupled)
		k.update(params, grads, state[0], state[1])
	}}
}

// AdamConstants are the scalars of one group's update. adam_amd64.s and the CUDA kernels read them in this order.
type AdamConstants struct {
	Shrink, Decay         float32 // p *= shrink; g += decay x p
	Keep1, New1           float32 // b1, 1 - b1
	Keep2, New2           float32 // b2, 1 - b2
	Rate, Correction, Eps float32 // lr / (1 - b1^t), sqrt(1 - b2^t)
}

// AdamConstantsOf returns the constants of an update by Adam or, if the decay is decoupled from the gradient, by AdamW.
func AdamConstantsOf(c Config, m Move, decoupled bool) AdamConstants {
	k := AdamConstants{
		Shrink: 1, Decay: float32(m.Decay),
		Keep1: float32(c.Betas[0]), New1: float32(1 - c.Betas[0]),
		Keep2: float32(c.Betas[1]), New2: float32(1 - c.Betas[1]),
		Rate:       float32(m.Rate / (1 - math.Pow(c.Betas[0], m.Count))),
		Correction: float32(math.Sqrt(1 - math.Pow(c.Betas[1], m.Count))),
		Eps:        float32(c.Eps),
	}
	if decoupled {
		k.Shrink, k.Decay = float32(1-m.Rate*m.Decay), 0
	}
	return k
}

// updatePlain is the portable update, which the AVX version must equal bit by bit.
func (c *AdamConstants) updatePlain(params, grads, mean, square []float32) {
	n := len(params)
	grads, mean, square = grads[:n], mean[:n], square[:n]
	shrink, decay, keep1, new1, keep2, new2 := c.Shrink, c.Decay, c.Keep1, c.New1, c.Keep2, c.New2
	rate, correction, eps := c.Rate, c.Correction, c.Eps
	for i, p := range params {
		g := grads[i] + decay*p
		p *= shrink
		m := keep1*mean[i] + new1*g
		v := keep2*square[i] + new2*g*g
		mean[i], square[i] = m, v
		params[i] = p - rate*m/(float32(math.Sqrt(float64(v)))/correction+eps)
	}
}
