package rundir

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"io"
	"strings"

	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/run"
)

// A checkpoint carries an excerpt of the step log, so the scores of a resumed run do not depend on another file. The excerpt is in the
// manifest, which is written atomically. It has no timings, since the checkpoints of a step are bitwise identical.

// RecentSteps is the number of steps whose log lines a checkpoint has. The stored log had all earlier lines when the
// checkpoint was published.
const RecentSteps = 256

const (
	excerptKey = "log"
	maxExcerpt = 64 << 20 // bytes of text
)

// writeExcerpt adds the end of a log to a manifest, with the scores of the initial, the best and the last evaluated model.
func writeExcerpt(m *checkpoint.Manifest, log Lines, best run.Step) error {
	var excerpt Lines
	for _, rec := range log.Excerpt(run.Step(m.Step)-RecentSteps+1, best).Records() {
		if err := excerpt.Add(withoutTimings(rec)); err != nil {
			return err
		}
	}
	var packed bytes.Buffer
	zipped := gzip.NewWriter(&packed)
	_, err := zipped.Write(excerpt.Text())
	err = errors.Join(err, zipped.Close())
	m.Extra[excerptKey] = base64.StdEncoding.EncodeToString(packed.Bytes())
	return err
}

// withoutTimings returns the fields of a record that are equal in all runs of a recipe.
func withoutTimings(rec scoring.StepRecord) scoring.StepRecord {
	if rec.Evaluation != nil {
		rec.Evaluation.Seconds = 0
	}
	return scoring.StepRecord{
		Step: rec.Step, Epoch: rec.Epoch, Loss: rec.Loss, LearningRate: rec.LearningRate, Replaced: rec.Replaced,
		MixLevel: rec.MixLevel, MixPairs: rec.MixPairs, Lambda: rec.Lambda, Evaluation: rec.Evaluation,
	}
}

// readExcerpt is the inverse of writeExcerpt.
func readExcerpt(m checkpoint.Manifest) (Lines, error) {
	zipped, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(m.Extra[excerptKey])))
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(zipped, maxExcerpt))
	if err != nil {
		return nil, err
	}
	return ParseLines(text)
}

// LinesOf returns the log lines that belong to the state of a checkpoint. A checkpoint of an earlier release has no excerpt,
// and gets the lines of the stored log.
func (w *Writer) LinesOf(m checkpoint.Manifest) (Lines, error) {
	lines, err := readExcerpt(m)
	if err == nil {
		return lines, nil
	}
	text, _, err := w.read(journalFileName)
	if err != nil {
		return nil, err
	}
	lines, _, err = parseLog(text, w.Address(JournalFile(w.out)))
	return lines.UpTo(run.Step(m.Step)), err
}
