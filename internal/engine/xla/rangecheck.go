package xla

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/exact"
)

// This file checks that the summands of exact sums are in range: finite, and small enough that the integers cannot overflow.

// checkRange returns exact.ErrRange if a downloaded sum had summands out of range. hostLargest has the bits of their largest
// magnitude, and exact.Max is the limit for that many shards. A NaN fails the comparison too. A download of floats has no hostLargest,
// and is checked when the host converts it.
func (g *gradients) checkRange(x *exactSum) error {
	if x.hostLargest == nil || math.Float32frombits(uint32(x.hostLargest[0])) <= float32(exact.Max(g.training.Shards)) {
		return nil
	}
	return exact.ErrRange
}

// checkOnDevice checks, before the update, the range of the sums that stay on a single device. It does nothing for joined devices,
// which Spread checks, or with a link. The gradients of a single shard remain floats, which the update converts.
func (g *gradients) checkOnDevice() error {
	if !g.staysOnDevice || g.joined || g.link != nil {
		return nil
	}
	var floats []handle
	var sizes []int
	for i := range g.sums {
		x := &g.sums[i]
		if x.shardFloats == nil {
			continue
		}
		if x.integers == nil { // the floats of a single shard
			floats = append(floats, x.shardFloats)
			sizes = append(sizes, x.part.Len())
			continue
		}
		// The floats of the last of several shards are not yet in the integers.
		if err := g.accumulate(x, g.rounds(x.part)); err != nil {
			return err
		}
	}
	return g.checkAllRanges(floats, sizes)
}

// checkAllRanges returns exact.ErrRange if the step's sums, or the given float vectors, have summands out of range. sizes are
// the lengths of those vectors. With checksLater, it only starts the check, and a later step reports the error (late.go).
func (g *gradients) checkAllRanges(floats []handle, sizes []int) error {
	inputs := slices.Clone(floats)
	for _, x := range g.sums {
		if x.largestBits != nil {
			inputs = append(inputs, x.largestBits)
		}
	}
	if len(inputs) == 0 {
		return nil
	}
	largest := inputs[0]
	// One program reduces several magnitudes to one, since each download would take as long as a launch.
	sumCount := len(inputs) - len(floats) // the number of sums, whose largest magnitudes the device has found already
	if sumCount > 1 || len(floats) > 0 {
		var err error
		g.free(g.latestLargest) // The result of the last check has been kept until now.
		p := g.programFor(programKey{name: "largest", more: fmt.Sprint(sizes, sumCount)},
			func() program { return largestProgram(sizes, sumCount) })
		g.latestLargest, err = g.runSingle(p, inputs...)
		if err != nil {
			return err
		}
		largest = g.latestLargest
	}
	if g.checksLater {
		return g.checkLater(largest)
	}
	// This sum only carries the magnitude to checkRange.
	x := &exactSum{hostLargest: make([]int32, 1)}
	return errors.Join(download(g.client, x.hostLargest, largest), g.checkRange(x))
}
