package sweep

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/results/report"
)

// A parallel sweep ends with its longest run, which may train alone for hours. So such a run takes the slots of others, and its one
// worker computes on all their GPUs. It keeps its shards, and therefore its result.

// widths has the number of slots for each row that takes more than one.
type widths map[*report.Row]int

func (w widths) of(row *report.Row) int { return max(1, w[row]) }

// length returns the estimated seconds of one run of a row on its slots.
func (w widths) length(row *report.Row) float64 { return row.LengthOn(w.of(row)) }

// leastGain is the share of a sweep's time that wider runs must save. A smaller gain is within the error of the estimate.
const leastGain = 0.05

// widen returns the widths with which the runs end soonest on slots of one GPU each; models has the slots' GPU models. It repeatedly gives
// the longest run its nextWidth, and keeps the widths whose simulated schedule ends first. It returns nil, which gives every run one slot,
// if no widths save leastGain. It uses only estimates and no measured time, so a dry run and its sweep agree.
func (o Grid) widen(runs []pending, models []string) widths {
	if len(models) < 2 || !o.mayWiden(runs) {
		return nil
	}
	slotsOfModel := map[string]int{}
	for _, model := range models {
		slotsOfModel[model]++
	}
	mostWidth := slices.Max(slices.Collect(maps.Values(slotsOfModel))) // The GPUs of one run are of one model.
	trial := widths{}
	var best widths
	toBeat := (1 - leastGain) * simulateSchedule(runs, models, trial, trial.length).end()
	// No schedule ends before its work, spread evenly over all slots. The widths only grow, and with them the work, so the search can
	// stop once that bound reaches toBeat.
	for trial.work(runs)/float64(len(models)) < toBeat {
		longest := slices.MaxFunc(runs, func(a, b pending) int { return cmp.Compare(trial.length(a.row), trial.length(b.row)) }).row
		width := nextWidth(longest, trial.of(longest), mostWidth)
		if width == 0 {
			break
		}
		trial[longest] = width
		if end := simulateSchedule(runs, models, trial, trial.length).end(); end < toBeat {
			best = maps.Clone(trial)
			toBeat = end
		}
	}
	return best
}

// mayWiden reports whether the sweep may choose the runs' GPUs, and knows the runs' times. That is not so if a launcher such as
// srun has started several tasks: they divide the runs as they go, so no task knows its runs in advance.
func (o Grid) mayWiden(runs []pending) bool {
	userChoosesGPUs := o.Workers != 0 || os.Getenv("METRIX_DEVICES") != "" || os.Getenv("METRIX_DEVICE") != ""
	cannotWiden := func(r pending) bool {
		return r.Recipe.Workers > 1 || r.row.LengthOn == nil || !engine.MayHave(r.Recipe.Engine.Name, engine.SeveralDevices)
	}
	return !userChoosesGPUs && o.Tasks.Size <= 1 && !slices.ContainsFunc(runs, cannotWiden)
}

// nextWidth returns the smallest number of GPUs above width, up to most, on which a row is clearly faster. It is 0 if there is none.
func nextWidth(row *report.Row, width, most int) int {
	// A row whose workers the user has stated is not widened.
	if row.Chosen["workers"] != "" {
		return 0
	}
	// LengthOn is 0 for a number of GPUs that the run cannot use.
	for next := width + 1; next <= most && row.LengthOn(next) > 0; next++ {
		if row.LengthOn(next) < (1-leastGain)*row.LengthOn(width) {
			return next
		}
	}
	return 0
}

// work is the seconds of some runs, summed over their GPUs.
func (w widths) work(runs []pending) (seconds float64) {
	for _, r := range runs {
		seconds += float64(w.of(r.row)) * w.length(r.row)
	}
	return seconds
}

// sentence says which rows get several GPUs, in the order of rows. It is empty if every run has one slot.
func (w widths) sentence(rows []*report.Row) string {
	var clauses []string
	for _, row := range rows {
		if w.of(row) > 1 {
			clauses = append(clauses, fmt.Sprintf("%s gets %d GPUs", row.Name, w.of(row)))
		}
	}
	if clauses == nil {
		return ""
	}
	return strings.Join(clauses, ", ") + ", and every other run one. By estimate, that ends the sweep sooner; it changes no result"
}

// pick returns width of the free slots, all of one GPU model and as early in the list as possible. It returns nil if there are too few.
func pick(free []int, models []string, width int) []int {
	ofModel := map[string][]int{}
	for _, slot := range slices.Sorted(slices.Values(free)) {
		ofModel[models[slot]] = append(ofModel[models[slot]], slot)
		if len(ofModel[models[slot]]) == width {
			return ofModel[models[slot]]
		}
	}
	return nil
}
