package rundir

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/run"
)

// line is one record of the step log: its text, and the fields that merging and the history need.
type line struct {
	position int64 // the sort key, which encodes the step and whether this is its evaluation; see the function position
	// values are the loss and the learning rate of a step, or Recall@1 and MAP@R of an evaluation. Merging compares them, since they
	// are equal for all workers that have computed the same, whereas the texts are not.
	values           [2]float64
	beginsGeneration bool    // the line says why a new set of workers has begun to train
	notable          bool    // the line says more than a point of the loss curve (history.Point) can hold
	imagesPerSecond  float64 // 0 if the record has none
	text             []byte  // the record as JSON, with its newline; never modified
}

// newLine returns the line of a record whose JSON is text. The line keeps text, and does not copy it.
func newLine(rec *scoring.StepRecord, text []byte) line {
	l := line{position: position(rec.Step, rec.Evaluation != nil), beginsGeneration: rec.Reason != "", imagesPerSecond: rec.ImagesPerSecond, text: text}
	// Replaced counts the images of a step that took the place of broken ones.
	l.notable = l.beginsGeneration || rec.Evaluation != nil || rec.Loss == nil || rec.Replaced > 0
	switch {
	case rec.Evaluation != nil:
		l.values = [2]float64{rec.Evaluation.RecallAt1(), rec.Evaluation.Metrics.MAPAtR}
	case rec.Loss != nil:
		l.values = [2]float64{rec.Loss.Total, rec.LearningRate}
	}
	return l
}

// position returns the sort key of a log line: a step's line comes first, then the line of that step's evaluation.
func position(step run.Step, evaluated bool) int64 {
	if evaluated {
		return 2*int64(step) + 1
	}
	return 2 * int64(step)
}

func (l line) isEvaluation() bool { return l.position%2 == 1 }
func (l line) step() int64        { return l.position / 2 }

// Lines are lines of a run's step log, sorted by position, with at most one at each. Add does not change what an earlier copy of the
// slice holds, so another goroutine can read that copy.
type Lines []line

// Add appends a record. It first drops the lines at the record's position and later. They exist if the run has gone
// back to an earlier state, such as a checkpoint, and repeats steps.
func (l *Lines) Add(rec scoring.StepRecord) error {
	rec.Format = logFormat // the version of the log's format
	text, err := json.Marshal(rec)
	if err != nil {
		return fmt.Errorf("worker: record of step %d: %w", rec.Step, err)
	}
	added := newLine(&rec, append(text, '\n'))
	if n := l.indexFrom(added.position); n < len(*l) {
		// Without spare capacity the append copies the lines, so that earlier copies of the slice do not change.
		*l = (*l)[:n:n]
	}
	*l = append(*l, added)
	return nil
}

// Has reports whether there is a line of a step, or of its evaluation.
func (l Lines) Has(step run.Step, evaluation bool) bool {
	_, found := l.find(position(step, evaluation))
	return found
}

// indexFrom returns the index of the first line at a position or later.
func (l Lines) indexFrom(at int64) int {
	i, _ := l.find(at)
	return i
}

// find returns the index at which the line of a position is or would be, and whether it is there.
func (l Lines) find(at int64) (int, bool) {
	return slices.BinarySearchFunc(l, at, func(x line, at int64) int { return cmp.Compare(x.position, at) })
}

// UpTo returns the lines up to a step and its evaluation.
func (l Lines) UpTo(step run.Step) Lines {
	return slices.Clip(l[:l.indexFrom(position(step+1, false))])
}

// Excerpt returns the lines from the step first on, and the earlier lines that a result reports: the evaluation before
// training (step 0), that of the step best, and the last one.
func (l Lines) Excerpt(first, best run.Step) Lines {
	lastEvaluation := int64(-1)
	for _, one := range l {
		if one.isEvaluation() {
			lastEvaluation = one.position
		}
	}
	reported := []int64{position(0, true), position(best, true), lastEvaluation}
	var excerpt Lines
	for _, one := range l {
		if one.position >= position(first, false) || slices.Contains(reported, one.position) {
			excerpt = append(excerpt, one)
		}
	}
	return excerpt
}

// With returns the union of l and others. Where both have a line at a position, the line of others wins.
func (l Lines) With(others Lines) Lines { return slices.Concat(others, l).sortedUnique() }

// sortedUnique sorts lines in place, and keeps the first of each position.
func (l Lines) sortedUnique() Lines {
	slices.SortStableFunc(l, func(a, b line) int { return cmp.Compare(a.position, b.position) })
	return slices.CompactFunc(l, func(a, b line) bool { return a.position == b.position })
}

// Text returns the lines as they stand in a log.
func (l Lines) Text() (text []byte) {
	size := 0
	for _, one := range l {
		size += len(one.text)
	}
	text = slices.Grow(text, size)
	for _, one := range l {
		text = append(text, one.text...)
	}
	return text
}

// Records decodes the lines.
func (l Lines) Records() []scoring.StepRecord {
	records := make([]scoring.StepRecord, len(l))
	for i, one := range l {
		_ = json.Unmarshal(one.text, &records[i]) // every line was made from a record
	}
	return records
}

// Notable returns the records that a result needs: the notable lines, such as evaluations and steps that have replaced images,
// and the last step.
func (l Lines) Notable() []scoring.StepRecord {
	var notable Lines
	for _, one := range l {
		if one.notable || one.step() == l[len(l)-1].step() {
			notable = append(notable, one)
		}
	}
	return notable.Records()
}

// History returns the run's history. It decodes only the notable lines.
func (l Lines) History() (h history.Run) {
	for i, one := range l {
		if one.notable {
			// AddTo adds all that a record has: the start of a generation, a point of the loss curve, or an evaluation.
			AddTo(&h, &l[i : i+1].Records()[0])
			continue
		}
		h.Step(history.Point{Step: one.step(), Loss: one.values[0], LearningRate: one.values[1], ImagesPerSecond: one.imagesPerSecond})
	}
	return h
}

// ParseLines is the inverse of Text, for the lines that another worker has sent. It skips damaged lines. The result shares text's memory.
func ParseLines(text []byte) (Lines, error) {
	l, _, err := parseLog(text, "the step log of another worker")
	return l, err
}

// parseLog returns the complete lines of a log, which share its memory, and the number of lines that cannot be decoded.
// name is what errors call the log. It fails if a line has a newer format.
func parseLog(log []byte, name string) (l Lines, damaged int, err error) {
	// eachLine passes a copy of each line, with a nil record if the line is damaged. The callback advances log in step, so that it can keep
	// the same bytes of log in place of the copy. A last line without a newline was cut off, and is left out.
	err = eachLine(bytes.NewReader(log), name, func(text []byte, rec *scoring.StepRecord) {
		if rec == nil {
			damaged++
		} else if text[len(text)-1] == '\n' {
			l = append(l, newLine(rec, log[:len(text):len(text)]))
		}
		log = log[len(text):]
	})
	return l.sortedUnique(), damaged, err
}
