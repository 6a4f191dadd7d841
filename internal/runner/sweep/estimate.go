package sweep

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/job/dryrun"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/report"
)

// Needs is an estimate for a run or a sweep. H100 and T4 are its hours from start to end on those two kinds of GPU, and are 0 for
// cached features. Memory is the host's. The Needs of a row has the figures of one of its runs, and counts the runs that are left.
// (The field Needs of a job.Job is something else: the dryrun.Plan of its recipe.)
type Needs struct {
	Name   string  `json:"name,omitempty"`
	Runs   int     `json:"runs"` // number of runs that are left
	GPUs   int     `json:"gpus"` // GPUs of a run, or of the whole sweep
	H100   float64 `json:"h100_hours"`
	T4     float64 `json:"t4_hours"`
	Busy   int     `json:"gpu_busy_percent"` // percent of the time in which the H100s compute
	Cores  int     `json:"advised_cores"`    // cores of a run; for the whole sweep, of the runs that train at the same time
	Memory int64   `json:"memory_bytes"`
	Disk   int64   `json:"disk_bytes"`

	// Widened is the same run on the GPUs that the sweep gives it, if these are more than one for each worker.
	Widened *Needs `json:"widened,omitempty"`

	givenCores bool // the hours are for the cores that the launcher or engine.threads gives, and not for Cores
}

// planned returns what a run needs in its sweep: Widened if it is set, and otherwise n itself.
func (n *Needs) planned() *Needs { return cmp.Or(n.Widened, n) }

// Estimate is the object that sweep --dry-run --json prints.
type Estimate struct {
	Data    dryrun.Data `json:"data"` // the dataset of the first row
	Rows    []Needs     `json:"rows"` // the needs of one run of each row
	Total   Needs       `json:"total"`
	Idle    float64     `json:"idle_h100_hours"`   // hours in which GPUs have no run, summed over the GPUs
	Summary []string    `json:"summary,omitempty"` // sentences on the cores and the idle GPUs
	GPUFit  []string    `json:"gpu_fit,omitempty"` // a sentence for each kind of GPU, and for the rows that differ
	Advice  []string    `json:"advice,omitempty"`

	fitPhrase        string   // which GPUs all rows fit, such as "fits the GPUs (80 GB)"; empty if the plan is for CPUs
	caveats          []string // GPUFit without the kinds of GPU that the runs simply fit
	wideRunsSentence string   // the sentence of Summary on the runs with several GPUs, if there are any

	givenCores bool // the hours are for the cores that the launcher or engine.threads gives
}

// Estimate simulates how Train would schedule the remaining runs on the GPUs. jobs has the prepared job of each row, from Check.
// The runs are all estimated on GPUs, even if this machine would train them on CPUs.
func (o Grid) Estimate(ctx context.Context, rows []*report.Row, jobs []*job.Job) *Estimate {
	// slots is the number of runs that train at the same time, in all tasks.
	slots := max(1, min(o.Parallel*max(1, o.Tasks.Size), o.Left(rows)))
	runsPerTask := max(1, min(o.Parallel, o.Left(rows))) // o.Left counts the unfinished runs.
	e := newEstimate(rows, jobs, slots)
	forGPUs := e.GPUFit != nil // Only a plan for GPUs says which of them it fits.
	// A row's width is the number of slots, and so of GPUs for each worker, that one of its runs takes.
	gpuModels, rowWidths := o.plannedWidths(rows, slots, forGPUs)
	for i, j := range jobs {
		// Each row is estimated with one GPU for each worker, and again if the sweep gives it more.
		needs := o.needsOfRun(ctx, rows[i].Name, j, 1, runsPerTask)
		if width := rowWidths.of(rows[i]); width > 1 {
			needs.Widened = new(o.needsOfRun(ctx, rows[i].Name, j, width, runsPerTask))
		}
		e.Rows = append(e.Rows, needs)
		e.givenCores = e.givenCores || needs.givenCores
	}
	runs := o.leftOnGPUs(rows, forGPUs)
	needsOf := func(row *report.Row) *Needs { return e.Rows[slices.Index(rows, row)].planned() }
	e.addUpRuns(runs, slots, needsOf)
	// The results are timetables, which say when each run trains. end is when the last one finishes.
	onH100s := simulateSchedule(runs, gpuModels, rowWidths, func(row *report.Row) float64 { return needsOf(row).H100 })
	onT4s := simulateSchedule(runs, gpuModels, rowWidths, func(row *report.Row) float64 { return needsOf(row).T4 })
	e.Total.H100 = onH100s.end()
	e.Total.T4 = onT4s.end()
	// Runs on cached features have no hours, and so nothing to summarise.
	if e.Total.H100 == 0 {
		return e
	}
	e.addUtilisation(onH100s, needsOf)
	e.Summary = e.summary()
	if text := rowWidths.sentence(rows); text != "" {
		e.wideRunsSentence = fmt.Sprintf("if %d GPUs are free, %s", e.Total.GPUs, text)
		e.Summary = append(e.Summary, e.wideRunsSentence)
	}
	if !forGPUs {
		e.GPUFit = []string{"this plan is for CPUs; add --set engine.name=xla to see which cards it fits"}
	}
	return e
}

