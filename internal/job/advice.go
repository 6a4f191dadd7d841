package job

import (
	"cmp"
	"context"
	"os"

	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

// This file warns of a job that does not suit its hardware. A task is one of the processes that a launcher such as srun starts.
// Job.Planned is the hardware that the flags of a dry run describe, and its counts are 0 where they say nothing. So
// cmp.Or(j.Planned.Workers, r.Workers) is the number of this task's workers. Job.Needs has the estimates that a dry run prints.
// j.Target reports whether the workers have GPUs, and whether those support bf16. The capability engine.Compiles marks the xla engine.
// The functions of package devices that give advice return "" if they have none.

// target is the default of Request.Target: it reports whether the recipe runs on GPUs here, and whether they support bf16.
// Only the xla engine computes on several devices, so a plan for several devices with engine auto also counts as a plan for GPUs.
func (p Planned) target(r *recipe.Recipe) (onGPUs, bf16 bool) {
	settings, err := devices.Of(r, "")
	plansSeveralGPUs := p.GPUs > 1 && err == nil && settings.Name == engine.Auto
	onGPUs = devices.OnGPU(r) || plansSeveralGPUs
	return onGPUs, onGPUs && devices.HasBF16()
}

// workersOfAllTasks is the number of workers of all tasks together.
func (j *Job) workersOfAllTasks() int {
	return cmp.Or(j.Planned.Tasks*j.Planned.Workers, j.Recipe.Workers)
}

// Machine describes the hardware that a job has on this machine.
type Machine struct {
	Devices devices.Count // devices of each worker
	Cores   int           // number of CPU cores; 0 for all
	Tasks   bool          // other machines take part, whose GPUs are not known yet; see AdviceForTasks
	Shared  bool          // the machine's other GPUs belong to other tasks
}

// Advice returns warnings about how the job fits the machine: what keeps its GPUs waiting or, on a machine without GPUs,
// that the job exceeds the memory.
func (j *Job) Advice(ctx context.Context, machine Machine) (warnings []string) {
	r := j.Recipe
	onGPUs, _ := j.Target(r)
	mayUseXLA := onGPUs || engine.Has(r.Engine.Name, engine.Compiles)
	if mayUseXLA && j.resumesEarlierXLA() {
		warnings = []string{checkpoint.OtherEngine} // a warning that training rounds differently from here on
	}
	host := j.Host(machine) // The zero Host has no known memory, and so gives no warning.
	warnings = append(warnings, j.Needs.OutOfMemory(host.Workers, host.Bytes)...)
	// A dry run with --devices plans for GPUs even on a machine without any, but only with an engine that can use several devices.
	if onGPUs && !devices.OnGPU(r) {
		warnings = append(warnings, "this plan is for GPUs with the xla engine, in "+r.Engine.Precision+", because of --devices; this machine cannot run it (see metrix doctor)")
	} else if !onGPUs && j.Planned.GPUs > 0 && !engine.Has(r.Engine.Name, engine.SeveralDevices) {
		warnings = append(warnings, "this plan ignores --devices; to plan for GPUs, add --set engine.name=xla")
	}
	// Change warns if engine auto selects another engine here than the run has used so far.
	if change := devices.Change(r); change != "" {
		warnings = append(warnings, change)
	}
	if slow := devices.SlowPrecision(r); slow != "" && !onGPUs {
		warnings = append(warnings, slow)
	}
	// UnusedGPUs says why the job will not use the GPUs that this machine has.
	if unused := devices.UnusedGPUs(r).String(); unused != "" {
		warnings = append(warnings, unused)
	}
	if !onGPUs {
		return warnings
	}
	return append(warnings, j.adviceOnWaitingGPUs(ctx, machine)...)
}

// resumesEarlierXLA reports whether the job resumes from a checkpoint of an earlier version of the xla engine, which rounded differently.
func (j *Job) resumesEarlierXLA() bool {
	if !j.Resume {
		return false
	}
	// The manifest of the newest checkpoint names the engine that has written it.
	_, manifest, _, err := rundir.Checkpoint(rundir.Checkpoints(j.Out))
	return err == nil && manifest.Step > 0 && devices.IsEarlierXLA(manifest.Extra[checkpoint.Engine])
}

// adviceOnWaitingGPUs warns of this machine's GPUs that get no work, and of a data loader that is too slow for the others.
func (j *Job) adviceOnWaitingGPUs(ctx context.Context, machine Machine) (warnings []string) {
	r := j.Recipe
	localWorkers := cmp.Or(j.Planned.Workers, r.Workers)
	perWorker, visible := machine.Devices.GPUs(), devices.Visible()
	localGPUs := visible // A task is assumed to use all GPUs that it sees. AdviceForTasks warns of the idle ones later.
	if !machine.Tasks {
		localGPUs = localWorkers * perWorker
		warnings = j.adviceOnGPUs(func(workers int) int { return cmp.Or(j.Planned.Tasks*j.Planned.Workers, workers) * perWorker })
		// j.Workers is the number that the request asked for, which may exceed that of the resolved recipe.
		askedWorkers := max(localWorkers, j.Workers)
		askedGPUs := askedWorkers * perWorker
		// To ask for fewer GPUs than are visible is no fault if other tasks own the rest, or with cached features.
		mayLeaveIdle := machine.Shared || r.KeepsFeatures()
		if askedGPUs < visible && !mayLeaveIdle {
			warnings = append(warnings, j.unaskedGPUs(askedWorkers, askedGPUs, visible))
		}
	}
	// The data loader feeds only the GPUs that have a shard. They must also exist, unless the plan is for another machine.
	fedGPUs := min(localGPUs, r.Batch.Shards)
	if visible != 0 {
		fedGPUs = min(fedGPUs, visible)
	}
	cores := cmp.Or(machine.Cores, processors.Cores())
	if j.Purpose == DryRun && visible == 0 { // the plan is for another machine
		cores = dryrun.UnknownCores
	}
	// TimedLoading measures how long an image takes to load here, and Demand adds how many images per second the GPUs need.
	return append(warnings, dryrun.LoaderAdvice(cores, j.TimedLoading(ctx).Demand(r, localWorkers, fedGPUs))...)
}

// AdviceForTasks returns the rest of Advice for a job of several tasks, once their total number of GPUs is known.
func (j *Job) AdviceForTasks(gpus int) []string {
	return j.adviceOnGPUs(func(int) int { return gpus })
}

// adviceOnGPUs warns of idle GPUs and of settings that slow them down, if the job runs on GPUs (see GPUAdvice). totalGPUs maps the number
// of workers that the recipe asks for to the number of all GPUs.
func (j *Job) adviceOnGPUs(totalGPUs func(workers int) int) []string {
	advised := *j.Recipe
	onGPUs, bf16 := j.Target(j.Recipe)
	if !onGPUs {
		return nil
	}
	// GPUAdvice recommends bf16 to a recipe with f32. For GPUs without bf16, the copy claims to use it already, which silences that advice.
	if !bf16 {
		advised.Engine.Precision = "bf16"
	}
	return j.GPUAdvice(&advised, totalGPUs)
}

// SweepAdvice is Advice for the given number of concurrent runs like this job's. It omits advice on the data loader, and advice
// that would change the recipe.
func (j *Job) SweepAdvice(runs int) (warnings []string) {
	r, workers := j.Recipe, runs*j.Recipe.Workers
	if change := devices.Change(r); change != "" {
		warnings = append(warnings, change)
	}
	if slow := devices.SlowPrecision(r); slow != "" {
		warnings = append(warnings, slow)
	}
	if unused := devices.UnusedGPUs(r).String(); unused != "" {
		warnings = append(warnings, unused)
	}
	if !devices.OnGPU(r) && j.Purpose != DryRun { // a dry run may plan for another machine, and prints the memory anyway
		warnings = append(warnings, j.Needs.OutOfMemory(workers, machineBytes())...)
	}
	return warnings
}

// Host describes this machine for the memory check. It returns the zero Host for a job with GPUs, the xla engine or several tasks,
// since the plan's memory estimate is not calibrated for those.
func (j *Job) Host(machine Machine) dryrun.Host {
	onGPUs, _ := j.Target(j.Recipe)
	if onGPUs || engine.Has(j.Recipe.Engine.Name, engine.Compiles) || machine.Tasks {
		return dryrun.Host{}
	}
	return dryrun.Host{Workers: cmp.Or(j.Planned.Workers, j.Recipe.Workers), Bytes: machineBytes()}
}

// machineBytes is the memory that this process may use; 0 if that is unknown.
func machineBytes() uint64 {
	m := devices.ReadMachine(os.DirFS("/"))
	return cmp.Or(m.LimitBytes, m.MemoryBytes) // LimitBytes is the limit of a container or a job, if there is one.
}
