package job

import (
	"context"
	"fmt"
	"strings"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/recipe"
)

// This file prepares a dry run's estimate for several nodes, which package dryrun computes. j.Planned describes the launcher's tasks,
// and j.Needs is the dry run's plan of the job. A dryrun.Layout counts the nodes, the workers of each node and the GPUs of each worker.
// An alternative is a recipe with a layout and a plan: the job's own, or one with other flags that the estimate may recommend.
// An override is a setting of the recipe as key=value, which --set takes. A dryrun.Loading is what an image costs the data loader.

// PlannedNodes returns the estimate of Job.Nodes for the tasks that a dry run plans. It is nil unless several tasks train on GPUs.
func (j *Job) PlannedNodes(ctx context.Context) *dryrun.Nodes {
	planned := j.Planned
	if onGPUs, _ := j.Target(j.Recipe); !onGPUs || planned.Tasks < 2 {
		return nil
	}
	tasksPerNode := max(1, planned.NodeTasks)
	givenCores := tasksPerNode * planned.TaskCores // 0 if the launcher does not say
	// layout converts the tasks to nodes and workers, and TimedLoading times the loading of some images on this machine.
	estimate := j.Nodes(j.layout(planned.GPUs), j.TimedLoading(ctx))
	// Cores is what a node needs. MoreCores is advice that the dry run prints after that number.
	if estimate != nil && givenCores > 0 && givenCores < estimate.Cores {
		neededPerTask := (estimate.Cores + tasksPerNode - 1) / tasksPerNode // rounded up
		estimate.MoreCores = fmt.Sprintf("the tasks of this node have only %d, which leaves the GPUs less busy; in Slurm, ask for --cpus-per-task=%d, or for as many as the node has",
			givenCores, neededPerTask)
	}
	return estimate
}

// Nodes estimates how many cores each node needs, how busy its GPUs are, and what the further nodes gain. It is nil for a single node, for
// cached features, whose steps take no time, and if the size of the dataset is unknown.
func (j *Job) Nodes(at dryrun.Layout, loading dryrun.Loading) *dryrun.Nodes {
	if at.Nodes < 2 || j.Needs == nil || j.Recipe.KeepsFeatures() {
		return nil
	}
	own, err := j.planAlternative(j.Recipe, at)
	if err != nil { // This is not expected, since Prepare has made the same plan without an error.
		return nil
	}
	// OnNodes fails only if the recipe's network cannot be built, and Prepare has already built it.
	estimate, _ := own.Plan.OnNodes(own.Recipe, at, loading, j.alternatives(own))
	return estimate
}

// alternatives returns changes of the command that may keep the GPUs busier. Each has been checked against the recipe and the data.
// own is the job as it is. The Flags of an alternative are the text that tells the user what to change.
func (j *Job) alternatives(own dryrun.Alternative) (all []dryrun.Alternative) {
	at := own.Layout
	// One alternative sums the gradients in the workers' own ring instead of with NCCL.
	if at.NCCL {
		ring := own
		ring.Flags = "--transport tls"
		ring.Layout.NCCL = false
		all = append(all, ring)
	}
	// Another gives all GPUs of a node to one worker, if the engine can compute on several.
	if at.Workers > 1 && engine.HasOnGPUs(j.Recipe.Engine.Name, engine.SeveralDevices) {
		joined := dryrun.Layout{Nodes: at.Nodes, Workers: 1, GPUs: at.Workers * at.GPUs, Cores: at.Cores, NCCL: at.NCCL}
		if a, err := j.planAlternative(j.Recipe, joined); err == nil {
			a.Flags = fmt.Sprintf("--devices %d with one task and one worker on each node", joined.GPUs)
			all = append(all, a)
		}
	}
	// The others change the recipe, which resolveWith resolves again with further overrides. It is nil if the request came with
	// a resolved recipe. j.Begun is the stored recipe of a resumed run, which cannot change.
	if j.resolveWith == nil || j.Begun != nil {
		return all
	}
	cards := gpumemory.CommonCards()
	largestCard := cards[len(cards)-1]
	for _, overrides := range j.speedSettings(at) {
		r, err := j.resolveWith(overrides...)
		if err != nil { // the overrides conflict with the recipe
			continue
		}
		a, err := j.planAlternative(r, at)
		// Overrides are not recommended if they add a flaw to the plan, or do not fit even the largest of the common GPUs.
		if err != nil || own.Plan.HasNewFlaw(own.Recipe, a.Plan, a.Recipe) || !own.Plan.WouldFit(r, at.GPUs, largestCard) {
			continue
		}
		a.Flags, a.ChangesResult = "--set "+strings.Join(overrides, " --set "), true
		all = append(all, a)
	}
	return all
}

