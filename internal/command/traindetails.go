package command

import (
	"fmt"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
	"github.com/metrixml/metrix/recipe"
)

// runDetails have all scores and models of a run that has ended, for a pipe and --verbose. runs has what was read of its twin, if any,
// and last of itself.
func runDetails(own job.Run, plan job.Outline, runs []report.Ran) (lines output.Report, err error) {
	table := report.ResultTable(runs, output.ScriptTerms)
	switch final := own.Result.Final; {
	case !own.Recipe.Searches():
		lines = trainingDetails(own, table, report.TestTable(runs, output.ScriptTerms))
	case final == nil || final.Chosen() == nil:
		return nil, fmt.Errorf("the step log in %s does not say which head was chosen", own.Out)
	default:
		lines = searchDetails(own, plan, table)
	}
	if caption, rows := report.SizeTable(own.Result, output.ScriptTerms); rows != nil {
		lines.Detailf("\n%s\n", caption)
		lines.DetailTable(rows)
		lines.Detailf("")
	}
	lines.Detailf("checkpoint  %s", own.Result.Checkpoint)
	if own.Result.BestCheckpoint != "" {
		lines.Detailf("best        %s", own.Result.BestCheckpoint)
	}
	if refit := own.Result.Refit; refit != nil {
		lines.Detailf("refit       %s: retrained on %s images, parameters %.16s; other commands use this model", refit.BestCheckpoint, plan.All, refit.ParameterHash)
	}
	return lines, nil
}

func sourceOf(own job.Run) summary.Source {
	return summary.Source{Recipe: own.Recipe, Result: own.Result}
}

// testedLines say what the test scores are of, and what limits them.
func testedLines(r *scoring.Result) (lines output.Report) {
	t := r.Tested
	if t == nil {
		return nil
	}
	lines.Detailf("\nTested: %s.", t.Description)
	for _, text := range t.Sentences() {
		lines.Detailf("%s", text)
	}
	// A model that has got no threshold (NoThreshold says why) is shown with the error rates of some thresholds to choose from.
	if caption, rows := report.TradeOff(r); rows != nil && t.NoThreshold != "" {
		lines.Detailf("\n%s\n", caption)
		lines.DetailTable(rows)
	}
	return lines
}

// searchDetails say what a head search (model.search) has validated and tested.
func searchDetails(own job.Run, plan job.Outline, table report.ScoreTable) (lines output.Report) {
	final := own.Result.Final
	chosen := final.Chosen()
	switch queries := chosen.Known.Queries + chosen.New.Queries; {
	// The head was fitted with guessed labels of unlabelled images, and there are no queries to validate it.
	case queries == 0 && chosen.Guessed > 0:
		lines.Detailf("\nThe head is not validated: %v.", chosen)
	case queries == 0:
		lines.Detailf("\nThere are too few images to validate a head, so the pretrained model is kept.")
	default:
		lines.Detailf("\nValidation, which selects the head (%d queries):\n", queries)
		lines.DetailTable(report.CandidateTable(final.Candidates, output.ScriptTerms))
	}
	if sourceOf(own).Unscored() {
		lines.Detailf("The run has no score and no threshold for \"unknown\", as it has no labelled test images.")
		lines.Detailf("Label some photographs, and score them with `metrix eval RUN PHOTOS --index INDEX`; --calibrate then stores a threshold.")
		lines.Detailf("\nparameters  %.16s", own.Result.ParameterHash)
		return lines
	}
	lines.Detailf("\nTest, on held-out images:\n")
	lines.DetailTable(table.Telling())
	lines.Add(testedLines(own.Result)...)
	switch {
	case sourceOf(own).KeepsInitial():
		lines.Detailf("\nTraining did not help: no head was better in validation than the pretrained model, which is kept.")
	// The dataset has a test split of its own, which the final model is never fitted on.
	case plan.Given:
		lines.Detailf("\nThis is the final model, fitted on %s training images.", plan.All)
	case !plan.Refits:
		lines.Detailf("\nThis is the final model, fitted without the test images (data.refit).")
	default:
		lines.Detailf("\nThe final model is this head, refitted on %s images.", plan.All)
	}
	lines.Detailf("parameters  %.16s", own.Result.ParameterHash)
	return lines
}

