package rundir

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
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

// Journal is the step log of a run, one JSON object a line. Only rank 0 holds one open.
type Journal struct {
	path string
	kept *kept
	file *os.File // a rename gave it its path; nil as long as that was not possible
	size int64    // of the lines that are written whole
	last int64    // position of the last of them; -1 before the file was looked through

	Damaged int // lines among them that cannot be read
}

// Open makes the log this writer's: a new file with the lines of the old one. A rank 0 of an earlier
// generation that still trains, cut off from the coordinators, learns by it that it was replaced
// (ErrReplaced).
func (j *Journal) Open() error {
	if err := os.MkdirAll(filepath.Dir(j.path), 0o777); err != nil {
		return err
	}
	if err := j.kept.take(); err != nil {
		return err
	}
	f, err := renewLog(j.path)
	if err != nil {
		return err
	}
	j.file, j.last = f, -1
	return nil
}

// Write brings the log up to a step, or to the evaluation of its state, with the lines that it lacks of those remembered, at once: a
// log is there to be followed. At first, lines behind that position, left by a rank that died after writing them,
// are cut off, so that each step stands there once. What failed half-way is made up for by the next call.
// A rank 0 writes checkpoints and results after the log, so that one which was replaced comes to none of
// them.
func (j *Journal) Write(step run.Step, evaluated bool, remembered Lines) (err error) {
	done := position(step, evaluated)
	if j.file == nil {
		err = j.Open()
	} else {
		err = j.check()
	}
	if err == nil && j.last < 0 {
		err = j.look(done)
	}
	if err != nil {
		return err
	}
	var text []byte
	last := j.last
	for _, l := range remembered[remembered.from(j.last+1):remembered.from(done+1)] {
		text, last = append(text, l.text...), l.position
	}
	if err := j.file.Truncate(j.size); err != nil {
		return err
	}
	if _, err := j.file.WriteAt(text, j.size); err != nil {
		return err
	}
	j.size, j.last = j.size+int64(len(text)), last
	return j.check() // or the lines may be in a file that nobody sees, and a checkpoint would follow
}

// look finds the lines of the log that belong to what is done. Damaged lines between them stay.
func (j *Journal) look(done int64) error {
	if _, err := j.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	read, damaged := int64(0), 0
	j.size, j.last, j.Damaged = 0, 0, 0
	err := eachLine(j.file, j.path, func(text []byte, rec *scoring.StepRecord) {
		read += int64(len(text))
		if rec == nil {
			damaged++
			return
		}
		if at := position(rec.Step, rec.Evaluation != nil); at <= done && text[len(text)-1] == '\n' {
			j.size, j.last, j.Damaged = read, max(j.last, at), damaged
		}
	})
	if err != nil {
		j.last = -1
	}
	return err
}

// ErrReplaced ends the generation of a rank 0 in whose output folder another one writes: this worker is no longer a member of the
// run, and its shards have gone to others.
var ErrReplaced = errors.New("another worker writes the step log now, as rank 0 of a later generation, or the step log was deleted")

// check returns ErrReplaced if the log is another file by now, or gone.
func (j *Journal) check() error {
	there, err := os.Stat(j.path)
	if errors.Is(err, fs.ErrNotExist) {
		return ErrReplaced
	}
	if err != nil {
		return err
	}
	mine, err := j.file.Stat()
	if err == nil && !os.SameFile(there, mine) {
		err = ErrReplaced
	}
	return err
}

// Close closes the file.
func (j *Journal) Close() error {
	if j.file == nil {
		return nil
	}
	return j.file.Close()
}
