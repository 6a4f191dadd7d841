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
// here is the run alone, or its twin and then the run. The parameter out is the output folder, and a summary.Run has the facts and
// sentences that the page shows.

// ReadOwn reads the run of an output folder and its twin, if any, and names them by how they train. folders has the twin first,
// as OwnFolders returns them. If they are local copies of folders in an object store, mirror leads to that store. Otherwise it is nil.
func ReadOwn(ctx context.Context, mirror *rundir.Mirror, folders []string) (runs []StoredRun, err error) {
	runs = make([]StoredRun, len(folders))
	for i, folder := range folders {
		if runs[i], err = read(ctx, "", folder, mirror); err != nil { // The name stays "" until the recipe is known.
			return nil, err
		}
		runs[i].Name = Title(runs[i].Recipe)
	}
	return runs, nil
}

// Summarize returns the summary of the runs that ReadOwn has read.
func Summarize(runs []StoredRun) *summary.Run { return summary.New(source(runs)) }

// ownSource returns what the summary of the run is derived from, without its twin.
func (r StoredRun) ownSource() summary.Source {
	return summary.Source{Folder: r.out, Recipe: r.Recipe, Result: r.result}
}

// source returns what the summary of the last run is derived from. A run before it is its twin.
func source(runs []StoredRun) summary.Source {
	from := runs[len(runs)-1].ownSource()
	if len(runs) > 1 {
		from.Twin = runs[0].result
	}
	return from
}

// WriteOwn writes the report of an output folder, which covers its run and the twin, finished or not. It returns the report's
// path and the table of their scores.
func WriteOwn(ctx context.Context, mirror *rundir.Mirror, out string, folders []string) (reportPath string, table [][]string, err error) {
	runs, err := ReadOwn(ctx, mirror, folders)
	if err != nil {
		return "", nil, err
	}
	reportPath = rundir.ReportFile(out)
	scores, _ := AllScores(runs, output.ScriptTerms) // The table has the wording for scripts. Its sentences are not needed.
	text, err := renderOwn(runs)
	if err != nil {
		return "", nil, err
	}
	return reportPath, scores.Cells(), disk.WriteFile(reportPath, text)
}

// renderOwn returns the HTML of the report of the runs that ReadOwn has read, with its stamp.
func renderOwn(runs []StoredRun) ([]byte, error) {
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
	if errors.Is(err, fs.ErrNotExist) || err == nil && !result.Ended() { // Ended also holds while a later stage is pending.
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

// WriteFailed is WriteOwn for a run that an error has ended, even before its first step. A finished run keeps its report, and
// gives an error.
func WriteFailed(ctx context.Context, out string, folders []string, failure error) (reportPath string, err error) {
	var runs []StoredRun
	for _, folder := range folders {
		r, err := Read(ctx, "", folder)
		if err != nil && !errors.Is(err, errNoStep) { // With errNoStep, r has its recipe but no result.
			return "", err
		}
		runs = append(runs, r)
	}
	return writeFailed(out, runs, failure)
}

// WriteFailedAs is WriteFailed for a run without a twin, whose folder may lack its recipe r.
func WriteFailedAs(r *recipe.Recipe, out string, failure error) (reportPath string, err error) {
	result, err := rundir.ResultSoFar(out)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return writeFailed(out, []StoredRun{{Recipe: r, out: out, result: result}}, failure)
}

// writeFailed writes a report with the failure, and returns its path. A run without a result gets an empty one. The
// report has no stamp, so IsWritten is false for it.
func writeFailed(out string, runs []StoredRun, failure error) (reportPath string, err error) {
	for i, r := range runs {
		runs[i].Name = Title(r.Recipe)
		runs[i].result = cmp.Or(r.result, new(scoring.Result))
	}
	from := source(runs)
	if from.Result.Finished {
		return "", errors.New("the run was finished before the error")
	}
	from.Failure = failure.Error()
	reportPath = rundir.ReportFile(out)
	return reportPath, writeReport(reportPath, summary.New(from), runs)
}
