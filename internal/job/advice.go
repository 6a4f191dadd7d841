package job

import (
	"cmp"
	"context"
	"os"
	"runtime"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// Advice is warnings about how a job fits its hardware. A task is one of the processes that a launcher such as srun starts.
// Job.Planned is the hardware that the flags of a dry run describe, and its counts are 0 where they say nothing. So
// cmp.Or(j.Planned.Workers, r.Workers) is the number of this task's workers. Job.Needs has the estimates that a dry run prints.

// target is the default of Request.Target: it reports whether the recipe runs on GPUs here, and whether they support bf16.
// Only the xla engine computes on several devices, so a plan for several devices with engine auto also counts as a plan for GPUs.
func (p Planned) target(r *recipe.Recipe) (gpus, bf16 bool) {
	e, err := devices.Of(r, "")
	plansSeveralGPUs := p.GPUs > 1 && err == nil && e.Name == engine.Auto
	gpus = devices.OnGPU(r) || plansSeveralGPUs
	return gpus, gpus && devices.HasBF16()
}

// workers is the number of workers of all tasks.
func (j *Job) workers() int { return cmp.Or(j.Planned.Tasks*j.Planned.Workers, j.Recipe.Workers) }

// Machine describes the hardware that a job has on this machine.
type Machine struct {
	Devices devices.Count // devices of each worker
	Cores   int           // number of CPU cores; 0 for all
	Tasks   bool          // other machines take part, whose GPUs are not known yet; see AdviceForTasks
	Shared  bool          // the machine's other GPUs belong to other tasks
}

// Advice returns warnings about how the job fits the machine: what keeps its GPUs waiting or, on a machine without GPUs,
// that the job exceeds the memory.
func (j *Job) Advice(ctx context.Context, on Machine) (all []string) {
	r := j.Recipe
	gpus, _ := j.Target(r)
	mayUseXLA := gpus || engine.Has(r.Engine.Name, engine.Compiles)
	if mayUseXLA && j.resumesEarlierXLA() {
		all = []string{checkpoint.OtherEngine} // a warning that training rounds differently from here on
	}
	host := j.Host(on)
	all = append(all, j.Needs.OutOfMemory(host.Workers, host.Bytes)...)
	// A dry run with --devices plans for GPUs even on a machine without any, but only with an engine that can use several devices.
	if gpus && !devices.OnGPU(r) {
		all = append(all, "this plan is for GPUs with the xla engine, in "+r.Engine.Precision+", because of --devices; this machine cannot run it (see metrix doctor)")
	} else if !gpus && j.Planned.GPUs > 0 && !engine.Has(r.Engine.Name, engine.SeveralDevices) {
		all = append(all, "this plan ignores --devices; to plan for GPUs, add --set engine.name=xla")
	}
	// Change warns if engine auto selects another engine here than the run has used so far.
	if change := devices.Change(r); change != "" {
		all = append(all, change)
	}
	if slow := devices.SlowPrecision(r); slow != "" && !gpus {
		all = append(all, slow)
	}
	if unused := devices.UnusedGPUs(r).String(); unused != "" {
		all = append(all, unused)
	}
	if !gpus {
		return all
	}
	return append(all, j.adviceOnWaitingGPUs(ctx, on)...)
}

// resumesEarlierXLA reports whether the job resumes from a checkpoint of an earlier version of the xla engine, which rounded differently.
func (j *Job) resumesEarlierXLA() bool {
	if !j.Resume {
		return false
	}
	_, m, _, err := rundir.Checkpoint(rundir.Checkpoints(j.Out))
	return err == nil && m.Step > 0 && devices.IsEarlierXLA(m.Extra[checkpoint.Engine])
}

// adviceOnWaitingGPUs warns of this machine's GPUs that get no work, and of a data loader that is too slow for the others.
func (j *Job) adviceOnWaitingGPUs(ctx context.Context, on Machine) (all []string) {
	r := j.Recipe
	localWorkers := cmp.Or(j.Planned.Workers, r.Workers)
	perWorker, visible := on.Devices.GPUs(), devices.Visible()
	localGPUs := visible // A task is assumed to use all GPUs that it sees. AdviceForTasks warns of the idle ones later.
	if !on.Tasks {
		localGPUs = localWorkers * perWorker
		all = j.adviceOnGPUs(func(workers int) int { return cmp.Or(j.Planned.Tasks*j.Planned.Workers, workers) * perWorker })
		// j.Workers is the number that the request asked for, which may exceed that of the resolved recipe.
		askedWorkers := max(localWorkers, j.Workers)
		askedGPUs := askedWorkers * perWorker
		// To ask for fewer GPUs than are visible is no fault if other tasks own the rest, or with cached features.
		mayLeaveIdle := on.Shared || r.KeepsFeatures()
		if askedGPUs < visible && !mayLeaveIdle {
			all = append(all, j.unaskedGPUs(askedWorkers, askedGPUs, visible))
		}
	}
	// The data loader feeds only the GPUs that have a shard. They must also exist, unless the plan is for another machine.
	fedGPUs := min(localGPUs, r.Batch.Shards)
	if visible != 0 {
		fedGPUs = min(fedGPUs, visible)
	}
	cores := cmp.Or(on.Cores, runtime.GOMAXPROCS(0))
	if j.Purpose == DryRun && visible == 0 { // the plan is for another machine
		cores = dryrun.UnknownCores
	}
	return append(all, dryrun.LoaderAdvice(cores, j.TimedLoading(ctx).Demand(r, localWorkers, fedGPUs))...)
}

// AdviceForTasks returns the rest of Advice for a job of several tasks, once their total number of GPUs is known.
func (j *Job) AdviceForTasks(gpus int) []string {
	return j.adviceOnGPUs(func(int) int { return gpus })
}

// adviceOnGPUs warns of idle GPUs and of settings that slow them down, if the job runs on GPUs (see GPUAdvice). count maps the number of
// workers that the recipe asks for to the number of all GPUs.
func (j *Job) adviceOnGPUs(count func(workers int) int) []string {
	advised := *j.Recipe
	gpus, bf16 := j.Target(j.Recipe)
	if !gpus {
		return nil
	}
	// GPUAdvice recommends bf16 to a recipe with f32. For GPUs without bf16, the copy claims to use it already, which silences that advice.
	if !bf16 {
		advised.Engine.Precision = "bf16"
	}
	return j.GPUAdvice(&advised, count)
}

// SweepAdvice is Advice for the given number of concurrent runs like this job's. It omits advice on the data loader, and advice
// that would change the recipe.
func (j *Job) SweepAdvice(runs int) (all []string) {
	r, workers := j.Recipe, runs*j.Recipe.Workers
	if change := devices.Change(r); change != "" {
		all = append(all, change)
	}
	if slow := devices.SlowPrecision(r); slow != "" {
		all = append(all, slow)
	}
	if unused := devices.UnusedGPUs(r).String(); unused != "" {
		all = append(all, unused)
	}
	if !devices.OnGPU(r) && j.Purpose != DryRun { // a dry run may plan for another machine, and prints the memory anyway
		all = append(all, j.Needs.OutOfMemory(workers, machineBytes())...)
	}
	return all
}

// Host describes this machine for the memory check. It returns the zero Host for a job with GPUs, the xla engine or several tasks,
// since the plan's memory estimate is not calibrated for those.
func (j *Job) Host(on Machine) dryrun.Host {
	gpus, _ := j.Target(j.Recipe)
	if gpus || engine.Has(j.Recipe.Engine.Name, engine.Compiles) || on.Tasks {
		return dryrun.Host{}
	}
	return dryrun.Host{Workers: cmp.Or(j.Planned.Workers, j.Recipe.Workers), Bytes: machineBytes()}
}

// machineBytes is the memory that this process may use; 0 if that is unknown.
func machineBytes() uint64 {
	m := devices.ReadMachine(os.DirFS("/"))
	return cmp.Or(m.LimitBytes, m.MemoryBytes)
}
