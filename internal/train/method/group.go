package method

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// Collectives connect the ranks of a group, see allreduce.Ring. A call blocks until all ranks have made it, or its context ends.
type Collectives interface {
	AllGather(ctx context.Context, step run.Step, phase string, x []float32, parts []int) error
	Broadcast(ctx context.Context, step run.Step, phase string, has []bool, x []float32) error
}

// Group is the ranks that compute together, as one of them sees it at one step.
type Group struct {
	*step.Place
	Collectives
	Speeds []float64 // relative speed of each rank
	Step   run.Step  // the number of updates that the model has had
}

// Deal cuts n units of work into a range for each rank, in proportion to their speeds. With fewer units than ranks it cuts evenly.
func (g *Group) Deal(n int) []engine.Part {
	parts := make([]engine.Part, g.World)
	shares, err := sampler.Assign(n, g.Speeds)
	for r := range parts {
		if err != nil {
			parts[r].Lo, parts[r].Hi = run.Part(n, run.Rank(r), g.World)
		} else {
			lo := int(shares[r].First)
			parts[r] = engine.Part{Lo: lo, Hi: lo + shares[r].Count}
		}
	}
	return parts
}

// dealImages returns the range of n images that each rank embeds. The ranges are whole blocks, so that an image is in the same batch,
// and gets the same bits, whichever rank embeds it.
func (g *Group) dealImages(n int) []engine.Part {
	const block = evaluate.BlockRows
	parts := g.Deal((n + block - 1) / block)
	for r, p := range parts {
		parts[r] = engine.Part{Lo: min(p.Lo*block, n), Hi: min(p.Hi*block, n)}
	}
	return parts
}

// Lengths returns the number of floats of each part, if a unit has width floats.
func Lengths(parts []engine.Part, width int) []int {
	n := make([]int, len(parts))
	for i, p := range parts {
		n[i] = p.Len() * width
	}
	return n
}

// WhoHas all-gathers one boolean from each rank. own is this rank's.
func (g *Group) WhoHas(ctx context.Context, own bool) ([]bool, error) {
	x := make([]float32, g.World)
	if own {
		x[g.Rank] = 1
	}
	err := g.AllGather(ctx, 0, "who has features", x, slices.Repeat([]int{1}, g.World)) // the name is part of the protocol
	has := make([]bool, g.World)
	for r := range has {
		has[r] = x[r] == 1
	}
	return has, err
}
