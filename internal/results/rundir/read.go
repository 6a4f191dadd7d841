package rundir

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/recipe"
)

// The newest format versions of a run's files that this release reads. Files of the first release have no version, which counts
// as 1. Adding keys needs no new version, since readers ignore keys that they do not know.
const (
	logFormat        = 1
	resultFormat     = 1
	neighboursFormat = 1
	analysisFormat   = 1
	queriesFormat    = 1
	SplitFormat      = 1
)

// checkFormat returns an error for a file that a newer release has written, whose format is above newest. The error keeps this
// release from continuing such a run, and so from damaging its files.
func checkFormat(path string, format, newest int) error {
	if format <= newest {
		return nil
	}
	return fmt.Errorf("%s was written by a newer metrix: it has format %d, and this version reads up to %d; use the newer one, or choose another output folder", path, format, newest)
}

// eachLine calls do for each line of a step log. rec is nil for a damaged line. A last line that a crash has cut off is skipped.
// text includes the newline, and do may keep both arguments. path only names the log in errors.
func eachLine(log io.Reader, path string, do func(text []byte, rec *scoring.StepRecord)) error {
	r := bufio.NewReader(log)
	for {
		text, err := r.ReadBytes('\n')
		atEnd := errors.Is(err, io.EOF)
		if err != nil && !atEnd {
			return err
		}
		rec := new(scoring.StepRecord)
		decodeErr := json.Unmarshal(text, rec)
		if err := checkFormat(path, rec.Format, logFormat); err != nil { // checked first, since a newer format may have keys of other types
			return err
		}
		if decodeErr != nil {
			rec = nil
		}
		// A line that cannot be decoded is damaged only if it is complete. At the end of the file it was cut off.
		if rec != nil || !atEnd {
			do(text, rec)
		}
		if atEnd {
			return nil
		}
	}
}

// ReadJournal reads the step log of an output folder, without lines that are damaged.
func ReadJournal(out string) (records []scoring.StepRecord, err error) {
	err = eachRecord(out, func(rec *scoring.StepRecord) { records = append(records, *rec) })
	if err != nil {
		return nil, err
	}
	return records, nil
}

// eachRecord calls do for each record that ReadJournal would return, and holds only the segments in memory. Segments
// are small files with lines that the step log lacks so far (segments.go). A line's position is its sort key: the line of a step comes
// first, and then the line of that step's evaluation.
func eachRecord(out string, do func(*scoring.StepRecord)) error {
	// segments has the intact lines of all segments, sorted by position. The number of damaged lines is not needed.
	text, readErr := readSegments(context.Background(), segmentsIn(out), os.ReadFile)
	segments, _, parseErr := parseLog(text, filepath.Join(out, segmentsName))
	if err := cmp.Or(readErr, parseErr); err != nil {
		return fmt.Errorf("worker: step log: %w", err)
	}
	// emitSegmentsBefore calls do for the segments' lines that come before a position, so that all records are in order. It drops a
	// segment's line at that position, since the log's line wins.
	emitSegmentsBefore := func(before int64) {
		for len(segments) > 0 && segments[0].position <= before {
			if segments[0].position < before {
				rec := segments[:1].Records()[0] // the first line, decoded
				do(&rec)
			}
			segments = segments[1:]
		}
	}
	// currentLog finds the log even if a writer that is replacing it has moved it aside.
	f, err := os.Open(currentLog(JournalFile(out)))
	if err != nil {
		return fmt.Errorf("worker: step log: %w", err)
	}
	defer f.Close() //nolint:errcheck // nothing was written
	damagedLines, intactLines := 0, 0
	err = eachLine(f, f.Name(), func(_ []byte, rec *scoring.StepRecord) {
		if rec == nil {
			damagedLines++
			return
		}
		intactLines++
		emitSegmentsBefore(position(rec.Step, rec.Evaluation != nil))
		do(rec)
	})
	if err == nil && damagedLines > 0 && intactLines == 0 {
		err = fmt.Errorf("%s is not a step log", f.Name())
	}
	if err != nil {
		return fmt.Errorf("worker: %w", err)
	}
	emitSegmentsBefore(math.MaxInt64) // The remaining lines are later than the whole log.
	return nil
}

