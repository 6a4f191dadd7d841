// Package gradscale scales gradients so that they travel between workers as one byte each (train.wire: byte).
//
// Adam's second moment v is a scale that all workers have, bit for bit, so it costs no message and no state. With S shards, a shard's
// gradient is about sqrt(v/S) in size. The quantisation step of a weight is a power of two near an eighth of that:
//
//	Apply       each shard's gradient becomes the nearest whole number of steps, in units of 2^-9
//	all-reduce  sums these exactly, mostly as one byte each, and returns the sums as FP8 E4M3, whose resolution is 2^-9
//	Undo        multiplies the sums by their steps, before clipping and the update
//
// Both roundings add about a thousandth to the variance of a gradient. Neither depends on which worker owns which shard.
//
// Proxies are never scaled: the gradient of a class in the batch can be any multiple of its earlier ones. They are rounded as
// with engine.Training.Short, and so is a stage of the network, the backbone or the head, in its first updates.
//
// With optimizer.clip_norm, v is the second moment of clipped gradients, so a moving average of the clipping factor corrects the
// scale. That average is part of the training state.
package gradscale

import (
	"cmp"
	"math"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/internal/numeric/parallel"
)

const (
	// UnitExponent is the binary exponent of one quantisation step after scaling, which is the smallest positive number of FP8 E4M3.
	UnitExponent = -9
	// largestFP8 is the largest number of FP8 E4M3.
	largestFP8 = 448
	// resolution is the quantisation step, as a fraction of the size of a shard's gradient.
	resolution = 1. / 8
	// warmUpdates is the number of updates after which the second moment is a usable scale.
	warmUpdates = 3
	// leastStepPerEpsilon is the smallest quantisation step, as a fraction of Adam's epsilon. Smaller gradients hardly move a weight.
	leastStepPerEpsilon = 1. / 64

	bias = 127 // exponent bias of a float32
)

// Scale describes the quantisation steps of one stage of the network in one training step. The zero value scales nothing. The biased
// exponent of a weight's step is max((e + Shift) >> 1, Least), where e is the biased exponent of its second moment. Adding Shift
// multiplies the second moment by a factor, and halving the exponent takes the square root.
type Scale struct {
	Shift int32   // biased exponent of the factor that turns a second moment into a squared quantisation step
	Least int32   // biased exponent of the smallest quantisation step
	Limit float32 // largest magnitude of a shard's gradient, in quantisation steps
	Range float32 // larger gradients stay as they are, so that summing them reports exact.ErrRange
}

// On reports whether gradients are scaled.
func (s Scale) On() bool { return s.Limit > 0 }

// Of returns the scale of a part of the weights, valid until the next update. A part is a range [Lo, Hi) of the flat weights, in
// which the backbone, the head and the proxies follow each other. Only a part within the backbone or the head is scaled.
func Of(blocks *engine.Blocks, training *engine.Training, part engine.Part) Scale {
	// stage is the stage in which part begins. The proxies follow the head, so a part with proxies ends beyond its stage.
	stage := blocks.Head
	if part.Lo < blocks.Backbone.Hi {
		stage = blocks.Backbone
	}
	if !training.Scaled || part.Hi > stage.Hi {
		return Scale{}
	}
	updates := fewestUpdates(blocks, training, stage)
	if updates < warmUpdates {
		return Scale{}
	}
	// Adam divides the second moment by biasCorrection. Below, the factor of sqrt(2) makes Ilogb round to the nearest exponent.
	biasCorrection := 1 - math.Pow(training.Optimizer.Betas[1], updates)
	factor := resolution * resolution / float64(training.Shards) / biasCorrection // the squared step, as a share of the second moment
	// clippingExponent corrects the second moment for optimizer.clip_norm. exact.Unit is the resolution of exact sums, and exact.Max
	// is the largest summand that they allow.
	return Scale{
		Shift: int32(bias + math.Ilogb(factor*math.Sqrt2) + clippingExponent(blocks)),
		Least: int32(bias + math.Ilogb(max(exact.Unit, training.Optimizer.Eps*leastStepPerEpsilon))),
		Limit: float32(math.Floor(math.Ldexp(min(largestFP8, exact.Max(training.Shards)), -UnitExponent))),
		Range: float32(exact.Max(training.Shards)),
	}
}

