package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/recipe"
)

// trainReport is the object that train --json prints.
type trainReport struct {
	*scoring.Result
	Recipe string `json:"recipe_hash"`
	// WithoutMixing is the result of the twin run that a recipe with compare asks for.
	WithoutMixing *scoring.Result `json:"without_mixing,omitempty"`
	Report        string          `json:"report"`
	Summary       *summary.Run    `json:"summary"`
}

// conclude writes the report of the runs that Execute has returned with the error ended, and prints their tables, or JSON to object if
// that is not nil.
func (p *printer) conclude(ctx context.Context, j *job.Job, trials []job.Run, ended error, object io.Writer) error {
	if len(trials) == 0 {
		return ended
	}
	p.live(progress.Status{Stage: progress.Writing, What: "the report"})
	defer p.clear()
	var folders []string
	for _, t := range trials {
		if folders = append(folders, t.Out); t.Result == nil {
			break
		}
	}
	own := trials[len(trials)-1]
	if ended != nil && !errors.Is(ended, cli.ErrInterrupted) {
		p.reportFailure(ctx, j, own, folders, ended)
		return ended
	}
	page, _, err := report.WriteOwn(ctx, j.Stored, own.Out, folders)
	if ended != nil {
		if err == nil { // otherwise it has not done a step
			p.field("report", j.Stored.Address(page))
		}
		return ended
	}
	if page = j.Stored.Address(page); err != nil {
		page = ""
		e := event.Advice(fmt.Sprint("the report could not be written: ", err))
		e.Remedy = "Repeat the command with --resume to write it."
		p.Tell(e)
	}
	runs, err := report.ReadOwn(ctx, j.Stored, folders)
	if err != nil {
		return fmt.Errorf("the run is finished, but its results cannot be read: %w", err)
	}
	own.Result = amended(own.Result, runs)
	if earlier := j.Earlier.Result; earlier != nil && earlier.Steps == own.Result.Steps {
		text := j.Earlier.NothingTrained(j.Stored.Address(own.Out))
		p.Tell(event.Event{Topic: "resume", Prefix: "\n", Text: text})
		cli.Announce("warning", text)
	}
	outcome := report.Summarize(runs)
	if p.brief {
		p.outcome(ctx, j, own, outcome, page)
	}
	if object != nil {
		out := trainReport{Result: own.Result, Recipe: own.Recipe.Hash(), Report: page, Summary: outcome}
		if len(trials) > 1 {
			out.WithoutMixing = trials[0].Result
		}
		p.tested(own.Result)
		p.logResult(outcome.Verdict)
		p.clear()
		return printJSON(object, out)
	}
	if p.brief {
		return nil
	}
	if err := p.summary(own, j.Outline(), runs); err != nil {
		return err
	}
	if page != "" {
		p.field("report", page)
	}
	p.advise(ctx, own, j)
	p.logResult(outcome.Verdict)
	return nil
}

// amended returns a result with the threshold that the model of the last of some runs has now.
func amended(result *scoring.Result, runs []report.Ran) *scoring.Result {
	now, read := *result, runs[len(runs)-1].Result()
	now.Tested = cmp.Or(read.Tested, result.Tested)
	now.Threshold = read.Threshold
	now.ThresholdSource = read.ThresholdSource
	return &now
}

// reportFailure writes the report of a run that has failed. It leaves a folder alone that another run has taken, or whose resume was refused.
func (p *printer) reportFailure(ctx context.Context, j *job.Job, own job.Run, folders []string, failure error) {
	if errors.As(failure, new(*claim.Taken)) || errors.As(failure, new(rundir.Undone)) {
		return
	}
	page, err := report.WriteFailed(ctx, own.Out, folders, failure)
	if err == nil { // the failure itself matters more
		p.field("report", j.Stored.Address(page))
	}
}

// summary prints the scores and the models of a run that has ended.
func (p *printer) summary(own job.Run, plan job.Outline, runs []report.Ran) (err error) {
	if own.Recipe.Searches() {
		err = p.searched(own, plan, report.ResultTable(runs))
	} else {
		err = p.trained(own, report.ResultTable(runs), report.TestTable(runs))
	}
	if err != nil {
		return err
	}
	if caption, rows := report.SizeTable(own.Result); rows != nil {
		p.line("\n%s\n", caption)
		if err := report.Print(p.out, rows); err != nil {
			return err
		}
		p.line("")
	}
	p.line("checkpoint  %s", own.Result.Checkpoint)
	if own.Result.BestCheckpoint != "" {
		p.line("best        %s", own.Result.BestCheckpoint)
	}
	if refit := own.Result.Refit; refit != nil {
		p.line("refit       %s: retrained on %s images, parameters %.16s; other commands use this model", refit.BestCheckpoint, plan.All, refit.ParameterHash)
	}
	return nil
}

func sourceOf(own job.Run) summary.Source {
	return summary.Source{Recipe: own.Recipe, Result: own.Result}
}

// tested prints what the test scores are of, and what limits them.
func (p *printer) tested(r *scoring.Result) {
	t := r.Tested
	if t == nil || p.brief {
		return
	}
	p.line("\nTested: %s.", t.Description)
	for _, text := range t.Sentences() {
		p.line("%s", text)
	}
	if caption, rows := report.TradeOff(r); rows != nil && t.NoThreshold != "" {
		p.line("\n%s\n", caption)
		_ = report.Print(p.out, rows) // the report has it, too
	}
}

