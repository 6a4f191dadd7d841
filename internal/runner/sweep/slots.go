package sweep

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/devices"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/numeric/processors"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/recipe"
)

// The receiver o is the Grid, which has the options of the sweep. o.Parallel is --parallel, the most runs that may train at a time.
// o.Tasks is what a launcher has told this process: Size counts the tasks, and LocalRank is this task's number on its node. o.Events
// takes messages for the user. A pending is a run that is not finished, together with its row.

// machineGPUs is what a sweep knows of this machine's GPUs, which it numbers among the visible ones.
type machineGPUs struct {
	count  int                // number of visible GPUs; 0 if no run trains on a GPU
	isBusy func(gpu int) bool // reports whether another process has filled a GPU, or the GPU does not answer
	kinds  []string           // a text for each NVIDIA GPU, which is equal for GPUs of the same model and memory size
}

// modelsOf returns the GPU model of each slot's first GPU. GPUs of an unknown model are assumed to all differ.
func (g machineGPUs) modelsOf(slots []launch.Settings) (models []string) {
	for i, slot := range slots {
		model := fmt.Sprint("that of slot ", i) // a name that no other slot has
		if len(slot.Cards) > 0 && slot.Cards[0] < len(g.kinds) {
			model = g.kinds[slot.Cards[0]]
		}
		models = append(models, model)
	}
	return models
}

// gpusFor returns the GPUs on which some runs can train.
func gpusFor(runs []pending) machineGPUs {
	if slices.ContainsFunc(runs, func(r pending) bool { return devices.OnGPU(r.Recipe) }) {
		return machineGPUs{count: devices.Visible(), isBusy: devices.Busy, kinds: devices.Kinds()}
	}
	return machineGPUs{}
}

// mostWorkers is the number of workers of the largest run.
func mostWorkers(runs []pending) int {
	workers := 1
	for _, r := range runs {
		workers = max(workers, r.Recipe.Workers)
	}
	return workers
}

// slots divides this task's part of the machine among the runs that train at the same time: each gets its own GPUs, and a share of the
// cores. A task is this process, which may be one of several that a launcher has started for the sweep (o.Tasks).
//
// A slot is a copy of the task's settings, in which Cards are the run's GPUs and Cores its share of the cores. Beside tells the run that
// others have workers on this machine, and FirstRank is the local rank of its first worker, which keeps their ports apart.
func (o Grid) slots(task launch.Settings, runs []pending, machine machineGPUs) []launch.Settings {
	slotCount := min(o.Parallel, len(runs))
	workers := mostWorkers(runs) // Every slot must suit the largest run, with a GPU for each worker.
	task.Cores = o.taskCores(task)
	var cards []int // the GPUs to divide; empty if the runs take none, or find their own
	switch {
	case o.Tasks.Size > 1: // the launcher has divided the GPUs
		taskGPUs := o.Tasks.Devices(machine.count) // this task's share of the visible GPUs, at least 1
		task.Beside = true
		task.FirstRank = o.Tasks.LocalRank * taskGPUs
		// The numbers wrap around, since a launcher may show a task only its own GPUs, or there may be fewer GPUs than tasks.
		for i := range min(machine.count, taskGPUs) {
			cards = append(cards, (task.FirstRank+i)%machine.count)
		}
	case slotCount*workers > 1: // a single worker finds a free GPU by itself
		cards = o.freeGPUs(machine, slotCount*workers, workers)
	}
	if len(cards) > 0 && slotCount > 1 && slotCount*workers > len(cards) {
		slotCount = max(1, len(cards)/workers)
		o.Events.Noticef("the sweep has %d GPU(s) and a run takes %d, so --parallel is lowered to %d.", len(cards), workers, slotCount)
	}
	slots := slices.Repeat([]launch.Settings{task}, slotCount)
	for i := range slots {
		if len(cards) > 0 {
			slots[i].Cards = cards[i*workers : min(len(cards), (i+1)*workers)]
		}
		if slotCount > 1 {
			slots[i].Beside = true
			slots[i].FirstRank = task.FirstRank + i*workers
			// Adding i spreads the remainder of the division over the slots.
			slots[i].Cores = max(1, (cmp.Or(task.Cores, processors.Cores())+i)/slotCount)
		}
	}
	return slots
}

// coresOf returns launch.Settings.Cores for a run in a slot; ofTask is the cores of the whole task. A run on GPUs mostly loads images, and
// so can use any core that the other runs leave idle. A run that computes on the CPU keeps to its share, since its threads would spin
// against theirs. So does a run on cached features (KeepsFeatures).
func coresOf(r *recipe.Recipe, slot launch.Settings, ofTask int) int {
	if len(slot.Cards) > 0 && devices.OnGPU(r) && !r.KeepsFeatures() {
		return ofTask
	}
	return slot.Cores
}

