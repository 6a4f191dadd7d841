package report

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// This file writes a run's own report, the page in its output folder, as opposed to a report that compares several runs. A list of runs
// here is the run alone, or its twin and then the run.

// ReadOwn reads the run of an output folder and its twin, if any, and names them by how they train. folders has the twin first,
// as OwnFolders returns them. stored is the mirror that has the folders, or nil.
func ReadOwn(ctx context.Context, stored *rundir.Mirror, folders []string) (runs []Ran, err error) {
	runs = make([]Ran, len(folders))
	for i, folder := range folders {
		if runs[i], err = read(ctx, "", folder, stored); err != nil {
			return nil, err
		}
		runs[i].Name = Title(runs[i].Recipe)
	}
	return runs, nil
}

// Summarize returns the summary of the runs that ReadOwn has read.
func Summarize(runs []Ran) *summary.Run { return summary.New(source(runs)) }

// source returns what the summary of the run is derived from, without its twin.
func (r Ran) source() summary.Source {
	return summary.Source{Folder: r.out, Recipe: r.Recipe, Result: r.result}
}

// source returns what the summary of the last run is derived from. A run before it is its twin.
func source(runs []Ran) summary.Source {
	from := runs[len(runs)-1].source()
	if len(runs) > 1 {
		from.Twin = runs[0].result
	}
	return from
}

// WriteOwn writes the report of an output folder, which covers its run and the twin, finished or not. It returns the report's
// path and the table of their scores.
func WriteOwn(ctx context.Context, stored *rundir.Mirror, out string, folders []string) (page string, table [][]string, err error) {
	runs, err := ReadOwn(ctx, stored, folders)
	if err != nil {
		return "", nil, err
	}
	page = rundir.ReportFile(out)
	scores, _ := AllScores(runs, output.ScriptTerms)
	text, err := renderOwn(runs)
	if err != nil {
		return "", nil, err
	}
	return page, scores.Cells(), disk.WriteFile(page, text)
}

// renderOwn returns the report of the runs that ReadOwn has read.
func renderOwn(runs []Ran) ([]byte, error) {
	page, err := render(Summarize(runs), runs)
	return append(page, stamp(runs[len(runs)-1].result)...), err
}

// stamp returns the last line of a report: a hash by which IsWritten recognises the result that the report describes.
func stamp(r *scoring.Result) []byte {
	// The line is an HTML comment, which a browser does not show.
	refit := cmp.Or(r.Refit, new(scoring.Result))
	return fmt.Appendf(nil, "<!-- %.8x -->\n", sha256.Sum256(fmt.Appendln(nil, r.Run, r.Steps, r.Finished, r.ParameterHash, refit.ParameterHash)))
}

// IsWritten reports whether the run at an address has the report of a result, and not that of an earlier stop or of a shorter run.
func IsWritten(ctx context.Context, out string, r *scoring.Result) bool {
	page, _ := rundir.FetchReport(ctx, out) // Writing the report will meet the same error.
	return bytes.HasSuffix(page, stamp(r))
}

// OwnFolders returns the folders that the report of the run at an address covers: the twin's, if the twin has a result, and
// then the run's own.
func OwnFolders(ctx context.Context, out string) []string {
	// rundir.Twin joins paths of a disk, so only the name of the subfolder is taken from it.
	twin := vfs.Join(out, filepath.Base(rundir.Twin("")))
	if _, err := rundir.FetchResult(ctx, twin); err == nil {
		return []string{twin, out}
	}
	return []string{out}
}

// Rewrite writes the report of the finished run that has the checkpoint at an address, and returns the report's address. It
// returns "" if the checkpoint lies in no finished run.
func Rewrite(ctx context.Context, checkpoint string) (string, error) {
	out := rundir.RunOf(checkpoint)
	if out == "" {
		return "", nil
	}
	result, err := rundir.FetchResult(ctx, out)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !result.Ended() {
		return "", nil
	}
	// After any other error, ReadOwn tries to read the run again, and reports what fails.
	runs, err := ReadOwn(ctx, nil, OwnFolders(ctx, out))
	if err != nil {
		return "", err
	}
	page, err := renderOwn(runs)
	if err != nil {
		return "", err
	}
	address, err := rundir.WriteReport(ctx, out, page)
	if err != nil {
		return "", err
	}
	return address, nil
}

// WriteFailed is WriteOwn for a run that an error has ended, even before its first step. A finished run keeps its report.
func WriteFailed(ctx context.Context, out string, folders []string, failure error) (page string, err error) {
	var runs []Ran
	for _, folder := range folders {
		r, err := Read(ctx, "", folder)
		if err != nil && !errors.Is(err, errNoStep) {
			return "", err
		}
		runs = append(runs, r)
	}
	return writeFailed(out, runs, failure)
}

// WriteFailedAs is WriteFailed for a run without a twin, whose folder may lack its recipe r.
func WriteFailedAs(r *recipe.Recipe, out string, failure error) (page string, err error) {
	result, err := rundir.ResultSoFar(out)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return writeFailed(out, []Ran{{Recipe: r, out: out, result: result}}, failure)
}

// writeFailed writes a report with the failure, and returns its path. A run without a result gets an empty one.
func writeFailed(out string, runs []Ran, failure error) (page string, err error) {
	for i, r := range runs {
		runs[i].Name = Title(r.Recipe)
		runs[i].result = cmp.Or(r.result, new(scoring.Result))
	}
	from := source(runs)
	if from.Result.Finished {
		return "", errors.New("the run was finished before the error")
	}
	from.Failure = failure.Error()
	page = rundir.ReportFile(out)
	return page, writeReport(page, summary.New(from), runs)
}
