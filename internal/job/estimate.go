package job

import (
	"cmp"
	"context"

	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/train/loader"
	"github.com/metrixml/metrix/recipe"
)

// This file estimates a job's time from these fields of Job:
//
//   - Needs is the plan that a dry run prints. It is nil if the size of the dataset is unknown.
//   - Target reports whether the workers of a recipe have GPUs, and whether those support bf16.
//   - Likely is the job's recipe as it would be resolved on the machine with GPUs that will probably train it (see likelyFacts). Only a
//     dry run or a job that is submitted to Kubernetes can have it; otherwise it is nil.
//   - Images is the opened dataset. It is nil if that is not available here, or if WithoutImages has dropped it to save memory.
//   - imageSummary is nil except after WithoutImages. It has what the estimates need from the dropped images.

// Estimate is how long the job takes on a layout of GPUs, also if it was planned for CPUs. It is nil for cached features, and if the size
// of the dataset is unknown. loading is the cost of the data loader.
//
// A recipe's defaults depend on the hardware. For a job that was planned for CPUs, the estimate therefore uses Likely.
func (j *Job) Estimate(at dryrun.Layout, loading dryrun.Loading) *dryrun.Estimate {
	if j.Needs == nil {
		return nil
	}
	if !j.needsLikelyRecipe() {
		return j.Needs.Estimate(j.Recipe, at, loading)
	}
	likely := j.likelyPlan(at)
	if likely == nil {
		return nil
	}
	return likely.Plan.Estimate(likely.Recipe, at, loading)
}

// needsLikelyRecipe reports whether GPU estimates must use the recipe Likely, because Recipe was resolved for CPUs.
func (j *Job) needsLikelyRecipe() bool {
	onGPUs, _ := j.Target(j.Recipe)
	return !onGPUs && j.Likely != nil
}

// likelyPlan plans Likely for the workers of a layout. It is nil if the batch that GPUs would get does not fit the data.
func (j *Job) likelyPlan(at dryrun.Layout) *dryrun.Alternative {
	// WithoutImages has made the plans in advance, by the total number of workers: for one, and for the recipe's number.
	if j.imageSummary != nil {
		return j.imageSummary.likely[at.Nodes*at.Workers]
	}
	// planAlternative makes a plan like Needs for another recipe, on the same data.
	planned, err := j.planAlternative(j.Likely, at)
	if err != nil {
		return nil
	}
	return &planned
}

// Length returns a rough run time in seconds, for comparing jobs on the same machine. Nothing is timed, so all tasks of a sweep agree.
// On GPUs, it assumes one node, and one GPU for each worker.
func (j *Job) Length() float64 {
	r := j.Recipe
	if onGPUs, _ := j.Target(r); onGPUs {
		return j.lengthOn(dryrun.Layout{Nodes: 1, Workers: r.Workers, GPUs: 1})
	}
	network, err := r.NewNetwork()
	if err != nil { // Prepare has already built this network
		return 0
	}
	// On CPUs, the time is that of one typical core.
	return j.Needs.Unmeasured(r, network, j.untimedLoading())
}

// lengthOn returns the estimated seconds on a layout of H100s, or 0 if there is no estimate.
func (j *Job) lengthOn(at dryrun.Layout) float64 {
	duration := j.Estimate(at, j.untimedLoading()).Duration() // A nil estimate has a nil duration.
	if duration == nil {
		return 0
	}
	return duration.Seconds
}

// LengthsOnGPUs returns a function like Length, for one worker with a given number of GPUs. The function returns 0 if the job
// cannot use that many GPUs, and is not safe for concurrent use. LengthsOnGPUs returns nil where Estimate does.
func (j *Job) LengthsOnGPUs() func(gpus int) float64 {
	r := j.Recipe
	if onGPUs, _ := j.Target(r); !onGPUs {
		r = cmp.Or(j.Likely, r)
	}
	if j.Needs == nil || r.KeepsFeatures() { // KeepsFeatures means that the run trains on cached features.
		return nil
	}
	secondsByGPUs := map[int]float64{}
	return func(gpus int) float64 {
		_, estimated := secondsByGPUs[gpus]
		if !estimated && gpus <= r.Batch.Shards { // Each GPU needs a shard.
			secondsByGPUs[gpus] = j.lengthOn(dryrun.Layout{Nodes: 1, Workers: 1, GPUs: gpus})
		}
		return secondsByGPUs[gpus]
	}
}

