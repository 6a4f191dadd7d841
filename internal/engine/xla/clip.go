package xla

import (
	"math"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/exact"
)

// clipFactor returns the factor by which clipping by norm multiplies the active gradients, as optim.ClipNormOf does. One program
// computes the norm from the gradients as floats, wherever they were summed, so its rounding does not depend on the number of workers.
//
// With clipping by norm, it leaves these floats in r.reducedGradients for the update, and returns exact.ErrRange if the norm is not finite.
func (r *replica) clipFactor(active engine.Part) (float32, error) {
	limit := r.training.ClipNorm
	if limit == 0 {
		return 1, nil
	}
	// If the host has not sent the packed gradients as floats, they are made from the device's own sums.
	if r.reducedGradients == nil {
		u := &update{invocation: newInvocation(r.client), replica: r}
		results, err := u.invocation.run(u.summedGradients(active))
		if err != nil {
			return 0, err
		}
		r.reducedGradients = results[0]
	}
	v := newInvocation(r.client)
	trained := trainedIn(r.training, active) // the ranges of trained weights, which follow each other in the packed vector
	gradients := v.argument("f32", trained.size(), r.reducedGradients)
	sum := v.constant(tensor{dtype: "f64"}, 0) // the sum of the squares of all gradients
	at := 0
	for _, p := range trained {
		x := v.convert("f64", v.narrow(gradients, 0, at, at+p.Len()))
		at += p.Len()
		sum = v.do("add", sum, v.sum(v.do("multiply", x, x), 0))
	}
	results, err := v.run(sum)
	if err != nil {
		return 0, err
	}
	defer r.free(results...)
	squares := make([]float64, 1)
	if err := download(r.client, squares, results[0]); err != nil {
		return 0, err
	}
	norm := math.Sqrt(squares[0])
	if math.IsNaN(norm) || math.IsInf(norm, 0) {
		return 0, exact.ErrRange
	}
	return float32(min(1, limit/norm)), nil
}

// clipValue clamps x to [-limit, limit], as optim.ClipValue does. A limit of 0 leaves x as it is.
func (b *builder) clipValue(x tensor, limit float64) tensor {
	if limit <= 0 {
		return x
	}
	limit = float64(float32(limit)) // The limit is rounded to the precision of the gradients.
	return b.do("maximum", b.do("minimum", x, b.constant(x, limit)), b.constant(x, -limit))
}
