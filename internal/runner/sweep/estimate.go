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

// Needs is an estimate for a run or a sweep. Hours are 0 for cached features.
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
}

// planned returns what a run needs in its sweep.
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

	fit     string   // which GPUs all rows fit, as a verb phrase; empty if the plan is for CPUs
	caveats []string // GPUFit without the kinds of GPU that the runs simply fit
	wide    string   // the sentence of Summary on the runs with several GPUs, if there are any

	givenCores bool // the hours are for the cores that the launcher or engine.threads gives
}

// Estimate simulates how Train would schedule the remaining runs on the GPUs. jobs has what Check has returned for each row.
func (o Grid) Estimate(ctx context.Context, rows []*report.Row, jobs []*job.Job) *Estimate {
	// slots is the number of runs that train at the same time, in all tasks. GPUFit, below, is nil if the plan is for CPUs.
	slots := max(1, min(o.Parallel*max(1, o.Tasks.Size), o.Left(rows)))
	sharing := max(1, min(o.Parallel, o.Left(rows))) // number of runs that share a task's cores
	e := &Estimate{Data: jobs[0].Needs.Data, GPUFit: gpuFit(rows, jobs), Total: Needs{Name: fmt.Sprintf("all, %d at a time", slots)}}
	e.caveats = forRows(rows, jobs, (*dryrun.Plan).FitCaveats)
	var plans []*dryrun.Plan
	for _, j := range jobs {
		plans = append(plans, j.Needs)
	}
	e.fit = dryrun.FitOnGPUs(plans...)
	// models has the GPU model of each slot. A row's width is the number of slots that each of its runs takes.
	models, wide := o.plannedWidths(rows, slots, e.GPUFit != nil)
	for i, j := range jobs {
		needsOn := func(width int) Needs {
			n := Needs{Name: rows[i].Name, GPUs: width * j.Recipe.Workers, Memory: j.Needs.MemoryBytes * int64(j.Recipe.Workers), Disk: j.Needs.Disk}
			at := dryrun.Layout{Nodes: 1, Workers: j.Recipe.Workers, GPUs: width, Cores: float64(width*o.Tasks.CPUs) / float64(sharing)}
			if run := j.Estimate(at, j.TimedLoading(ctx)); run != nil {
				n.H100, n.T4, n.Busy, n.Cores = run.H100, run.T4, run.Busy, run.AdvisedCores
				e.givenCores = e.givenCores || run.GivenCores > 0
			}
			return n
		}
		one := needsOn(1)
		if width := wide.of(rows[i]); width > 1 {
			one.Widened = new(needsOn(width))
		}
		e.Rows = append(e.Rows, one)
		e.Advice = slices.Compact(slices.Sorted(slices.Values(append(e.Advice, j.Needs.Advice...))))
	}
	of := func(row *report.Row) *Needs { return e.Rows[slices.Index(rows, row)].planned() }
	runs := o.leftOnGPUs(rows, e.GPUFit != nil)
	e.Total.GPUs = slots * mostWorkers(runs)
	gpus := float64(e.Total.GPUs)
	var taken, busy float64 // GPU hours that the runs take; busy has the same, weighted by the percentage in which the GPUs compute
	for _, r := range runs {
		one := of(r.row)
		one.Runs++
		hours := one.H100 * float64(one.GPUs)
		taken += hours
		busy += hours * float64(one.Busy)
		e.Total.Memory, e.Total.Disk = max(e.Total.Memory, int64(slots)*one.Memory), e.Total.Disk+one.Disk
	}
	for i := range e.Rows {
		e.Rows[i].Runs = e.Rows[i].planned().Runs
	}
	// dealt is the timetable of all runs on H100s.
	dealt := simulateSchedule(runs, models, wide, func(row *report.Row) float64 { return of(row).H100 })
	e.Total.Runs = len(runs)
	e.Total.H100 = dealt.end()
	e.Total.T4 = simulateSchedule(runs, models, wide, func(row *report.Row) float64 { return of(row).T4 }).end()
	// Runs on cached features have no hours, and so nothing to summarise.
	if e.Total.H100 == 0 {
		return e
	}
	for _, row := range dealt.peak(func(row *report.Row) float64 { return float64(of(row).Cores) }) {
		e.Total.Cores += of(row).Cores
	}
	e.Total.Busy = int(math.Round(busy / gpus / e.Total.H100))
	e.Idle = max(0, gpus*e.Total.H100-taken)
	e.Summary = e.summary(gpus)
	if text := wide.sentence(rows); text != "" {
		e.wide = fmt.Sprintf("if %d GPUs are free, %s", e.Total.GPUs, text)
		e.Summary = append(e.Summary, e.wide)
	}
	if e.GPUFit == nil {
		e.GPUFit = []string{"this plan is for CPUs; add --set engine.name=xla to see which cards it fits"}
	}
	return e
}

// leftOnGPUs is left in the order that GPUs would have, even if the plan is for CPUs. On CPUs, other rows may be the longest.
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

// plannedWidths returns the GPU model of each slot, and the number of slots that each row takes. The GPU models are this machine's if
// it has enough GPUs.
func (o Grid) plannedWidths(rows []*report.Row, slots int, forGPUs bool) ([]string, widths) {
	runs := o.leftOnGPUs(rows, forGPUs)
	models := equalSlots(slots)
	machine := gpusFor(runs)
	if len(slices.Compact(slices.Clone(machine.kinds))) > 1 { // only with mixed GPU models does it matter which are free
		o.Events = nil
		own := machine.modelsOf(o.slots(launch.Settings{}, runs, machine))
		if len(own) == slots {
			models = own
		}
	}
	return models, o.widen(runs, models)
}

// summary says how many cores the hours assume, and how long the GPUs are idle.
func (e *Estimate) summary(gpus float64) []string {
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

func gpuFit(rows []*report.Row, jobs []*job.Job) []string {
	return forRows(rows, jobs, func(d *dryrun.Plan) []string { return d.GPUFit })
}

// forRows says once what holds for all rows. Other sentences name the first row for which they hold.
func forRows(rows []*report.Row, jobs []*job.Job, sentences func(*dryrun.Plan) []string) []string {
	names := map[string][]string{}
	for i, j := range jobs {
		for _, fit := range sentences(j.Needs) {
			names[fit] = append(names[fit], rows[i].Name)
		}
	}
	fits := slices.Sorted(maps.Keys(names))
	for i, fit := range fits {
		switch own := names[fit]; len(own) {
		case len(jobs):
		case 1:
			fits[i] += fmt.Sprintf(" (%s)", own[0])
		default:
			fits[i] += fmt.Sprintf(" (%s and %d more)", own[0], len(own)-1)
		}
	}
	return fits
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
