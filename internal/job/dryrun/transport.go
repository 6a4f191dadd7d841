package dryrun

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// This file compares the two transports of gradients: the default, which is the ring, and NCCL. A fabric is an InfiniBand or RoCE network.

// fabricSpeeds are common bandwidths of a node's InfiniBand or RoCE in Gbit/s, fastest first.
var fabricSpeeds = []int{3200, 400, 100}

// usualFabric is the bandwidth in Gbit/s that the total time of a run with NCCL assumes.
const usualFabric = 400

// Fabric compares the transports on InfiniBand or RoCE of one speed. Default and NCCL are the percentages of a step in which
// the GPUs compute with each transport.
type Fabric struct {
	Gbit    int `json:"gbit_per_second"`
	Default int `json:"gpu_busy_percent_default"`
	NCCL    int `json:"gpu_busy_percent_nccl"`
}

// WhyNoNCCL says, as a clause, why the plan's steps use the ring (the all-reduce through the hosts) even with --transport nccl.
// It is empty if all steps can use NCCL, given enough GPU memory.
func (d *Plan) WhyNoNCCL(r *recipe.Recipe, n *model.Network) string {
	n = withFrozen(r, n)
	mixup := d.mixupPlacement(r)
	mixedImages, mixedMaps := hardestMixes(r) // for each row of the batch
	trainsBackbone := slices.ContainsFunc(n.Params, func(p model.Param) bool { return p.Stage == model.Backbone && !p.Frozen })
	// liveHead says that the head has batch norm statistics that training updates.
	liveHead := r.Model.BatchNorm != "frozen" && slices.ContainsFunc(n.Buffers, func(p model.Param) bool { return p.Stage == model.Head && !p.Frozen })
	// NCCL serves only fused steps with exact gradients.
	switch {
	case !engine.HasOnGPUs(r.Engine.Name, engine.NCCL):
		return "the engine is not xla"
	case r.Train.Wire != "exact":
		return "train.wire is not exact"
	case mixup.Fused: // a fused mixup implies a fused step
		return ""
	}
	// Without a fused mixup, each of the following keeps the step from being fused. LossOnHost returns a reason, or "" for a loss
	// on the GPUs.
	switch {
	case mixedImages > 0, mixedMaps > 0, mixup.OnHost():
		return "a step with this mixup is not fused"
	case !trainsBackbone, liveHead, r.MixupSetup(d.Data.Train.Classes).LossOnHost() != "":
		return "a step with this model and loss is not fused"
	}
	return ""
}

// whyNoNCCLOnCard is WhyNoNCCL for a particular kind of GPU, whose memory can be a further reason.
func (d *Plan) whyNoNCCLOnCard(r *recipe.Recipe, n *model.Network, run gpumemory.Run, card gpumemory.Card) string {
	if reason := d.WhyNoNCCL(r, n); reason != "" {
		return reason
	}
	// Recompute stands for the gradient cache. Like a worker, Within turns it on only if the run does not fit without it.
	run.Recompute = false
	fitted, _ := run.Within(card.Limit)
	switch {
	case fitted.Recompute && !d.mixupPlacement(r).Fused:
		return "the step is not fused, since it needs the gradient cache"
	case !fitted.FitsWithFabric(card.Limit):
		return gpumemory.NoRoomForFabric
	}
	return ""
}

// way completes the report's "a worker sends about ... in a step" with the way that the bytes take. It is empty for the ring.
func (d *Plan) way() string {
	if d.usesNCCL {
		return ", from GPU to GPU"
	}
	return ""
}

// links returns the network bandwidths in Gbit/s for which a run is estimated, and the bandwidth that its total time assumes.
// A placedRun is a run on the layout p.at. Without NCCL, the bandwidths are those of ordinary networks.
func (p *placedRun) links() (all []int, usual int) {
	if p.at.NCCL {
		return fabricSpeeds, usualFabric
	}
	return linkSpeeds[:], linkSpeeds[0]
}

// fabrics compares the transports at each of fabricSpeeds, with the same cores for both. It is empty if the run cannot use NCCL.
func (p *placedRun) fabrics() (all []Fabric) {
	if p.ncclObstacle != "" {
		return nil
	}
	ring, nccl := *p, *p
	ring.at.NCCL, nccl.at.NCCL = false, true
	for _, gbit := range fabricSpeeds {
		all = append(all, Fabric{Gbit: gbit, Default: ring.busyPercentInSteps(gbit), NCCL: nccl.busyPercentInSteps(gbit)})
	}
	return all
}

// isFaster reports whether NCCL is faster than the default transport. Only a clear gain is worth leaving the default, so
// leastGain is a factor a little above 1.
func (f Fabric) isFaster() bool { return float64(f.NCCL) > leastGain*float64(f.Default) }

// String names the faster transport.
func (f Fabric) String() string {
	if f.isFaster() {
		return fmt.Sprintf("on InfiniBand or RoCE at %d Gbit/s, --transport nccl is faster: an estimated %d %% busy instead of %d %%", f.Gbit, f.NCCL, f.Default)
	}
	return fmt.Sprintf("on InfiniBand or RoCE at %d Gbit/s, keep the default: an estimated %d %% busy, and %d %% with NCCL", f.Gbit, f.Default, f.NCCL)
}
