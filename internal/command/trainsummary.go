package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
)

// trainReport is the object that train --json prints.
type trainReport struct {
	*scoring.Result
	Recipe string `json:"recipe_hash"` // the hash of the recipe
	// WithoutMixing is the result of the twin: the same run without mixup, which a recipe's key compare asks for.
	WithoutMixing *scoring.Result `json:"without_mixing,omitempty"`
	Report        string          `json:"report"` // the address of the report page; empty if it could not be written
	Summary       *summary.Run    `json:"summary"`
}

// conclusionStyle says how the result of a run is shortened or replaced. The zero value shows all of it.
type conclusionStyle struct {
	json    io.Writer // json, if not nil, gets a trainReport, which takes the place of the details.
	inSweep bool      // inSweep gives the run one line on a terminal.
}

// conclude writes the report page of a job, and shows its result. jobRuns and trainingErr are what Job.Execute has returned. The last of
// jobRuns is the recipe's own run, and an earlier one is its twin. If trainingErr is not nil, conclude only writes and names the page,
// and returns that error.
func (p *printer) conclude(ctx context.Context, j *job.Job, jobRuns []job.Run, trainingErr error, style conclusionStyle) error {
	if len(jobRuns) == 0 {
		return trainingErr
	}
	// The live line is the line of progress on a terminal. clear removes it.
	p.live(progress.Status{Stage: progress.Writing, What: "the report"})
	defer p.clear()
	folders := begunFolders(jobRuns)
	own := jobRuns[len(jobRuns)-1]
	interrupted := errors.Is(trainingErr, cli.ErrInterrupted)
	if trainingErr != nil && !interrupted {
		p.reportFailure(ctx, j, own, folders, trainingErr)
		return trainingErr
	}
	// j.Stored mirrors the output folder if that is in an object store, and own.Out is then its local copy. A nil Stored may be called.
	localPage, _, pageErr := report.WriteOwn(ctx, j.Stored, own.Out, folders)
	page := j.Stored.Address(localPage) // the page's URL if the output is in an object store, and otherwise its path
	if interrupted {
		if pageErr == nil { // Otherwise the run has not done a step.
			p.Send(event.Field("report", page))
		}
		return trainingErr
	}
	// The run has finished.
	if pageErr != nil {
		page = "" // No page is named below.
		advice := event.Advice(fmt.Sprint("the report could not be written: ", pageErr))
		advice.Remedy = "Repeat the command with --resume to write it."
		p.Send(advice)
	}
	storedRuns, err := report.ReadOwn(ctx, j.Stored, folders)
	if err != nil {
		return fmt.Errorf("the run is finished, but its results cannot be read: %w", err)
	}
	own.Result = withCurrentThreshold(own.Result, storedRuns) // own is a copy, so jobRuns stays as it is.
	// The user is told that nothing was trained if the run had finished before this command, and has no more steps now.
	if earlier := j.Earlier.Result; earlier != nil && earlier.Steps == own.Result.Steps {
		text := j.Earlier.NothingTrained(j.Stored.Address(own.Out))
		p.Send(event.Event{Topic: "resume", Prefix: "\n", Text: text})
		cli.Announce("warning", text) // This tells the Python package, if that is the caller.
	}
	runSummary := report.Summarize(storedRuns)
	if err := p.showResult(ctx, j, own, storedRuns, runSummary, page, style); err != nil {
		return err
	}
	if style.json == nil {
		return nil
	}
	object := trainReport{Result: own.Result, Recipe: own.Recipe.Hash(), Report: page, Summary: runSummary}
	if hasTwin := len(jobRuns) > 1; hasTwin {
		object.WithoutMixing = jobRuns[0].Result
	}
	p.clear()
	return printJSON(style.json, object)
}

// begunFolders returns the output folders of the runs that have begun. They end with the first run that has no result.
func begunFolders(jobRuns []job.Run) (folders []string) {
	for _, r := range jobRuns {
		folders = append(folders, r.Out)
		if r.Result == nil {
			break
		}
	}
	return folders
}

// showResult shows the report of a finished run, or what the style puts in its place. runs has what was read from the folders of the twin,
// if any, and of own. page is the address of the report page, or empty if there is none.
func (p *printer) showResult(ctx context.Context, j *job.Job, own job.Run, runs []report.StoredRun, s *summary.Run, page string, style conclusionStyle) error {
	// On a terminal, a run of a sweep gets one line. In a pipe, the JSON object replaces all details except the notes on the test.
	showsDetails := p.Shows(output.Detail) // in a pipe, or with --verbose
	switch {
	case style.inSweep && !showsDetails:
		return p.Show(output.Line{Label: "done", Text: j.Stored.Address(own.Out) + ": " + recallClause(s)})
	case style.json != nil && showsDetails:
		return p.Show(append(testedLines(own.Result), verdictLine(s))...)
	}
	lines, err := runReport(own, j.Outline(), runs, s) // The lines have the warnings, the scores and the models.
	if err != nil {
		return err
	}
	// The details are shown first, so that they need not wait for the estimate in nextSteps.
	if err := p.Show(lines.Only(output.Detail)...); err != nil {
		return err
	}
	rest := slices.Concat(lines.Only(output.Summary), p.nextSteps(ctx, j, own, page))
	return p.Show(append(rest, verdictLine(s))...)
}

// withCurrentThreshold returns a copy of a result, updated from the last of runs, which were read from their folders. It gets the
// current threshold of that run's model, and the run's description of its test (Tested) if it has one.
func withCurrentThreshold(result *scoring.Result, runs []report.StoredRun) *scoring.Result {
	updated, current := *result, runs[len(runs)-1].Result()
	updated.Tested = cmp.Or(current.Tested, result.Tested)
	updated.Threshold = current.Threshold
	updated.ThresholdSource = current.ThresholdSource
	return &updated
}

// reportFailure writes the report of a failed run. It writes nothing if another run has taken the folder, or a resume was refused,
// in which case the command's changes to the folder were taken back (rundir.Undone).
func (p *printer) reportFailure(ctx context.Context, j *job.Job, own job.Run, folders []string, failure error) {
	if errors.As(failure, new(*claim.Taken)) || errors.As(failure, new(rundir.Undone)) {
		return
	}
	page, err := report.WriteFailed(ctx, own.Out, folders, failure)
	if err == nil { // An error here is dropped, since the run's failure matters more.
		p.Send(event.Field("report", j.Stored.Address(page)))
	}
}

// relative is the path of a folder as a user would write it here. A URL stays as it is, since it is no absolute path.
func relative(path string) string {
	here, err := os.Getwd()
	if err != nil {
		return path
	}
	if short, err := filepath.Rel(here, path); err == nil && filepath.IsLocal(short) {
		return short
	}
	return path
}
