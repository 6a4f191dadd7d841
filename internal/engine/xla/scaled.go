package xla

import (
	"fmt"
	"math"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gradscale"
)

// With train.wire byte, each gradient becomes a whole number of quantisation steps, whose size follows from Adam's second moment. The
// device scales the gradients, because it has the second moments. It computes the same bits as package gradscale. The host only sums
// the scaled gradients.
//
// A quantisation step is a power of two, which differs from weight to weight. A scaled gradient is its number of steps times
// 2^gradscale.UnitExponent, whatever the size of its step.

// rounds reports whether the gradients of a part are rounded in blocks when they become the integers of an exact sum. Training.Short
// asks for that, so that workers exchange fewer bytes. Scaled gradients are already rounded.
func (g *gradients) rounds(part engine.Part) bool {
	return g.training.Short && !gradscale.Of(g.blocks, g.training, part).On()
}

// scaleShard rounds the gradients of a whole shard to quantisation steps, as gradscale.Scale.Apply does. Gradients that are out of range
// stay as they are, so that the range check finds them. It replaces x.shardFloats, the gradients of the shard in progress.
func (r *replica) scaleShard(x *exactSum) error {
	s := gradscale.Of(r.blocks, r.training, x.part)
	if !s.On() {
		return nil
	}
	v := newInvocation(r.client)
	all := v.argument("f32", x.part.Len(), x.shardFloats) // includes the frozen weights, whose values stay as they are
	trained := trainedIn(r.training, x.part)
	gradients := v.pack(trained, all)
	exponents := r.stepExponents(v, s, x.part)
	steps := v.do("round_nearest_even", v.do("multiply", gradients, v.powerOfTwo(v.do("negate", exponents))))
	steps = v.clipValue(steps, float64(s.Limit))
	inRange := v.compare("LE", v.do("abs", gradients), v.constant(gradients, float64(s.Range)))
	scaled := v.do("select", inRange, v.scale(steps, math.Ldexp(1, gradscale.UnitExponent)), gradients)
	results, err := v.run(v.unpack(trained, all, scaled))
	if err != nil {
		return err
	}
	r.free(x.shardFloats)
	x.shardFloats = results[0]
	return nil
}

// unscaleReduced multiplies reducedGradients, the packed sums of an update, by their quantisation steps and clips them by value, as
// gradscale.Scale.Undo does. active is the range of the weights that the update changes.
func (r *replica) unscaleReduced(active engine.Part) error {
	b, t := r.blocks, r.training
	if !t.Scaled {
		return nil
	}
	v := newInvocation(r.client)
	reduced := v.argument("f32", trainedIn(t, active).size(), r.reducedGradients)
	var stages []tensor
	at := 0 // where the next stage begins in reduced, which has only the trained weights of the active stages
	for _, stage := range []engine.Part{b.Backbone, b.Head, b.Proxies} {
		n := trainedIn(t, stage).size()
		if stage.Lo < active.Lo || n == 0 {
			continue
		}
		x := v.narrow(reduced, 0, at, at+n)
		at += n
		if s := gradscale.Of(b, t, stage); s.On() {
			exponents := r.stepExponents(v, s, stage)
			x = v.do("multiply", x, v.powerOfTwo(v.do("subtract", exponents, v.intConstant(exponents, gradscale.UnitExponent))))
			x = v.clipValue(x, t.ClipValue)
		}
		stages = append(stages, x)
	}
	results, err := v.run(v.concat(0, stages...))
	if err != nil {
		return err
	}
	r.free(r.reducedGradients)
	r.reducedGradients = results[0]
	return nil
}

// A float32 stores its exponent plus floatBias, above the bits of its mantissa.
const (
	floatBias         = 127
	floatMantissaBits = 23
)

// stepExponents returns the unbiased exponent of the quantisation step for each trained weight of a part. The biased exponent is
// max((e + s.Shift) >> 1, s.Least), where e is the biased exponent of the weight's second moment. Halving it takes the square root.
func (r *replica) stepExponents(v *invocation, s gradscale.Scale, part engine.Part) tensor {
	squares := r.secondMoments(v, part)
	bits := v.op("bitcast_convert", "", "i32", squares.dims, squares)
	e := v.do("shift_right_logical", bits, v.intConstant(bits, floatMantissaBits)) // The sign bit of a second moment is 0.
	// The shift changes with Adam's bias correction, so it is an argument of the program and not a constant.
	shifted := v.do("add", e, v.broadcast(v.reshape(v.scalarArgument(int(s.Shift))), e))
	halved := v.do("shift_right_arithmetic", shifted, v.intConstant(shifted, 1))
	biased := v.do("maximum", halved, v.intConstant(shifted, int(s.Least)))
	return v.do("subtract", biased, v.intConstant(biased, floatBias))
}

// secondMoments returns Adam's second moments of the trained weights of a part.
func (r *replica) secondMoments(v *invocation, part engine.Part) tensor {
	trained := trainedIn(r.training, part)
	if len(r.moments) == 0 { // The host updates the weights, so only the host has the moments.
		return uploadArgument(v, packed(trained, gradscale.Squares(r.blocks, part)))
	}
	// r.moments[1] is a packed vector of all second moments, in which the part follows the trained weights before it.
	first := trainedIn(r.training, engine.Part{Hi: part.Lo}).size()
	all := v.argument("f32", r.trainedParts.size(), r.moments[1])
	// The offset is an argument, so that equal blocks of the network share one program.
	return v.dynamicSlice(all, v.reshape(v.scalarArgument(first)), trained.size())
}

// intConstant returns n in the shape and the type of another tensor.
func (b *builder) intConstant(like tensor, n int) tensor { return b.literal(like, fmt.Sprint(n)) }

// powerOfTwo is 2 to the power of integers, exactly.
func (b *builder) powerOfTwo(exponents tensor) tensor {
	bits := b.do("shift_left", b.do("add", exponents, b.intConstant(exponents, floatBias)), b.intConstant(exponents, floatMantissaBits))
	return b.op("bitcast_convert", "", "f32", bits.dims, bits)
}
