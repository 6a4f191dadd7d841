package workerprocess

import (
	"context"
	"errors"
	"math"
	"path/filepath"
	"time"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
	"github.com/metrixml/metrix/internal/storage/vfs"
	"github.com/metrixml/metrix/recipe"
)

// Standalone workers have no leading process, so they do what metrix train does at the beginning and at the end of a run: they log the
// run's warnings, and write the recipe, the warnings and the report to its folder.
//
// The worker that has written the result writes these files too. The first worker that succeeds completes a Kubernetes Job, so the
// others wait for the report, and write it themselves if it does not come. So does a worker that finds a finished run without a report.
// If the run stops or fails, the last worker to leave writes the files.

const (
	reportPatience = 10 * time.Second       // time after which the writer of the result counts as lost; also limits concludeEarly
	reportInterval = 200 * time.Millisecond // between two looks for the report
)

// logEvent logs an event, and keeps it for the report. It is the sink of a standalone worker's job.
func (p *Process) logEvent(e event.Event) {
	p.notes.Add(e)
	if e.Kind == event.Warning {
		p.log.Warn(e.Sentence())
	} else {
		p.log.Info(e.Text)
	}
}

// conclude ends a standalone worker of a finished run. q is the request for that run, and isPrepared says that job.Prepare has already
// reported its warnings. With awaitsWriter, conclude first waits for another worker to write the report. A report that cannot be
// written is no error, since the result is safe.
// waiting is like ctx, but also ends when the worker is asked to stop.
func (p *Process) conclude(ctx, waiting context.Context, q job.Request, isPrepared, awaitsWriter bool) {
	if p.supervised() {
		return
	}
	result, err := rundir.FetchResult(ctx, p.Out)
	if err != nil || !result.Finished { // the result is on the host of rank 0, or other workers train the refit
		return
	}
	isWritten := report.IsWritten(ctx, p.Out, result) // A report of an earlier stop does not count.
	if awaitsWriter && !isWritten {
		isWritten = p.awaitReport(ctx, waiting, result)
	}
	// Preparing the job again logs its warnings through logEvent, which keeps them for the report.
	if !isWritten && !isPrepared {
		_, _ = job.Prepare(waiting, q) // The report then lacks only the warnings.
	}
	if err := p.writeAndLogReport(ctx, q, result, isWritten); err != nil {
		p.log.Warn("the run is finished, but its report is missing; start a worker again to write it", "result", vfs.Join(p.Out, rundir.ResultFile("")), "reason", err)
	}
}

// awaitReport waits up to reportPatience for another worker to write the report of a result, and returns whether it is written.
func (p *Process) awaitReport(ctx, waiting context.Context, result *scoring.Result) bool {
	for deadline := time.Now().Add(reportPatience); time.Now().Before(deadline); {
		select {
		case <-waiting.Done(): // A worker that is stopped has no time to wait.
			return report.IsWritten(ctx, p.Out, result)
		case <-time.After(reportInterval):
		}
		if report.IsWritten(ctx, p.Out, result) {
			return true
		}
	}
	return false
}

// writeAndLogReport writes the report unless it is written, and logs its warnings, its verdict and its scores.
func (p *Process) writeAndLogReport(ctx context.Context, q job.Request, result *scoring.Result, isWritten bool) (err error) {
	// If the output folder is in an object store, OpenMirror replaces out by a local copy, which Discard deletes. Otherwise mirror is nil,
	// and its methods can still be called.
	out := p.Out
	mirror, err := rundir.OpenMirror(ctx, &out)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, mirror.Discard(ctx)) }()
	// These are the folders that the report covers: that of the twin, the same recipe without mixup, if it has a result, and the run's own.
	folders := report.OwnFolders(ctx, out)
	if !isWritten {
		if err := p.writeFiles(ctx, mirror, folders, q, result); err != nil {
			return err
		}
	}
	runs, err := report.ReadOwn(ctx, mirror, folders)
	if err != nil {
		return err
	}
	outcome := report.Summarize(runs)
	for _, w := range outcome.Warnings {
		if !p.notes.Has(w.Text) { // logEvent has logged the others already.
			p.log.Warn(event.Event{Text: w.Text, Remedy: w.Remedy}.Sentence())
		}
	}
	own := runs[len(runs)-1] // The twin, if any, comes first.
	attributes := []any{"run", result.Run, "selected", outcome.Model}
	attributes = append(attributes, loggedScores(own.Recipe, result)...)
	attributes = append(attributes, "result", mirror.Address(rundir.ResultFile(out)), "report", mirror.Address(rundir.ReportFile(out)))
	p.log.Info("the run is finished: "+outcome.Verdict, attributes...)
	return nil
}