// trainingDetails have the scores of the evaluations of a run, which are in table. If those were for validation, test has the test scores.
func trainingDetails(own job.Run, table, test report.ScoreTable) (lines output.Report) {
	lines.Detailf("")
	lines.DetailTable(table.Telling())
	// best is the evaluation whose model the run delivers, and final the last one. selects says that the evaluations choose best;
	// otherwise it is simply the last. Margin is the lead over the initial model that an evaluation needs in order to be chosen.
	source, best, final := sourceOf(own), own.Result.Best, own.Result.Final
	selects := own.Result.Selects(own.Recipe)
	switch {
	case own.Recipe.Data.Protocol == recipe.ProtocolAll:
		lines.Detailf("\nThese scores are on training images.")
	case source.KeepsInitial() && best != nil && best.Margin > 0:
		lines.Detailf("\nTraining did not help: no evaluation led the initial model by a standard error (%.1f), so the model of the earlier run is kept as it was delivered.", 100*best.Margin)
		lines.Detailf("That model is not trained on any images or classes that you have added since. Search still finds them once they are in its index.")
	case source.KeepsInitial():
		lines.Detailf("\nTraining did not help: no evaluation was clearly better than that of the initial model, which is kept as the best.")
	case !source.Helped() && !selects:
		lines.Detailf("\nTraining did not help: the last checkpoint is no better than the initial model.")
	case !source.Helped():
		lines.Detailf("\nTraining did not help: no evaluation was better than that of the initial model.")
	}
	// whitensLast says that the run's last step does not train, but tries within-class whitening in place of the trained head.
	_, whitensLast := own.Recipe.Whitening()
	stoppedEarly := int64(own.Result.Steps) < own.Steps
	// This names the delivered model. Nothing is said if it is the initial model, or if the evaluations have chosen the last trained one.
	switch {
	case best == nil || final == nil || best.Step == 0:
	case !selects:
		lines.Detailf("\nThe final model is the last checkpoint; no evaluation has selected it.")
	case whitensLast && best.Step == own.Result.Steps:
		lines.Detailf("\nThe best model is that of the last step, which replaces the trained head by within-class whitening.")
	case whitensLast && best.Step == own.Result.Steps-1 && !stoppedEarly:
		lines.Detailf("\nThe best model is that of step %d, with a Recall@1 of %.1f. The last step tried within-class whitening, which did not help.", best.Step, 100*best.RecallAt1())
	case best.Step != final.Step:
		lines.Detailf("\nThe best model is that of step %d, with a Recall@1 of %.1f and a MAP@R of %.1f.", best.Step, 100*best.RecallAt1(), 100*best.Metrics.MAPAtR)
		if source.MixupMayHelp() {
			lines.Detailf("Recall@1 fell since then (overfitting). Embedding mixup often prevents that: --set mix.level=embed --set mix.weight=1")
		}
	}
	if stoppedEarly {
		lines.Detailf("\nEarly stopping after %d of %d steps: the model did not improve in %d evaluations.", own.Result.Steps, own.Steps, own.Recipe.Train.Patience)
	}
	if test.Rows != nil {
		lines.Detailf("\nThese are validation scores. Test scores of the best models:\n")
		lines.DetailTable(test.Telling())
	}
	lines.Add(testedLines(own.Result)...)
	lines.Detailf("\n%d steps, %.0f images/s; the last checkpoint has the parameters %s", own.Result.Steps, own.Result.ImagesPerSecond, own.Result.ParameterHash[:16])
	if n := own.Result.Replaced; n > 0 {
		lines.Detailf("%d images in the batches replaced corrupt ones; the logs name the files", n)
	}
	return lines
}
