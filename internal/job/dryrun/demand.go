package dryrun

import (
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/recipe"
)

// GPUDemand describes a run on the given number of classes, so that a worker can budget the memory of its GPUs. nccl says that the
// worker has --transport nccl. Unlike a Plan, the result needs no dataset. Its Alone describes a worker that has all shards, as after
// the others have failed. Its UsesFabric says whether a worker with one GPU would sum with NCCL, given its memory limit.
func GPUDemand(r *recipe.Recipe, classes int, nccl bool) (*gpumemory.Demand, error) {
	n, err := r.NewNetwork()
	if err != nil {
		return nil, err
	}
	if r.KeepsFeatures() { // the backbone only evaluates, and the head is small beside it
		return &gpumemory.Demand{Alone: func(gpus int) gpumemory.Run {
			return gpumemory.Run{Network: n, BF16: r.Engine.Precision == "bf16", GPUs: gpus, Batch: gpumemory.Batch{Rows: 1, Shards: 1}}
		}}, nil
	}
	form, err := r.Loss.NewForm()
	if err != nil {
		return nil, err
	}
	b := r.Batch
	d := Plan{
		Batch:              Batch{Classes: b.Classes, Images: b.Images, Rows: b.Classes*b.Images + r.Semi.Unlabelled, Shards: b.Shards},
		sampledProxyParams: int64(form.NumProxies(r.SampledClasses(classes)) * n.Dim),
	}
	d.Data.Train.Classes = classes
	withShards := func(workerShards, gpus int) gpumemory.Run {
		plan := d
		plan.Batch.Own = workerShards
		return plan.workOfBusiestGPU(r, n, gpus)
	}
	demand := &gpumemory.Demand{Alone: func(gpus int) gpumemory.Run { return withShards(b.Shards, gpus) }}
	if !nccl || b.Shards == 1 {
		return demand, nil
	}
	workerShards := ceilDiv(b.Shards, r.Workers)
	if r.Workers == 1 { // the recipe does not count the workers of a job, so there may be one for each shard
		workerShards = 1
	}
	demand.UsesFabric = func(limit int64) bool {
		return d.whyNoNCCLOnCard(r, n, withShards(workerShards, 1), gpumemory.Card{Limit: limit}) == ""
	}
	return demand, nil
}