// fewestUpdates returns the fewest updates that a trained group of weights in a stage has had, or infinity if there is no such group.
func fewestUpdates(blocks *engine.Blocks, training *engine.Training, stage engine.Part) float64 {
	state := blocks.Optimizer.State()
	updatesByGroup := state[len(state)-1].Data // The last entry of an optimizer's state counts the updates of each group.
	fewest := math.Inf(1)
	for i, group := range training.Groups {
		isTrained, overlapsStage := group.LRScale != 0, group.Lo < stage.Hi && stage.Lo < group.Hi
		if isTrained && overlapsStage {
			fewest = min(fewest, float64(updatesByGroup[i]))
		}
	}
	return fewest
}

// Squares returns the second moments of a part of the weights on the host. They follow the first moments in Adam's state.
func Squares(b *engine.Blocks, part engine.Part) []float32 {
	return part.Of(b.Optimizer.State()[1].Data)
}

// Apply scales and rounds the gradients of a shard in place. squares has their second moments (Squares).
func (s Scale) Apply(gradients, squares []float32, threads int) {
	inPieces(gradients, squares, threads, s.apply)
}

// Undo turns scaled sums into gradients in place, and clamps them to [-clip, clip] unless clip is 0. squares must be
// the second moments that Apply was given.
func (s Scale) Undo(sums, squares []float32, clip float32, threads int) {
	clip = cmp.Or(clip, math.MaxFloat32)
	inPieces(sums, squares, threads, func(x, squares []float32) { s.undo(x, squares, clip) })
}

// inPieces calls do on matching pieces of x and squares, in parallel. Apply and Undo pass it the kernels of this processor, which are
// in assembly (scale_amd64.go) or else applyPlain and undoPlain.
func inPieces(x, squares []float32, threads int, do func(x, squares []float32)) {
	const piece = 1 << 16
	parallel.For(threads, (len(x)+piece-1)/piece, func(_, i int) {
		lo, hi := i*piece, min((i+1)*piece, len(x))
		do(x[lo:hi], squares[lo:hi])
	})
}

// exponent returns the biased exponent of a weight's quantisation step, given its second moment. A second moment is not
// negative, so dropping the 23 bits of its mantissa leaves its exponent.
func (s Scale) exponent(square float32) int32 {
	return max((int32(math.Float32bits(square)>>23)+s.Shift)>>1, s.Least)
}

// power returns the power of two that has the given biased exponent as a float32.
func power(biasedExponent int32) float32 { return math.Float32frombits(uint32(biasedExponent) << 23) }

// applyPlain is Apply in plain Go. power(2*bias - e) is the inverse of the step power(e). A gradient beyond Range, or NaN, is
// left as it is, so that the exact sum reports it.
func (s Scale) applyPlain(gradients, squares []float32) {
	for i, gradient := range gradients {
		if math.Abs(float64(gradient)) <= float64(s.Range) {
			wholeSteps := float32(math.RoundToEven(float64(gradient * power(2*bias-s.exponent(squares[i])))))
			gradients[i] = max(-s.Limit, min(s.Limit, wholeSteps)) * power(bias+UnitExponent)
		}
	}
}

// undoPlain is Undo in plain Go. A sum counts steps in units of 2^UnitExponent, so one factor removes that unit and applies the step.
func (s Scale) undoPlain(sums, squares []float32, clip float32) {
	for i := range sums {
		sums[i] = max(-clip, min(clip, sums[i]*power(s.exponent(squares[i])-UnitExponent)))
	}
}
