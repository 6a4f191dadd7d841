package rundir

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/metrixml/metrix/run"
)

// The step log has no owner. Any worker may merge its lines into it, by these rules:
//
//   - Missing lines are added. Stored lines after the writer's last line stay. So does a stored line with the same values,
//     unless only the new line says why a generation began.
//   - A stored line with other values belongs to a lost history, as after a rollback or a resume on other hardware. It is
//     replaced, and the lines after the writer's last line are removed. Also removed are an evaluation at a step that the
//     writer has passed without evaluating, and the lines after the end of a run that was shortened.
//   - A writer that is behind the newest checkpoint replaces and removes nothing.
//   - A merge is stored only if the log is still the one that was read.
//
// Lines (lines.go) are sorted by position, which is twice a line's step, plus one for an evaluation. a.With(b) is their union, in which
// b wins at equal positions. In an object store, the newest lines may lie in segments, which are small objects beside the log.

// Progress is how far a run has come in a worker's state.
type Progress struct {
	Step  run.Step
	Lines Lines // the state's step log, as far as this worker knows it
	Final bool  // no step follows
}

// lastPosition returns the position of the state's last line: that of its step's evaluation if it has one, or else of its step.
func (p Progress) lastPosition() int64 {
	const evaluation = true
	return position(p.Step, p.Lines.Has(p.Step, evaluation))
}

// logFile is the stored step log, on a disk or in an object store.
type logFile interface {
	// read returns the text of the log, or nil if it is unchanged since the last read or write. Unless whole is set, it may overlook
	// new segments.
	read(whole bool) (*logText, error)
	// write stores the lines in all, whose first storedCount lines are in the log already. With whole, it leaves no segment. The
	// error is errChanged if another writer was faster.
	write(all Lines, storedCount int, whole bool) error
	// sync makes what was written durable, so that it survives the loss of this host.
	sync() error
	// needsCompaction reports whether the segments are due to be merged into the log.
	needsCompaction() bool
	close() error
}

// logText is the text of a step log, and that of its segments.
type logText struct{ log, segments []byte }

// parse returns the lines of the log and its segments, and the number of damaged lines. Where both have a line, the log's wins. name
// is what errors call the log.
func (t *logText) parse(name string) (_ Lines, damaged int, err error) {
	lines, damaged, err := parseLog(t.log, name)
	if err != nil || len(t.segments) == 0 {
		return lines, damaged, err
	}
	ofSegments, damagedInSegments, err := parseLog(t.segments, name)
	return ofSegments.With(lines), damaged + damagedInSegments, err
}

// errChanged says that a write was refused, because the log is no longer the one that was read.
var errChanged = errors.New("another worker has written it meanwhile")

// writeTries bounds how often a write is repeated because another writer was faster.
const writeTries = 5

// journal merges lines into a logFile. One goroutine at a time calls write, while others may read stored and damaged. A line's values
// are its loss and learning rate, or its scores.
type journal struct {
	file logFile
	name string // what errors call the log
	// hasLaterCheckpoint reports whether the output has a later checkpoint than a step. The writer is then behind.
	hasLaterCheckpoint func(run.Step) (bool, error)

	stored     atomic.Pointer[Lines] // the lines as last read or written; nil before that
	parseError error                 // why the text that was last read must not be replaced
	lastMerged Lines                 // the writer's lines that were last merged into stored; nil once another writer has changed the log
	damaged    atomic.Int64          // lines that could not be read
}

// write merges the lines of a state into the log.
func (j *journal) write(p Progress) error { return j.mergeUntilStored(p, false) }

// writeWhole is like write, but leaves no segments.
func (j *journal) writeWhole(p Progress) error { return j.mergeUntilStored(p, true) }

