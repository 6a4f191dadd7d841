package app

import (
	"cmp"
	"context"
	"runtime"

	"github.com/metrixml/metrix/checkpoint"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/training/dryrun"
	"github.com/metrixml/metrix/recipe"
)

// target says whether a recipe is trained on GPUs, and whether these have bf16.
type target func(r *recipe.Recipe) (gpus, bf16 bool)

// thisMachine is the target of runs that are trained where they are created.
func thisMachine(r *recipe.Recipe) (gpus, bf16 bool) {
	gpus = engines.OnGPU(r)
	return gpus, gpus && engines.HasBF16()
}

// completion gives a recipe the defaults of the target.
func (on target) completion(*recipe.Recipe, func(key string) bool) (recipe.Completion, error) {
	return recipe.Completion{GPU: on}, nil
}

// keepBegun takes back the defaults for GPUs if the checkpoints in out are of a run that began without them.
func keepBegun(r *recipe.Recipe, out, path string, set []string) {
	if out == "" || bucket.Is(out) || !engines.OnGPU(r) {
		return
	}
	if _, _, old, err := rundir.Checkpoint(rundir.Checkpoints(out)); err == nil {
		runspec.AsBegun(r, old, path, set)
	}
}

// gpuAdvice names what keeps the GPUs of a run waiting. Of a job with several tasks, the workers tell how they share the shards.
func (o *trainOptions) gpuAdvice(ctx context.Context, r *recipe.Recipe, data string) []string {
	if !engines.OnGPU(r) {
		return engines.UnusedGPUs(r)
	}
	g := dryrun.GPUs{Visible: engines.Visible(), Used: r.Workers * o.devices.GPUs(), Cores: cmp.Or(o.Cores, runtime.GOMAXPROCS(0))}
	if g.Here = min(g.Used, cmp.Or(g.Visible, g.Used)); o.cluster != nil {
		g.Used, g.Here = r.Batch.Shards, g.Visible
	}
	return g.Advice(ctx, r, data)
}

// otherEngine says so if the engine xla resumes from a checkpoint that does not name it, as those of its earlier versions.
func (o *trainOptions) otherEngine(r *recipe.Recipe) []string {
	if !o.resume || r.Engine.Name != "xla" && !engines.OnGPU(r) {
		return nil
	}
	_, m, _, err := rundir.Checkpoint(rundir.Checkpoints(o.out))
	if err != nil || m.Step == 0 || m.Extra[checkpoint.Engine] != "" {
		return nil
	}
	return []string{checkpoint.OtherEngine}
}