// speedSettings returns the sets of overrides that can shorten the GPUs' wait. All change the result. If two help equally, the
// earlier one is recommended.
func (j *Job) speedSettings(at dryrun.Layout) (all [][]string) {
	r := j.Recipe
	add := func(applies bool, overrides ...string) {
		if applies {
			all = append(all, overrides)
		}
	}
	// Place decides where mixup runs. If that is the host, Setting may be an override with which the GPUs would mix.
	mixup := mixpool.Place(r.MixupSetup(j.Needs.Data.Train.Classes))
	add(mixup.Setting != "", mixup.Setting)
	// train.wire is the format in which gradients are sent: exact is the largest, and byte, which not every engine has, the smallest.
	add(r.Train.Wire != "byte" && engine.HasOnGPUs(r.Engine.Name, engine.ScalesGradients), "train.wire=byte")
	add(r.Train.Wire == "exact", "train.wire=short")
	// If mixup takes its partners from the same shard, none are sent to another worker.
	add(r.Mix.Level != metrix.LevelNone && r.Mix.Partners != "shard", mixpool.WithinShards)
	// With a sample of the proxies (Partial FC), fewer gradients are summed. A rate of 0 means that all proxies take part.
	add(j.Needs.Proxies > 0 && r.Loss.SampleRate == 0, "loss.sample_rate=0.1")
	// A larger batch gives the GPUs more work for each all-reduce.
	larger := j.largerBatch(at.Nodes * at.Workers * at.GPUs)
	add(larger != nil, larger...)
	return all
}

// largerBatch returns the overrides that size the batch for gpus GPUs, or else double the batch. It returns nil if none works.
// batch.gpus has no effect if the user has stated the batch size, so batch.classes is tried too. j.resolveWith must not be nil.
func (j *Job) largerBatch(gpus int) []string {
	b := j.Recipe.Batch
	twiceTheClasses := fmt.Sprint("batch.classes=", 2*b.Classes)
	for _, overrides := range [][]string{
		{fmt.Sprint("batch.gpus=", gpus)},
		{fmt.Sprint("batch.gpus=", 2*max(gpus, b.GPUs))},
		{twiceTheClasses, fmt.Sprint("batch.shards=", 2*b.Shards)},
		{twiceTheClasses},
	} {
		r, err := j.resolveWith(overrides...)
		if err != nil {
			continue
		}
		// The overrides work if they enlarge the batch, or give shards to GPUs that have had none. Images counts those of one class.
		enlarges := r.Batch.Classes*r.Batch.Images > b.Classes*b.Images
		usesIdleGPUs := b.Shards < gpus && r.Batch.Shards > b.Shards
		if enlarges || usesIdleGPUs {
			return overrides
		}
	}
	return nil
}

// planAlternative plans a recipe for the job's data and a layout. The result has a copy of r with the layout's workers, and no Flags.
func (j *Job) planAlternative(r *recipe.Recipe, at dryrun.Layout) (dryrun.Alternative, error) {
	placed := *r
	placed.Workers = min(at.Nodes*at.Workers, r.Batch.Shards) // further workers are spares
	a := dryrun.Alternative{Recipe: &placed, Layout: at}
	data, train, err := j.plannedData(r)
	if err != nil {
		return a, err
	}
	a.Plan, err = dryrun.Of(&placed, j.Needs.Runs, data, train) // Runs has the titles of the job's runs.
	return a, err
}

// plannedData returns the counts of the job's images, and its training images. If the dataset is not available here, j.Images is nil,
// and both results stand for the dataset that r expects.
func (j *Job) plannedData(r *recipe.Recipe) (dryrun.Data, *dataset.Split, error) {
	if j.Images == nil {
		return dryrun.Expected(r)
	}
	data, train := dryrun.Describe(j.Data, j.Images, j.Split, r)
	return data, train, nil
}
