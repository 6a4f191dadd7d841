package host

import (
	"errors"
	"math"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gradscale"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
)

// This file has the parts of a step on the host, on Blocks. A replica on a device calls them for whatever it does not do itself.

// CountForward adds the batch statistics of a forward pass in the mode Train, which Blocks.Sums holds, to the exact sums. It also counts
// the pass in the sum Forwards, by which TakeTrained divides the statistics to get their mean.
func CountForward(b *engine.Blocks, t *engine.Training) error {
	if err := b.CheckStep(t); err != nil {
		return err
	}
	one, err := exact.Of(1, t.Shards)
	b.ExactOf(b.Forwards)[0] += one
	return errors.Join(err, exact.Add(b.ExactOf(b.Statistics), b.Statistics.Of(b.Sums), t.Shards))
}

// Reduce implements engine.Replica.Reduce on the host: it leaves the sums over all workers in a part of Blocks.Sums. sum runs the
// all-reduce, and is nil for a worker without peers. shardSums has the exact sums of this worker's shards, and lastShard has the gradients
// of one more shard, which are not in shardSums. Either may be nil.
func Reduce(b *engine.Blocks, t *engine.Training, part engine.Part, shardSums []int64, lastShard []float32, sum func(engine.Summands) error) error {
	if err := checkPart(b, t, part, shardSums, lastShard); err != nil {
		return err
	}
	// The parts of Blocks.Sums up to the end of the proxies are gradients. Only those are clipped.
	s := &summands{
		shardSums: shardSums, lastShard: lastShard, totals: part.Of(b.Sums), shards: t.Shards, short: t.Short,
		gradientCount: min(part.Hi, b.Proxies.Hi) - part.Lo, clip: t.ClipValue,
	}
	// Scaled gradients are quantised already, and are clipped only when Update has unscaled them.
	if gradscale.Of(b, t, part).On() {
		s.scaled, s.short, s.clip = true, false, 0
	}
	if sum == nil {
		return parallel.Ranges(t.Threads, len(s.totals), taskValues, s.finishAlone)
	}
	return sum(s)
}

// Active returns the part of the weights that an update changes.
func Active(b *engine.Blocks, headOnly bool) engine.Part {
	if headOnly {
		return engine.Part{Lo: b.Head.Lo, Hi: b.Proxies.Hi}
	}
	return engine.Part{Hi: b.Proxies.Hi}
}

// ClipNorm scales the gradients of the trained weights in active down to the norm t.ClipNorm. Frozen weights do not count.
func ClipNorm(b *engine.Blocks, t *engine.Training, active engine.Part) error {
	if err := b.CheckStep(t); err != nil {
		return err
	}
	if t.ClipNorm == 0 {
		return nil
	}
	var gradients [][]float32
	for _, p := range optim.Trained(t.Groups, active) {
		gradients = append(gradients, p.Of(b.Sums))
	}
	norm := optim.ClipNormOf(t.ClipNorm, gradients...)
	if math.IsNaN(norm) || math.IsInf(norm, 0) {
		return exact.ErrRange
	}
	// Package gradscale adapts its scale to the factor by which gradients are clipped.
	gradscale.Clipped(b, float32(min(1, t.ClipNorm/norm)))
	return nil
}

// Update implements engine.Replica.Update for the weights in Blocks.
func Update(b *engine.Blocks, t *engine.Training, lr float64, headOnly bool) error {
	if err := b.CheckUpdate(t); err != nil {
		return err
	}
	active := Active(b, headOnly)
	unscale(b, t, active)
	if err := ClipNorm(b, t, active); err != nil {
		return err
	}
	if err := b.Optimizer.Step(b.Weights, b.Sums[:b.Proxies.Hi], lr, active); err != nil {
		return err
	}
	b.Version++
	if t.Constrain != nil {
		if err := t.Constrain(b.Weights); err != nil {
			return err
		}
	}
	TakeTrained(b, headOnly)
	return nil
}

// momentum is the weight of a step's statistics in the running statistics of batch norm.
const momentum = 0.1

// TakeStatistics updates batch norm's running statistics with the statistics of a step.
func TakeStatistics(b *engine.Blocks) { TakeTrained(b, false) }

// TakeTrained is TakeStatistics for a step that may have trained only the head. The backbone's statistics then stay frozen,
// unless Blocks.StillLive is set.
func TakeTrained(b *engine.Blocks, headOnly bool) {
	forwards, sums := b.Sums[b.Forwards.Lo], b.Statistics.Of(b.Sums)
	if forwards == 0 {
		return
	}
	// Live has, for each stage, the ranges of Buffers that belong to trained batch norms.
	for stage, live := range b.Live {
		if headOnly && !b.StillLive && model.Stage(stage) == model.Backbone {
			continue
		}
		for _, p := range live {
			for i := p.Lo; i < p.Hi; i++ {
				b.Buffers[i] += momentum * (sums[i]/forwards - b.Buffers[i])
			}
		}
	}
}
