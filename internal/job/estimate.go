package job

import (
	"cmp"
	"context"

	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/train/loader"
	"github.com/metrixml/metrix/recipe"
)

// The estimates of a job's time start from Job.Needs, the plan that a dry run prints, which is nil if the size of the dataset is unknown.
// Target reports whether the workers of a recipe have GPUs. The last function of this file supplies the facts for resolving Likely.

// Estimate is how long the job takes on a layout of GPUs, also if it was planned for CPUs. It is nil for cached features, and if the size
// of the dataset is unknown. loading is the cost of the data loader.
//
// A recipe's defaults depend on the hardware. For a job that was planned for CPUs, the estimate therefore uses Likely, the same recipe
// as it would be resolved for GPUs.
func (j *Job) Estimate(at dryrun.Layout, loading dryrun.Loading) *dryrun.Estimate {
	if j.Needs == nil {
		return nil
	}
	if !j.estimatesLikely() {
		return j.Needs.Estimate(j.Recipe, at, loading)
	}
	likely := j.likelyPlan(at)
	if likely == nil {
		return nil
	}
	return likely.Plan.Estimate(likely.Recipe, at, loading)
}

// estimatesLikely reports whether GPU estimates must use the recipe Likely, because Recipe was resolved for CPUs.
func (j *Job) estimatesLikely() bool {
	gpus, _ := j.Target(j.Recipe)
	return !gpus && j.Likely != nil
}

// likelyPlan plans Likely for the workers of a layout. It is nil if the batch that GPUs would get does not fit the data.
func (j *Job) likelyPlan(at dryrun.Layout) *dryrun.Alternative {
	// WithoutImages has made the plans in advance, while the job still had its images.
	if j.imageSummary != nil {
		return j.imageSummary.likely[at.Nodes*at.Workers]
	}
	a, err := j.alternative(j.Likely, at)
	if err != nil {
		return nil
	}
	return &a
}

// Length returns a rough run time in seconds, for comparing jobs on the same machine. Nothing is timed, so all tasks of a sweep agree.
func (j *Job) Length() float64 {
	r := j.Recipe
	if gpus, _ := j.Target(r); gpus {
		return j.lengthOn(dryrun.Layout{Nodes: 1, Workers: r.Workers, GPUs: 1})
	}
	network, err := r.NewNetwork()
	if err != nil { // Prepare has already built this network
		return 0
	}
	return j.Needs.Unmeasured(r, network, j.untimedLoading())
}

// lengthOn returns the estimated seconds on a layout of GPUs, or 0 if there is no estimate.
func (j *Job) lengthOn(at dryrun.Layout) float64 {
	duration := j.Estimate(at, j.untimedLoading()).Duration()
	if duration == nil {
		return 0
	}
	return duration.Seconds
}

// LengthsOnGPUs returns a function like Length, for one worker with a given number of GPUs. The function returns 0 if the job
// cannot use that many GPUs, and is not safe for concurrent use. LengthsOnGPUs returns nil where Estimate does.
func (j *Job) LengthsOnGPUs() func(gpus int) float64 {
	r := j.Recipe
	if gpus, _ := j.Target(r); !gpus {
		r = cmp.Or(j.Likely, r)
	}
	if j.Needs == nil || r.KeepsFeatures() {
		return nil
	}
	known := map[int]float64{}
	return func(gpus int) float64 {
		_, estimated := known[gpus]
		if !estimated && gpus <= r.Batch.Shards { // Each GPU needs a shard.
			known[gpus] = j.lengthOn(dryrun.Layout{Nodes: 1, Workers: 1, GPUs: gpus})
		}
		return known[gpus]
	}
}

// layout returns the layout of the job's tasks. Each worker has gpus GPUs, unless Planned, the hardware that the flags of
// a dry run describe, says otherwise.
func (j *Job) layout(gpus int) dryrun.Layout {
	p := j.Planned
	tasksPerNode := max(1, p.NodeTasks)
	return dryrun.Layout{
		Nodes:   max(1, (p.Tasks+tasksPerNode-1)/tasksPerNode), // rounded up
		Workers: tasksPerNode * cmp.Or(p.Workers, j.Recipe.Workers),
		GPUs:    cmp.Or(p.GPUs, gpus, 1),
		Cores:   float64(tasksPerNode * p.TaskCores),
		NCCL:    p.UsesNCCL(),
		NATS:    p.UsesNATS(),
	}
}

// untimedLoading describes the job's images, with the decoder that the run will take. It reads none of them.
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

// Loading estimates the data loader's cost from the size of the images, and the size that their raw pack would have.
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
			l.Image = cost
		}
	}
	j.timedLoading = &l
	return l
}

// likelyFacts returns the facts of the machine on which a planned run would probably train. That machine has GPUs, and images
// that cannot be read from here are assumed to be JPEG files. The workers' container images have libjpeg-turbo.
// known has the facts of this machine. The purpose Submit means that the job is described here, and will run on Kubernetes.
func (p *preparation) likelyFacts(known recipe.Facts) recipe.Facts {
	if gpus, _ := p.Target(p.Recipe); !gpus {
		// The recipe is resolved as on GPUs with bf16.
		known.GPU = func(*recipe.Recipe) (gpus, bf16 bool) { return true, true }
	}
	// A submitted recipe whose decoder is already decided needs no assumptions about the images.
	if p.Purpose == Submit && !p.LeavesDecoder {
		return known
	}
	if p.Purpose == Submit {
		known.Turbo = func() bool { return true }
	}
	images := known.Images
	known.Images = func(r *recipe.Recipe) (recipe.ImageFacts, error) {
		found, err := images(r)
		generated := found.Path == "" && r.Data.Synth.Classes > 0
		if !found.Readable && !generated {
			found.JPEG = true
		}
		return found, err
	}
	return known
}