// checkLog refuses to continue a step log that a newer release has written. It reads only the last lines.
func checkLog(out string) error {
	f, err := os.Open(currentLog(JournalFile(out)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // nothing was written
	info, err := f.Stat()
	if err != nil {
		return err
	}
	// eachLine checks the format of every line, so the callback has nothing to do. A first line that is cut off only counts as damaged.
	const tail = 1 << 20
	from := max(0, info.Size()-tail)
	return eachLine(io.NewSectionReader(f, from, tail), f.Name(), func([]byte, *scoring.StepRecord) {})
}

// ReadHistory returns the history of the run in an output folder, from its step log.
func ReadHistory(out string) (*history.Run, error) {
	curves := &history.Run{Folder: out}
	return curves, eachRecord(out, func(rec *scoring.StepRecord) { AddTo(curves, rec) })
}

// readObject decodes a file that holds one JSON object. what names the file in errors, and newest is the newest readable format.
func readObject(path, what string, newest int, into any) error {
	b, err := os.ReadFile(disk.Fresh(path)) // Fresh bypasses NFS caches, since another node may have written the file.
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	var version struct {
		Format int `json:"format"`
	}
	_ = json.Unmarshal(b, &version) // the next line reports invalid JSON
	decodeErr := json.Unmarshal(b, into)
	// A newer format is reported first, since it may have keys of other types.
	if err := checkFormat(path, version.Format, newest); err != nil {
		return err
	}
	if decodeErr != nil {
		return fmt.Errorf("%s, %s: %w", what, path, decodeErr)
	}
	return nil
}

// writeObject writes a file with the JSON in text, whole or not at all, and flushes it to the disk. what names the file in errors.
func writeObject(path, what string, text []byte) error {
	if err := disk.WriteDurably(path, text); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// ReadResult reads the result of the run in an output folder.
func ReadResult(out string) (*scoring.Result, error) {
	r := new(scoring.Result)
	if err := readObject(ResultFile(out), "result of the run", resultFormat, r); err != nil {
		return nil, err
	}
	return r, nil
}

// Finished reports whether the workers of the run in an output folder have ended their training. A refit may still be pending.
func Finished(out string) bool {
	r, err := ReadResult(out)
	return err == nil && r.Ended()
}

// ResultSoFar reads the result of the run in an output folder. For an unfinished run it builds a result from the step log.
func ResultSoFar(out string) (*scoring.Result, error) {
	if r, err := ReadResult(out); !errors.Is(err, fs.ErrNotExist) {
		return r, err
	}
	records, err := ReadJournal(out)
	if err != nil {
		return nil, err
	}
	// The recipe says how the best model is selected. Begun reads it from recipe.yaml, and StoredRecipe from a checkpoint.
	// If neither can, the default rule is used.
	runRecipe, _ := Begun(out)
	if runRecipe == nil { // on a cluster only the checkpoints have the recipe
		runRecipe, _ = StoredRecipe(out)
	}
	runRecipe = cmp.Or(runRecipe, recipe.Default())
	// The selection of the best model is replayed over the logged evaluations. Best -1 says that there is none yet.
	selection := scoring.Selection{Best: -1}
	r := new(scoring.Result)
	// TakeEvaluations sets Untrained, Final and Best. Best(out) is the folder of the best model, and Offer says whether e is the best so far.
	scoring.TakeEvaluations(r, Best(out), records, func(e *scoring.Evaluation) bool { return selection.Offer(runRecipe, e) })
	if n := len(records); n > 0 {
		last := records[n-1]
		r.Steps, r.Epochs, r.World = last.Step, last.Epoch+1, last.Workers // World is the number of workers.
	}
	for _, rec := range records {
		r.ImagesPerSecond = cmp.Or(rec.ImagesPerSecond, r.ImagesPerSecond) // keeps the last speed; the records of evaluations have none
	}
	return r, nil
}

// neighboursJSON is the content of neighbours.json.
type neighboursJSON struct {
	*history.Neighbours
	Format int `json:"format,omitempty"` // 0 in files of the first release
}

// ReadNeighbours reads the sample neighbours of the last evaluation of the run in an output folder.
// These are a few queries with their nearest images.
func ReadNeighbours(out string) (*history.Neighbours, error) {
	n := neighboursJSON{Neighbours: new(history.Neighbours)}
	if err := readObject(filepath.Join(out, neighboursName), "sample neighbours", neighboursFormat, &n); err != nil {
		return nil, err
	}
	return n.Neighbours, nil
}

// AddTo adds a record of the step log to a history, which has the curves of a run. The methods Change, Step and Score of the history
// add the start of a generation, a point of the loss curve and an evaluation.
func AddTo(curves *history.Run, rec *scoring.StepRecord) {
	if rec.Reason != "" { // The record begins a generation, and says why.
		curves.Change(history.Change{Step: int64(rec.Step), Generation: rec.Generation, Workers: rec.Workers, Reason: rec.Reason})
	}
	if l := rec.Loss; l != nil {
		curves.Step(history.Point{Step: int64(rec.Step), Loss: l.Total, LearningRate: rec.LearningRate, ImagesPerSecond: rec.ImagesPerSecond})
	}
	if e := rec.Evaluation; e != nil {
		curves.Images = e.Images   // the kind of images that the run evaluates
		if e.Metrics.Queries > 0 { // a catalogue without test images has no queries
			score := history.Score{Step: int64(rec.Step), RecallAt1: e.RecallAt1(), MAPAtR: e.Metrics.MAPAtR}
			if chosen := e.Chosen(); chosen != nil { // the head that a head search has chosen
				score.Head = chosen.String()
			}
			curves.Score(score)
		}
	}
}
