package dryrun

import (
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/recipe"
)

// NeedsWorkerPerGPU reports whether the run fits the card with a worker for each GPU, but not if each task gives all its GPUs to one
// worker. The GPUs of one worker sum gradients among themselves, and need memory for their share of the exact sums and for NCCL's buffers.
func (d *Plan) NeedsWorkerPerGPU(r *recipe.Recipe, tasks, gpus int, card gpumemory.Card) bool {
	n, err := r.NewNetwork()
	if err != nil || r.KeepsFeatures() {
		return false
	}
	fits := func(workers, each int) bool {
		plan, placed := *d, *r
		placed.Workers = min(workers, d.Batch.Shards) // further workers are spares
		plan.Batch.Own = (d.Batch.Shards + placed.Workers - 1) / placed.Workers
		run := plan.onGPU(&placed, n, each)
		run.GPUs = each // the GPUs sum among themselves even if some have no shard
		_, fits := run.Within(card.Limit)
		return fits
	}
	return !fits(tasks, gpus) && fits(tasks*gpus, 1)
}
