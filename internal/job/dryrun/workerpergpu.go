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
	fits := func(workers, workerGPUs int) bool {
		plan, trial := *d, *r
		trial.Workers = min(workers, d.Batch.Shards) // further workers are spares
		plan.Batch.Own = ceilDiv(d.Batch.Shards, trial.Workers)
		run := plan.workOfBusiestGPU(&trial, n, workerGPUs)
		run.GPUs = workerGPUs // the GPUs sum among themselves even if some have no shard
		_, fits := run.Within(card.Limit)
		return fits
	}
	return !fits(tasks, gpus) && fits(tasks*gpus, 1)
}
