package command

import (
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/results/summary"
)

// This file lays out the report of a run that has ended (runOutcome) for a pipe and for --verbose. Scripts read its words.
//
// newRunOutcome has made the decisions: o.choice says which model the run delivers, o.shortfall why training has not helped, and
// o.finalFit on which images a head search has fitted its final model. o.allImages is a phrase such as "all 1200". The method Telling
// of a table of scores returns its cells, without the recalls that are 100% in every row.
//
// Detailf and DetailTable append a line and a table that a terminal shows only with --verbose. The functions of package report return
// a table as rows of cells, and nil rows if there is nothing to show. Scores are shares, which are printed as percentages.
// The format %.16s shortens the hash of a model's parameters.

// details returns the whole report, with all scores and models of the run.
func (o *runOutcome) details() (lines output.Report) {
	if o.choice.isOfHeadSearch() {
		lines = o.searchDetails()
	} else {
		lines = o.trainingDetails()
	}
	// SizeTable has the scores of the last model with fewer dimensions. ScriptTerms words it for scripts, and not for a terminal.
	if caption, rows := report.SizeTable(o.result, output.ScriptTerms); rows != nil {
		lines.Detailf("\n%s\n", caption)
		lines.DetailTable(rows)
		lines.Detailf("")
	}
	lines.Detailf("checkpoint  %s", o.result.Checkpoint)
	if o.result.BestCheckpoint != "" {
		lines.Detailf("best        %s", o.result.BestCheckpoint)
	}
	if refit := o.result.Refit; refit != nil {
		lines.Detailf("refit       %s: retrained on %s images, parameters %.16s; other commands use this model", refit.BestCheckpoint, o.allImages, refit.ParameterHash)
	}
	return lines
}

// testedLines say what the test scores are of, and what limits them. They are empty if the result describes no test.
func testedLines(result *scoring.Result) (lines output.Report) {
	tested := result.Tested
	if tested == nil {
		return nil
	}
	lines.Detailf("\nTested: %s.", tested.Description)
	// The sentences are about how the test images were chosen, the accuracy, the threshold for "unknown", and warnings.
	for _, text := range tested.Sentences() {
		lines.Detailf("%s", text)
	}
	// A model that has got no threshold (NoThreshold says why) is shown with the error rates of some thresholds to choose from.
	if caption, rows := report.TradeOff(result); rows != nil && tested.NoThreshold != "" {
		lines.Detailf("\n%s\n", caption)
		lines.DetailTable(rows)
	}
	return lines
}

// searchDetails say what a head search (model.search) has validated and tested.
func (o *runOutcome) searchDetails() (lines output.Report) {
	head := o.result.Final.Chosen() // Final is the last evaluation, which lists the candidate heads and marks the chosen one.
	switch o.choice {
	case guessesUnvalidated: // The head is fitted with guessed labels, and there are no queries.
		lines.Detailf("\nThe head is not validated: %v.", head)
	case headUnvalidated: // There are no queries to validate a head.
		lines.Detailf("\nThere are too few images to validate a head, so the pretrained model is kept.")
	default:
		lines.Detailf("\nValidation, which selects the head (%d queries):\n", head.Queries())
		lines.DetailTable(report.CandidateTable(o.Candidates, output.ScriptTerms))
	}
	if o.isUnscored {
		lines.Detailf("The run has no score and no threshold for \"unknown\", as it has no labelled test images.")
		lines.Detailf("Label some photographs, and score them with `metrix eval RUN PHOTOS --index INDEX`; --calibrate then stores a threshold.")
		lines.Detailf("\nparameters  %.16s", o.result.ParameterHash)
		return lines
	}
	if !o.result.IsTestSeen() {
		lines.Detailf("\nTest, on held-out images:\n")
		lines.DetailTable(o.evaluations.Telling())
	}
	lines.Add(testedLines(o.result)...)
	switch {
	case o.shortfall != summary.NoShortfall:
		lines.Detailf("\nTraining did not help: no head was better in validation than the pretrained model, which is kept.")
	case o.finalFit == onGivenTrainingSplit: // The dataset has a test split of its own.
		lines.Detailf("\nThis is the final model, fitted on %s training images.", o.allImages)
	case o.finalFit == withoutTestImages:
		lines.Detailf("\nThis is the final model, fitted without the test images (data.refit).")
	default:
		lines.Detailf("\nThe final model is this head, refitted on %s images.", o.allImages)
	}
	lines.Detailf("parameters  %.16s", o.result.ParameterHash)
	return lines
}