// newEstimate returns an estimate with what the plans of the rows say: their data, their advice, and which GPUs they fit.
func newEstimate(rows []*report.Row, jobs []*job.Job, slots int) *Estimate {
	e := &Estimate{Data: jobs[0].Needs.Data, GPUFit: gpuFit(rows, jobs), Total: Needs{Name: fmt.Sprintf("all, %d at a time", slots)}}
	e.caveats = forRows(rows, jobs, (*dryrun.Plan).FitCaveats)
	var plans []*dryrun.Plan
	for _, j := range jobs {
		plans = append(plans, j.Needs)
		e.Advice = append(e.Advice, j.Needs.Advice...)
	}
	slices.Sort(e.Advice)
	e.Advice = slices.Compact(e.Advice)
	e.fitPhrase = dryrun.FitOnGPUs(plans...)
	return e
}

// needsOfRun estimates one run of a row's job, with width GPUs for each worker. A task's cores are shared by runsPerTask runs.
func (o Grid) needsOfRun(ctx context.Context, name string, j *job.Job, width, runsPerTask int) Needs {
	workers := j.Recipe.Workers
	needs := Needs{Name: name, GPUs: width * workers, Memory: j.Needs.MemoryBytes * int64(workers), Disk: j.Needs.Disk}
	// Cores is the run's share of the cores that the launcher gives a task, and is 0 without a launcher.
	layout := dryrun.Layout{Nodes: 1, Workers: workers, GPUs: width, Cores: float64(width*o.Tasks.CPUs) / float64(runsPerTask)}
	if run := j.Estimate(layout, j.TimedLoading(ctx)); run != nil { // nil for cached features, or an unknown dataset size
		needs.H100, needs.T4 = run.H100, run.T4
		needs.Busy = run.Busy
		needs.Cores = run.AdvisedCores
		needs.givenCores = run.GivenCores > 0
	}
	return needs
}

// addUpRuns counts the runs that are left in each row, and sets the GPUs, the memory and the disk space of the whole sweep.
func (e *Estimate) addUpRuns(runs []pending, slots int, needsOf func(*report.Row) *Needs) {
	e.Total.Runs = len(runs)
	e.Total.GPUs = slots * mostWorkers(runs)
	for _, r := range runs {
		needs := needsOf(r.row)
		needs.Runs++
		e.Total.Memory = max(e.Total.Memory, int64(slots)*needs.Memory)
		e.Total.Disk += needs.Disk
	}
	// The runs of a widened row were counted in its Widened, so the count is copied to the row itself.
	for i := range e.Rows {
		e.Rows[i].Runs = e.Rows[i].planned().Runs
	}
}

// addUtilisation sets the cores that a timetable on H100s needs, and how busy and how idle its GPUs are.
func (e *Estimate) addUtilisation(t timetable, needsOf func(*report.Row) *Needs) {
	// The sweep needs the cores of the runs that train together at the moment of the greatest demand.
	for _, row := range t.peak(func(row *report.Row) float64 { return float64(needsOf(row).Cores) }) { // peak returns the rows of those runs.
		e.Total.Cores += needsOf(row).Cores
	}
	var gpuHours, percentHours float64 // percentHours weights each run's GPU hours by the percentage in which its GPUs compute
	for _, run := range t {
		needs := needsOf(run.row)
		hours := needs.H100 * float64(needs.GPUs)
		gpuHours += hours
		percentHours += hours * float64(needs.Busy)
	}
	gpus := float64(e.Total.GPUs)
	e.Total.Busy = int(math.Round(percentHours / gpus / e.Total.H100))
	e.Idle = max(0, gpus*e.Total.H100-gpuHours)
}