// writeFiles writes the recipe, the warnings and the report to the run's own folder, the last of folders. The report is written and
// uploaded last, so it proves that the other two exist.
func (p *Process) writeFiles(ctx context.Context, mirror *rundir.Mirror, folders []string, q job.Request, result *scoring.Result) error {
	out := folders[len(folders)-1]
	if err := writeRecipe(out, *q.Recipe, result.Engine); err != nil {
		return err
	}
	p.notes.KeepIn(out) // This writes the warnings.
	page, _, err := report.WriteOwn(ctx, mirror, out, folders)
	if err != nil {
		return err
	}
	// PushFiles uploads the files in this order, if the folder is in an object store.
	return mirror.PushFiles(ctx, rundir.RecipeFile(out), filepath.Join(out, rundir.NotesName), page)
}

// writeRecipe writes the recipe of a run that an engine has trained, unless the folder has the same recipe. engine is the name of
// that engine.
func writeRecipe(out string, r recipe.Recipe, engine string) error {
	stored, err := rundir.Begun(out) // nil if the folder has no recipe
	if err != nil {
		return err
	}
	if stored != nil && len(job.DifferingKeys(&r, stored)) == 0 {
		return nil
	}
	r.Engine.Used = engine
	return rundir.WriteRecipe(out, &r)
}

// concludeEarly ends the last standalone worker of a run that has stopped or failed with the error cause. It writes the report
// within reportPatience, and only logs a failure to do so.
func (p *Process) concludeEarly(ctx context.Context, q job.Request, engine string, cause error) {
	ctx, cancel := context.WithTimeout(ctx, reportPatience)
	defer cancel()
	page, err := p.reportEarly(ctx, q, engine, cause)
	if err != nil {
		p.log.Warn("the report of the unfinished run cannot be written", "reason", err)
	} else if page != "" {
		p.log.Info("the run is not finished", "report", page)
	}
}

// reportEarly writes the report of an unfinished run, and returns its address. That is empty for a run that stopped before its first
// checkpoint, and for one that is finished after all.
func (p *Process) reportEarly(ctx context.Context, q job.Request, engine string, cause error) (page string, err error) {
	newestStep, err := rundir.NewestStep(ctx, p.Out)
	if err != nil {
		return "", err
	}
	hasCheckpoint := newestStep > 0
	isStopped := errors.Is(cause, cli.ErrInterrupted) // Otherwise the run has failed.
	if isStopped && !hasCheckpoint {
		return "", nil
	}
	// As in writeAndLogReport, OpenMirror may replace out by a local copy of a folder in an object store.
	out := p.Out
	mirror, err := rundir.OpenMirror(ctx, &out)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, mirror.Discard(ctx)) }()
	if result, err := rundir.ReadResult(out); err == nil && result.Finished {
		return "", nil
	}
	files := []string{filepath.Join(out, rundir.NotesName)} // the files to upload before the report
	if hasCheckpoint {                                      // Without a checkpoint, the recipe would only bind a corrected command to this one's values.
		if err := writeRecipe(out, *q.Recipe, engine); err != nil {
			return "", err
		}
		files = append(files, rundir.RecipeFile(out))
	}
	p.notes.KeepIn(out) // This writes the warnings.
	// A stopped run gets the usual report with its scores so far, and a failed one a page that says why.
	if isStopped {
		page, _, err = report.WriteOwn(ctx, mirror, out, []string{out})
	} else {
		page, err = report.WriteFailedAs(q.Recipe, out, cause)
	}
	if err != nil {
		return "", err
	}
	return mirror.Address(page), mirror.PushFiles(ctx, append(files, page)...)
}

// loggedScores returns log attributes with the scores of a finished run. As in a table, they cover queries of seen and unseen classes.
func loggedScores(r *recipe.Recipe, result *scoring.Result) []any {
	// e has the scores of the model that the run delivers, and images names the kind of images that they were measured on.
	images, e := summary.Delivered(r, result, r.Data.Validation > 0)
	if e == nil {
		return nil
	}
	return []any{"images", images, "Recall@1", rounded(e.RecallAt1()), "MAP@R", rounded(e.Metrics.MAPAtR)}
}

// rounded rounds a score to three decimals, as in the log of an evaluation.
func rounded(score float64) float64 { return math.Round(1000*score) / 1000 }