// searched prints what model.search has validated and tested.
func (p *printer) searched(own job.Run, plan job.Outline, table [][]string) error {
	final := own.Result.Final
	if final == nil || final.Chosen() == nil {
		return fmt.Errorf("the step log in %s does not say which head was chosen", own.Out)
	}
	chosen := final.Chosen()
	switch queries := chosen.Known.Queries + chosen.New.Queries; {
	case queries == 0 && chosen.Guessed > 0:
		p.line("\nThe head is not validated: %v.", chosen)
	case queries == 0:
		p.line("\nThere are too few images to validate a head, so the pretrained model is kept.")
	default:
		p.line("\nValidation, which selects the head (%d queries):\n", queries)
		if err := report.Print(p.out, report.CandidateTable(final.Candidates)); err != nil {
			return err
		}
	}
	if sourceOf(own).Unscored() {
		p.line("The run has no score and no threshold for \"unknown\", as it has no labelled test images.")
		p.line("Label some photographs, and score them with `metrix eval RUN PHOTOS --index INDEX`; --calibrate then stores a threshold.")
		p.line("\nparameters  %.16s", own.Result.ParameterHash)
		return nil
	}
	p.line("\nTest, on held-out images:\n")
	if err := report.Print(p.out, report.Telling(table)); err != nil {
		return err
	}
	p.tested(own.Result)
	switch {
	case sourceOf(own).KeepsInitial():
		p.line("\nTraining did not help: no head was better in validation than the pretrained model, which is kept.")
	case plan.Given:
		p.line("\nThis is the final model, fitted on %s training images.", plan.All)
	case !plan.Refits:
		p.line("\nThis is the final model, fitted without the test images (data.refit).")
	default:
		p.line("\nThe final model is this head, refitted on %s images.", plan.All)
	}
	p.line("parameters  %.16s", own.Result.ParameterHash)
	return nil
}

// trained prints the scores of the evaluations of a run and, if those were for validation, of the test.
func (p *printer) trained(own job.Run, table, test [][]string) error {
	p.line("")
	if err := report.Print(p.out, report.Telling(table)); err != nil {
		return err
	}
	source, best, final := sourceOf(own), own.Result.Best, own.Result.Final
	selects := own.Result.Selects(own.Recipe)
	switch {
	case own.Recipe.Data.Protocol == recipe.ProtocolAll:
		p.line("\nThese scores are on training images.")
	case source.KeepsInitial() && best != nil && best.Margin > 0:
		p.line("\nTraining did not help: no evaluation led the initial model by a standard error (%.1f), so the model of the earlier run is kept as it was delivered.", 100*best.Margin)
		p.line("That model is not trained on any images or classes that you have added since. Search still finds them once they are in its index.")
	case source.KeepsInitial():
		p.line("\nTraining did not help: no evaluation was clearly better than that of the initial model, which is kept as the best.")
	case !source.Helped() && !selects:
		p.line("\nTraining did not help: the last checkpoint is no better than the initial model.")
	case !source.Helped():
		p.line("\nTraining did not help: no evaluation was better than that of the initial model.")
	}
	_, whitensLast := own.Recipe.Whitening()
	stoppedEarly := int64(own.Result.Steps) < own.Steps
	switch {
	case best == nil || final == nil || best.Step == 0:
	case !selects:
		p.line("\nThe final model is the last checkpoint; no evaluation has selected it.")
	case whitensLast && best.Step == own.Result.Steps:
		p.line("\nThe best model is that of the last step, which replaces the trained head by within-class whitening.")
	case whitensLast && best.Step == own.Result.Steps-1 && !stoppedEarly:
		p.line("\nThe best model is that of step %d, with a Recall@1 of %.1f. The last step tried within-class whitening, which did not help.", best.Step, 100*best.RecallAt1())
	case best.Step != final.Step:
		p.line("\nThe best model is that of step %d, with a Recall@1 of %.1f and a MAP@R of %.1f.", best.Step, 100*best.RecallAt1(), 100*best.Metrics.MAPAtR)
		if source.MixupMayHelp() {
			p.line("Recall@1 fell since then (overfitting). Embedding mixup often prevents that: --set mix.level=embed --set mix.weight=1")
		}
	}
	if stoppedEarly {
		p.line("\nEarly stopping after %d of %d steps: the model did not improve in %d evaluations.", own.Result.Steps, own.Steps, own.Recipe.Train.Patience)
	}
	if test != nil {
		p.line("\nThese are validation scores. Test scores of the best models:\n")
		if err := report.Print(p.out, report.Telling(test)); err != nil {
			return err
		}
	}
	p.tested(own.Result)
	p.line("\n%d steps, %.0f images/s; the last checkpoint has the parameters %s", own.Result.Steps, own.Result.ImagesPerSecond, own.Result.ParameterHash[:16])
	if n := own.Result.Replaced; n > 0 {
		p.line("%d images in the batches replaced corrupt ones; the logs name the files", n)
	}
	return nil
}

// advise names what one would do with the network now.
func (p *printer) advise(ctx context.Context, own job.Run, j *job.Job) {
	out, images := j.Stored.Address(own.Out), relative(j.Data)
	p.line("")
	p.next("embed", out, images, "--out", job.RunName(images)+".npy")
	if !own.Recipe.KeepsFeatures() || bucket.Is(j.Data) || j.Outline().Catalogue {
		return
	}
	p.line("or train all layers: metrix train %s --from %s", quote(images), quote(out))
	if expected := j.FineTuning(ctx, own.Out); expected != nil {
		p.line("that takes  %v", expected)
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