// trainingDetails have the scores of a run that trains step by step, and say which model it delivers.
func (o *runOutcome) trainingDetails() (lines output.Report) {
	r := o.result
	if !r.IsTestSeen() {
		lines.Detailf("")
		lines.DetailTable(o.evaluations.Telling())
	}
	if o.scoresTrain {
		lines.Detailf("\nThese scores are on training images.")
	} else {
		lines.Add(o.shortfallDetails()...)
	}
	lines.Add(o.choiceDetails()...)
	if o.stoppedEarly {
		lines.Detailf("\nEarly stopping after %d of %d steps: the model did not improve in %d evaluations.", r.Steps, o.plannedSteps, o.patience)
	}
	// o.test has rows only if the evaluations above were on validation images.
	if o.test.Rows != nil {
		lines.Detailf("\nThese are validation scores. Test scores of the best models:\n")
		lines.DetailTable(o.test.Telling())
	}
	lines.Add(testedLines(r)...)
	lines.Detailf("\n%d steps, %.0f images/s; the last checkpoint has the parameters %.16s", r.Steps, r.ImagesPerSecond, r.ParameterHash)
	// Replaced counts the images that took the place of corrupt ones.
	if r.Replaced > 0 {
		lines.Detailf("%s; the logs name the files", usertext.Count(r.Replaced, "image in the batches replaced a corrupt one", "images in the batches replaced corrupt ones"))
	}
	return lines
}

// shortfallDetails say why training has not helped. They are empty if it has.
func (o *runOutcome) shortfallDetails() (lines output.Report) {
	switch o.shortfall {
	case summary.KeptEarlierRun: // The run has started from the model of an earlier run, and delivers that model again.
		// Margin is the lead over the initial model that an evaluation needs in order to be chosen.
		lines.Detailf("\nTraining did not help: no evaluation led the initial model by a standard error (%.1f), so the model of the earlier run is kept as it was delivered.", 100*o.result.Best.Margin)
		lines.Detailf("That model is not trained on any images or classes that you have added since. Search still finds them once they are in its index.")
	case summary.KeptInitial:
		lines.Detailf("\nTraining did not help: no evaluation was clearly better than that of the initial model, which is kept as the best.")
	case summary.LastNoBetter:
		lines.Detailf("\nTraining did not help: the last checkpoint is no better than the initial model.")
	case summary.NoneBetter:
		lines.Detailf("\nTraining did not help: no evaluation was better than that of the initial model.")
	}
	return lines
}

// choiceDetails name the delivered checkpoint. They are empty if it is the initial model, or if the evaluations have selected the last.
func (o *runOutcome) choiceDetails() (lines output.Report) {
	best := o.result.Best // the evaluation of the selected checkpoint
	switch o.choice {
	case lastUnselected:
		lines.Detailf("\nThe final model is the last checkpoint; no evaluation has selected it.")
	// In the next two cases, the run's last step has replaced the trained head by a whitening, which was evaluated like any other step.
	case whiteningHelped:
		lines.Detailf("\nThe best model is that of the last step, which replaces the trained head by within-class whitening.")
	case whiteningRejected:
		lines.Detailf("\nThe best model is that of step %d, with a Recall@1 of %.1f. The last step tried within-class whitening, which did not help.", best.Step, 100*best.RecallAt1())
	case earlierSelected: // The evaluations have selected a checkpoint before the last.
		lines.Detailf("\nThe best model is that of step %d, with a Recall@1 of %.1f and a MAP@R of %.1f.", best.Step, 100*best.RecallAt1(), 100*best.Metrics.MAPAtR)
		if o.mixupMayHelp {
			lines.Detailf("Recall@1 fell since then (overfitting). Embedding mixup often prevents that: --set mix.level=embed --set mix.weight=1")
		}
	}
	return lines
}