// mergeUntilStored repeats merge while other writers are faster, at most writeTries times. With whole, it leaves no segments.
func (j *journal) mergeUntilStored(p Progress, whole bool) (err error) {
	for range writeTries {
		err = j.merge(p, whole)
		if !errors.Is(err, errChanged) {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("step log: %w", err)
	}
	return nil
}

// merge is one attempt to merge the lines of p into the stored log, by the rules at the top of this file.
func (j *journal) merge(p Progress, whole bool) error {
	stored, err := j.refresh(whole)
	if err != nil {
		return err
	}
	// Only the lines since the last merge need to be compared.
	recentLines := p.Lines.since(j.lastMerged)
	newLines, hasConflicts := stored.lacking(recentLines)
	skippedEvaluations := stored.skippedBy(recentLines)
	goesPastEnd := p.Final && len(stored.UpTo(p.Step)) < len(stored) // The stored log has lines after the run's last step.
	// all becomes the new log, whose first storedCount lines are stored already.
	all, storedCount := stored, len(stored)
	switch {
	// The stored log has a lost history, or lines after the run's end.
	case hasConflicts || len(skippedEvaluations) > 0 || goesPastEnd:
		isBehind, err := j.hasLaterCheckpoint(p.Step)
		if isBehind || err != nil { // A writer that is behind leaves the log as it is, which is no error.
			return err
		}
		// The lines after the writer's last line go, and newLines replace those that differ. The log is rewritten.
		all = stored[:stored.indexFrom(p.lastPosition()+1)].With(newLines)
		all = slices.DeleteFunc(all, func(l line) bool { return slices.Contains(skippedEvaluations, l.position) })
		storedCount = 0
	// The new lines belong among the stored ones, so the log is rewritten.
	case len(newLines) > 0 && stored.indexFrom(newLines[0].position) < len(stored):
		all = stored.With(newLines)
		storedCount = 0
	// The new lines, if any, follow the stored ones, and are appended.
	default:
		all = append(all, newLines...)
	}
	if err := j.file.write(all, storedCount, whole); err != nil {
		return err
	}
	j.stored.Store(&all)
	j.lastMerged = p.Lines
	return nil
}

// refresh returns the stored lines. It parses them again if the log has changed since it was last read or written. As long as that
// text cannot be parsed, refresh returns the error, so that no merge overwrites it.
func (j *journal) refresh(whole bool) (Lines, error) {
	text, err := j.file.read(whole)
	if err != nil {
		return nil, err
	}
	if text != nil {
		lines, damaged, err := text.parse(j.name)
		j.stored.Store(&lines)
		j.damaged.Store(int64(damaged))
		j.parseError = err
		j.lastMerged = nil
	}
	return *j.stored.Load(), j.parseError
}

// lacking returns the lines of others that l lacks or has with other values, and those that add to l's line why a generation began.
// hasConflicts says whether any has other values.
func (l Lines) lacking(others Lines) (newLines Lines, hasConflicts bool) {
	for _, other := range others {
		i, found := l.find(other.position)
		differs := found && l[i].values != other.values
		if !found || differs || other.beginsGeneration && !l[i].beginsGeneration {
			newLines = append(newLines, other)
		}
		hasConflicts = hasConflicts || differs
	}
	return newLines, hasConflicts
}

// Merged returns the stored lines l together with the lines that a merge would take from own, a writer's lines.
func (l Lines) Merged(own Lines) Lines {
	newLines, _ := l.lacking(own)
	return l.With(newLines)
}

// skippedBy returns the positions of the evaluations in l that others lacks between two consecutive steps.
func (l Lines) skippedBy(others Lines) (positions []int64) {
	for i := 1; i < len(others); i++ {
		// An evaluation's position lies between those of its step and the next. Only two adjacent steps show that it was skipped.
		evaluationAt := others[i].position - 1
		if others[i].isEvaluation() || others[i-1].position != evaluationAt-1 {
			continue
		}
		if _, found := l.find(evaluationAt); found {
			positions = append(positions, evaluationAt)
		}
	}
	return positions
}

// since returns the last line that l shares with an earlier copy of itself, and the lines after it. If l has changed other than
// by appending, it returns all lines.
func (l Lines) since(earlier Lines) Lines {
	// Lines.Add moves the lines to a new array whenever it drops any, so the same first element means that l has only grown.
	if len(earlier) > 0 && len(l) > 0 && &l[0] == &earlier[0] {
		return l[min(len(l), len(earlier))-1:]
	}
	return l
}

// StoredLog returns the step log as this worker has last read or written it. The flag is false if it has done neither.
func (w *Writer) StoredLog() (Lines, bool) {
	if stored := w.log.stored.Load(); stored != nil {
		return slices.Clip(*stored), true
	}
	return nil, false
}

// DamagedLines returns how many lines of the stored log could not be read, and resets that count.
func (w *Writer) DamagedLines() int64 { return w.log.damaged.Swap(0) }
