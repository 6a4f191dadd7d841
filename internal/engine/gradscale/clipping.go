package gradscale

import (
	"math"

	"github.com/metrixml/metrix/internal/engine"
)

// The second moment comes from gradients that were clipped by their norm, but it scales gradients that are not clipped yet. Without a
// correction, the scaled gradients would take more than a byte. So engine.Blocks.Clipping keeps a moving average of the clipping's
// strength. It averages exponents, so that one outlier does not make the quantisation so coarse that the next gradients round to zero.

// The indices of the values in engine.Blocks.Clipping.
const (
	clippedBy      = iota // the average of log2((unclipped norm / clipped norm)^2); the square is that of a second moment
	clippedUpdates        // the number of updates in that average, up to clippingWindow
	// ClippingLen is the length of engine.Blocks.Clipping.
	ClippingLen
)

const (
	clippingWindow = 8  // updates that the moving average covers
	mostClipping   = 60 // upper bound of clippedBy; Adam's epsilon hides gradients that are clipped more
)

// Clipped records that an update has multiplied its gradients by a factor, from 0 to 1. It does nothing if b keeps no average.
func Clipped(b *engine.Blocks, factor float32) {
	c := b.Clipping
	if len(c) == 0 {
		return
	}
	squared := float64(factor) * float64(factor)
	// The factor of sqrt(2) makes Ilogb round log2(1/squared) to the nearest integer, and not down.
	exponent := float32(min(mostClipping, math.Ilogb(math.Sqrt2/squared)))
	// This is the plain mean of the first clippingWindow exponents. Each later one enters with the weight 1/clippingWindow.
	c[clippedUpdates] = min(c[clippedUpdates]+1, clippingWindow)
	c[clippedBy] += (exponent - c[clippedBy]) / c[clippedUpdates]
}

// clippingExponent returns log2 of the factor that turns the second moment into the second moment of unclipped gradients.
func clippingExponent(b *engine.Blocks) int {
	if len(b.Clipping) == 0 {
		return 0
	}
	return int(math.Round(float64(b.Clipping[clippedBy])))
}