// leftOnGPUs lists the unfinished runs in the order in which they would start on GPUs, even if the plan is for CPUs. That order depends
// on which rows are the longest, which may differ on CPUs.
func (o Grid) leftOnGPUs(rows []*report.Row, forGPUs bool) []pending {
	if forGPUs {
		return o.left(rows)
	}
	return o.leftBy(rows, func(row *report.Row) float64 {
		if row.LengthOn == nil {
			return 0
		}
		return row.LengthOn(1)
	})
}

// plannedWidths returns the GPU model of each slot, and the number of slots that the runs of each row take. The slots count as equal,
// unless this machine has GPUs of several models, and enough of them for all slots.
func (o Grid) plannedWidths(rows []*report.Row, slots int, forGPUs bool) ([]string, widths) {
	runs := o.leftOnGPUs(rows, forGPUs)
	models := equalSlots(slots)
	machine := gpusFor(runs)
	hasSeveralModels := len(slices.Compact(slices.Clone(machine.kinds))) > 1
	if hasSeveralModels { // Only then does it matter which GPUs are free.
		o.Events = nil // An estimate must not send the notices of Grid.slots. o is a copy.
		// These are the models of the slots that a sweep would make on this machine now, without any options of a launch.
		actualModels := machine.modelsOf(o.slots(launch.Settings{}, runs, machine))
		if len(actualModels) == slots {
			models = actualModels
		}
	}
	return models, o.widen(runs, models)
}

// summary says how many cores the hours assume, and how long the GPUs are idle.
func (e *Estimate) summary() []string {
	gpus := float64(e.Total.GPUs)
	cores := "the hours assume that each run has its advised cores"
	if e.givenCores {
		cores = "the hours are for the cores that the launcher or engine.threads gives a run"
	}
	all := []string{fmt.Sprintf("on H100s, the runs that train at the same time need about %d cores; %s", e.Total.Cores, cores)}
	if gpus > 1 {
		all = append(all, fmt.Sprintf("without a run, each of %.0f H100s is idle for %.2f hours on average, which is %.0f %% of the sweep",
			gpus, e.Idle/gpus, 100*e.Idle/gpus/e.Total.H100))
	}
	return all
}

// gpuFit returns the sentences that say which kinds of GPU the rows fit. It is nil if the plans are for CPUs.
func gpuFit(rows []*report.Row, jobs []*job.Job) []string {
	return forRows(rows, jobs, func(d *dryrun.Plan) []string { return d.GPUFit })
}

// forRows returns the sentences of the rows' plans, sorted and each once. A sentence that does not hold for all rows names the first row
// for which it does, as in "... (sop and 2 more)".
func forRows(rows []*report.Row, jobs []*job.Job, sentences func(*dryrun.Plan) []string) []string {
	names := map[string][]string{} // the names of the rows, by sentence
	for i, j := range jobs {
		for _, text := range sentences(j.Needs) {
			names[text] = append(names[text], rows[i].Name)
		}
	}
	texts := slices.Sorted(maps.Keys(names))
	for i, text := range texts {
		rowNames := names[text]
		if len(rowNames) == len(jobs) {
			continue
		}
		if len(rowNames) == 1 {
			texts[i] += fmt.Sprintf(" (%s)", rowNames[0])
		} else {
			texts[i] += fmt.Sprintf(" (%s and %d more)", rowNames[0], len(rowNames)-1)
		}
	}
	return texts
}

// Cells is the table of the estimate, its header first.
func (e *Estimate) Cells() [][]string {
	cells := [][]string{{"estimate for one run", "runs left", "H100, hours", "T4, hours", "memory", "disk", "busy, %", "cores"}}
	hours := func(h float64) string {
		if h == 0 {
			return "–"
		}
		return fmt.Sprintf("%.1f", h)
	}
	count := func(n int) string {
		if n == 0 {
			return "–"
		}
		return fmt.Sprint(n)
	}
	for _, row := range append(slices.Clone(e.Rows), e.Total) {
		n := row.planned()
		cells = append(cells, []string{
			n.Name, fmt.Sprint(n.Runs), hours(n.H100), hours(n.T4), usertext.Bytes(n.Memory), usertext.Bytes(n.Disk), count(n.Busy), count(n.Cores),
		})
	}
	return cells
}