// layout returns the layout of the job's tasks. Each worker has gpus GPUs, unless Planned, the hardware that the flags of
// a dry run describe, says otherwise. A task is a process that a launcher such as srun starts, and it may have several workers.
// The counts of Planned are 0 where they are unknown. Its Workers and TaskCores are those of one task, whereas a Layout counts
// workers and cores per node.
func (j *Job) layout(gpus int) dryrun.Layout {
	planned := j.Planned
	tasksPerNode := max(1, planned.NodeTasks)
	return dryrun.Layout{
		Nodes:   max(1, (planned.Tasks+tasksPerNode-1)/tasksPerNode), // rounded up
		Workers: tasksPerNode * cmp.Or(planned.Workers, j.Recipe.Workers),
		GPUs:    cmp.Or(planned.GPUs, gpus, 1),
		Cores:   float64(tasksPerNode * planned.TaskCores),
		NCCL:    planned.UsesNCCL(),
		NATS:    planned.UsesNATS(),
	}
}

// untimedLoading describes the data loader's cost without reading any image, for the decoder that the run will use. Without Images,
// typical photographs are assumed.
func (j *Job) untimedLoading() dryrun.Loading {
	if j.imageSummary != nil {
		return j.imageSummary.untimed
	}
	var data dryrun.Data
	if j.Needs != nil {
		data = j.Needs.Data
	}
	return dryrun.LoadingOf(cmp.Or(j.Likely, j.Recipe), data, j.Images)
}

// Loading is untimedLoading with the size that a raw pack of the images would have. A raw pack stores them decoded, and so loads
// faster. The size is estimated from a few images, unless they are such a pack already or the run trains on cached features.
func (j *Job) Loading() dryrun.Loading {
	l := j.untimedLoading()
	if j.Images != nil && !l.Packed && !j.Recipe.KeepsFeatures() {
		l.Pack.Bytes = loader.PackBytes(j.Images)
	}
	return l
}

// TimedLoading is Loading with the loading time of some images on this machine. It measures once, so that all messages agree.
func (j *Job) TimedLoading(ctx context.Context) dryrun.Loading {
	if j.timedLoading != nil {
		return *j.timedLoading
	}
	l := j.Loading()
	if j.Images != nil && !j.Recipe.KeepsFeatures() {
		cost, err := loader.Cost(ctx, j.Images.Train, j.Recipe.Data.Transform())
		if err == nil { // otherwise the run itself reports the error
			l.Image = cost // one core's time to load and augment a training image
		}
	}
	j.timedLoading = &l
	return l
}

// likelyFacts returns the facts of the machine on which a planned run would probably train. That machine has GPUs, and images
// that cannot be read from here are assumed to be JPEG files. The workers' container images have libjpeg-turbo.
//
// known has the facts of this machine, which are functions that the rules of a recipe call as needed. The result is a copy in which
// some are replaced. The purpose Submit means that the job is described here, and will run on Kubernetes.
func (p *preparation) likelyFacts(known recipe.Facts) recipe.Facts {
	if onGPUs, _ := p.Target(p.Recipe); !onGPUs {
		// The recipe is resolved as on GPUs with bf16.
		known.GPU = func(*recipe.Recipe) (gpus, bf16 bool) { return true, true }
	}
	// A submitted recipe whose decoder is already decided needs no assumptions about the images. LeavesDecoder says
	// that the first pod is to choose data.decoder instead.
	if p.Purpose == Submit && !p.LeavesDecoder {
		return known
	}
	if p.Purpose == Submit {
		known.Turbo = func() bool { return true } // The pods have libjpeg-turbo, even if this machine does not.
	}
	describeImages := known.Images
	known.Images = func(r *recipe.Recipe) (recipe.ImageFacts, error) {
		found, err := describeImages(r)
		generated := found.Path == "" && r.Data.Synth.Classes > 0 // The recipe has synthetic images in place of a dataset.
		if !found.Readable && !generated {
			found.JPEG = true
		}
		return found, err
	}
	return known
}
