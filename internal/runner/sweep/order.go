package sweep

import (
	"cmp"
	"slices"

	"github.com/metrixml/metrix/internal/results/report"
)

// pending is a run that is not finished.
type pending struct {
	*report.Run
	row    *report.Row
	number int // the run's number among all runs, from 1, in the order of the table
}

// measure returns a quantity, such as the duration, for one run of a row.
type measure func(*report.Row) float64

// lengthOf is the estimated length of a row's runs, which only serves to compare rows.
func lengthOf(row *report.Row) float64 { return row.Length }

// left lists the unfinished runs of the sweep in the order in which they start.
func (o Grid) left(rows []*report.Row) []pending { return o.leftBy(rows, lengthOf) }

// leftBy is left with another measure of length. It lists the first seed of all rows, then the second, so that the table compares all
// rows early. If runs train in parallel, on this machine or in several tasks, each seed begins with its longest runs, so that no long
// run trains alone at the end.
func (o Grid) leftBy(rows []*report.Row, length measure) (runs []pending) {
	for seed := range o.Seeds {
		first := len(runs)
		for i, row := range rows {
			if r := row.Runs[seed]; r.State != report.Finished {
				runs = append(runs, pending{r, row, seed*len(rows) + i + 1})
			}
		}
		if o.Parallel > 1 || o.Tasks.Size > 1 {
			slices.SortStableFunc(runs[first:], func(a, b pending) int { return cmp.Compare(length(b.row), length(a.row)) })
		}
	}
	return runs
}

// span is when a run of a row trains.
type span struct {
	row        *report.Row
	begin, end float64
}

// timetable has the runs of a sweep in the order of their start times.
type timetable []span

// simulateSchedule predicts when the runs train. Like the sweep itself, it starts them in their order, each as soon as it has its slots.
// models has the GPU model of each slot, and w the number of slots that each row's runs take.
func simulateSchedule(runs []pending, models []string, w widths, length measure) (t timetable) {
	busyUntil := make([]float64, len(models))
	now := 0.0
	for _, r := range runs {
		var taken []int
		// Time advances from one slot's release to the next, until pick finds enough free slots of one GPU model.
		for _, release := range slices.Sorted(slices.Values(busyUntil)) {
			now = max(now, release)
			taken = pick(freeAt(busyUntil, now), models, w.of(r.row))
			if taken != nil {
				break
			}
		}
		end := now + length(r.row)
		for _, slot := range taken {
			busyUntil[slot] = end
		}
		t = append(t, span{r.row, now, end})
	}
	return t
}

func freeAt(busyUntil []float64, now float64) (slots []int) {
	for slot, end := range busyUntil {
		if end <= now {
			slots = append(slots, slot)
		}
	}
	return slots
}

// equalSlots returns the GPU models of the given number of identical slots. All have the same model, whose name is empty.
func equalSlots(slots int) []string { return make([]string, slots) }

// end returns the time at which the last run ends.
func (t timetable) end() (end float64) {
	for _, s := range t {
		end = max(end, s.end)
	}
	return end
}

// peak returns the rows of the runs that train together when their needs sum to the most.
func (t timetable) peak(need measure) (rows []*report.Row) {
	var running []span
	most := 0.0
	for _, next := range t {
		running = slices.DeleteFunc(running, func(s span) bool { return s.end <= next.begin })
		running = append(running, next)
		var together []*report.Row
		sum := 0.0
		for _, s := range running {
			together = append(together, s.row)
			sum += need(s.row)
		}
		if sum > most {
			most, rows = sum, together
		}
	}
	return rows
}