// taskCores returns the number of cores of this process, or 0 for all that it may use. One of several tasks gets a share.
func (o Grid) taskCores(settings launch.Settings) int {
	if o.Tasks.Size > 1 {
		return o.Tasks.Cores(processors.Cores())
	}
	return settings.Cores
}

// freeGPUs returns up to wanted free GPUs. needed is the number of GPUs of one run; only if fewer are free does it add busy GPUs.
func (o Grid) freeGPUs(machine machineGPUs, wanted, needed int) []int {
	var free, busy []int
	for gpu := 0; gpu < machine.count && len(free) < wanted; gpu++ {
		if machine.isBusy(gpu) {
			busy = append(busy, gpu)
		} else {
			free = append(free, gpu)
		}
	}
	if len(busy) == 0 {
		return free
	}
	if len(free) >= needed {
		o.Events.Noticef("the sweep leaves out %s, which other processes use or which cannot be opened; see nvidia-smi.", devices.GPUsText(busy))
		return free
	}
	shared := busy[:min(len(busy), needed-len(free))]
	o.Events.Noticef("too few GPUs are free, so the sweep shares %s with other processes, and may run out of memory; see nvidia-smi.", devices.GPUsText(shared))
	return append(free, shared...)
}

// Advice returns sentences on settings that suit this machine badly: for example idle GPUs, too little memory, or too few cores to
// load images. It judges the remaining runs that train at the same time. jobs has the prepared job of each row, from Check.
func (o Grid) Advice(ctx context.Context, rows []*report.Row, jobs []*job.Job) (all []string) {
	runs := o.left(rows) // the unfinished runs, in the order in which they start
	if len(runs) == 0 {
		return nil
	}
	workers, machine := mostWorkers(runs), gpusFor(runs)
	concurrentRuns := min(o.Parallel, len(runs))
	if machine.count > 0 {
		concurrentRuns = min(concurrentRuns, max(1, machine.count/workers))
	}
	// possibleRuns is how many runs the GPUs could take at a time. Under a launcher, other tasks may use the further GPUs.
	if possibleRuns := min(len(runs), machine.count/workers); possibleRuns > concurrentRuns && o.Tasks.Size <= 1 {
		idle := machine.count - concurrentRuns*workers
		all = append(all, fmt.Sprintf("%d of the %d GPUs of this machine are idle; --parallel %d trains more runs at once",
			idle, machine.count, possibleRuns))
	}
	// One job stands for all: that of the next run or, on CPUs, where memory is the limit, the one that needs the most.
	example := jobs[slices.Index(rows, runs[0].row)]
	if machine.count == 0 {
		example = slices.MaxFunc(jobs, func(a, b *job.Job) int { return cmp.Compare(a.Needs.MemoryBytes, b.Needs.MemoryBytes) })
	}
	all = append(all, example.SweepAdvice(concurrentRuns)...) // This leaves out the data loader.
	if machine.count == 0 {
		return all
	}
	return append(all, o.loaderAdvice(ctx, rows, jobs, concurrentRuns)...)
}

// loaderAdvice judges the data loader at the moment when the runs that train together need the most cores. A Demand is
// what one run needs of the cores to load its images fast enough for its GPUs.
func (o Grid) loaderAdvice(ctx context.Context, rows []*report.Row, jobs []*job.Job, concurrentRuns int) []string {
	demands := map[*report.Row]dryrun.Demand{}
	var together []dryrun.Demand
	for i, j := range jobs {
		if devices.OnGPU(j.Recipe) {
			workers := j.Recipe.Workers // Each worker keeps one GPU busy, so Demand gets this number for the GPUs too.
			demands[rows[i]] = j.TimedLoading(ctx).Demand(j.Recipe, workers, workers)
			// Later is the same demand for a run that trains at another time, and so asks for no cores. Every row is listed in this way,
			// since the advice names a remedy only if it suits all rows.
			together = append(together, demands[rows[i]].Later())
		}
	}
	// The rows that train together at the peak of the predicted schedule are added with their cores. The prediction takes
	// identical slots, one slot for each run (nil), and each row's estimated length.
	schedule := simulateSchedule(o.left(rows), equalSlots(concurrentRuns), nil, lengthOf)
	for _, row := range schedule.peak(func(row *report.Row) float64 { return demands[row].Cores() }) {
		together = append(together, demands[row])
	}
	cores := cmp.Or(o.taskCores(launch.Settings{}), processors.Cores())
	return dryrun.LoaderAdvice(cores, together...)
}
