package rundir

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/run"
)

// Journal is the step log of a run, one JSON object a line. Only rank 0 holds one open.
type Journal struct {
	path string
	kept *kept
	file *os.File // a rename gave it its path; nil as long as that was not possible
	size int64    // of the lines that are written whole
	last int64    // position of the last of them; -1 before the file was looked through

	// A replaced rank 0 may complete a checkpoint after its lines were cut off. The run then skips to it, and needs them back.
	cut     *Lines // by all journals of this worker
	skipped Lines  // those of them that the log lacked when it was looked through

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
	due := j.skipped.between(j.last+1, done).With(remembered.between(j.last+1, done))
	text, last := due.Text(), j.last
	if len(due) > 0 {
		last = due[len(due)-1].position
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
	var later Lines
	err := eachLine(j.file, j.path, func(text []byte, rec *scoring.StepRecord) {
		read += int64(len(text))
		if rec == nil {
			damaged++
			return
		}
		switch at := position(rec.Step, rec.Evaluation != nil); {
		case text[len(text)-1] != '\n': // a crash has cut the line short
		case at <= done:
			j.size, j.last, j.Damaged = read, max(j.last, at), damaged
		case len(later) < maxLines:
			later = append(later, line{at, text})
		}
	})
	if err != nil {
		j.last = -1
		return err
	}
	*j.cut = j.cut.With(later)
	j.skipped = j.cut.between(j.last+1, done)
	return nil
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
