package rundir

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/run"
)

// line is a record as it stands in the log.
type line struct {
	position int64
	text     []byte
}

// position orders the lines of a log: that of a step, then that of the evaluation of its state.
func position(step run.Step, evaluated bool) int64 {
	if evaluated {
		return 2*int64(step) + 1
	}
	return 2 * int64(step)
}

// maxLines bounds what a worker remembers of the log: about 20 MB.
const maxLines = 1 << 16

// Lines are the last of a run's log, in their order. Every rank has them, so that whoever is rank 0 writes
// those that the log lacks: its writer died, or the folder could not be written.
type Lines []line

// Add appends a record. Those of its position and behind, of a state that was lost, are forgotten.
func (l *Lines) Add(rec scoring.StepRecord) error {
	rec.Format = logFormat
	text, err := json.Marshal(rec)
	if err != nil {
		return fmt.Errorf("worker: record of step %d: %w", rec.Step, err)
	}
	at := position(rec.Step, rec.Evaluation != nil)
	*l = append((*l)[:l.from(at)], line{at, append(text, '\n')})
	if len(*l) > maxLines {
		*l = (*l)[1:]
	}
	return nil
}

// Has reports whether the line of a step is among them, or one behind it.
func (l Lines) Has(step run.Step) bool { return l.from(position(step, false)) < len(l) }

// from returns the index of the first line at a position or behind.
func (l Lines) from(at int64) int {
	i, _ := slices.BinarySearchFunc(l, at, func(x line, at int64) int { return cmp.Compare(x.position, at) })
	return i
}

// between returns the lines from one position to another, both included.
func (l Lines) between(first, last int64) Lines {
	l = l[:l.from(last+1)]
	return l[l.from(first):]
}

// OfSteps returns the lines of the steps from first to last, and of their evaluations.
func (l Lines) OfSteps(first, last run.Step) Lines {
	return l.between(position(first, false), position(last, true))
}

// With returns the lines of both. Where both have one, that of the others counts.
func (l Lines) With(others Lines) Lines {
	all := slices.Concat(others, l)
	slices.SortStableFunc(all, func(a, b line) int { return cmp.Compare(a.position, b.position) })
	all = slices.CompactFunc(all, func(a, b line) bool { return a.position == b.position })
	return all[max(0, len(all)-maxLines):]
}

// Text returns the lines as they stand in a log.
func (l Lines) Text() (text []byte) {
	for _, one := range l {
		text = append(text, one.text...)
	}
	return text
}

// ParseLines is the inverse of Text.
func ParseLines(text []byte) (Lines, error) {
	var l Lines
	err := eachLine(bytes.NewReader(text), "the step log of another worker", func(text []byte, rec *scoring.StepRecord) {
		if rec != nil && text[len(text)-1] == '\n' {
			l = append(l, line{position(rec.Step, rec.Evaluation != nil), text})
		}
	})
	return l.With(nil), err
}
