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

// runOutcome is the report of a run that has ended, as data. newRunOutcome makes all its decisions. The method digest lays it out for
// a terminal, and details for a pipe; neither looks at the recipe.
type runOutcome struct {
	*summary.Run // has the scores of the delivered model, the warnings and the verdict
	result       *scoring.Result

	evaluations report.ScoreTable // the scores of the evaluations during training
	test        report.ScoreTable // the test scores; it has no rows unless the evaluations were for validation

	choice    modelChoice
	shortfall summary.Shortfall // how training has failed to improve on the initial model, if it has
	finalFit  finalFit          // applies only to a head search
	allImages string            // the word "all", with the number of the final model's images if that is known

	isUnscored   bool // The run has no labelled test images.
	scoresTrain  bool // The scored images were trained on.
	mixupMayHelp bool // Recall@1 has fallen since the best step, which mixup might prevent.

	stoppedEarly bool
	plannedSteps int64
	patience     int // the number of evaluations without improvement that stop a run early
}

// modelChoice says how a run has arrived at the model that it delivers.
type modelChoice int

// The choices of a head search must stay last, since isOfHeadSearch relies on the order.
const (
	// These are the choices of a run that trains step by step.
	noTrainedModel    modelChoice = iota // The run delivers its initial model, or has evaluated no other.
	lastUnselected                       // The evaluations select nothing, so the last checkpoint is delivered.
	lastSelected                         // The evaluations have selected the last checkpoint.
	earlierSelected                      // They have selected an earlier checkpoint.
	whiteningHelped                      // They have selected the last step, which replaces the head by within-class whitening.
	whiteningRejected                    // They have selected the step before that whitening.

	// These are the choices of a head search. A catalogue is a dataset with about one labelled image of each class, and unlabelled
	// images whose labels the search guesses.
	headValidated      // Validation has chosen among all kinds of heads.
	guessesValidated   // The run on a catalogue has validated only heads that are fitted with guessed labels.
	guessesUnvalidated // The head is fitted with guessed labels, and there are no queries to validate it.
	headUnvalidated    // There are no queries to validate a head, so the pretrained model is kept.
)

func (c modelChoice) isOfHeadSearch() bool { return c >= headValidated }

// finalFit says which images the delivered head of a head search was fitted on.
type finalFit int

const (
	onGivenTrainingSplit finalFit = iota // The dataset has a test split of its own, which is never fitted on.
	withoutTestImages                    // The run has drawn test images, and data.refit keeps them out.
	onAllImages
)

// newRunOutcome builds the report of the run own. runs has the stored results for the tables: first the twin's, if there is a twin, and
// then own's. s is their summary.
func newRunOutcome(own job.Run, plan job.Outline, runs []report.StoredRun, s *summary.Run) (*runOutcome, error) {
	source := summary.Source{Recipe: own.Recipe, Result: own.Result}
	o := &runOutcome{
		Run: s, result: own.Result,
		evaluations: report.ResultTable(runs, output.ScriptTerms), test: report.TestTable(runs, output.ScriptTerms),
		shortfall: source.Shortfall(), finalFit: finalFitOf(plan), allImages: plan.All,
		isUnscored: source.Unscored(), scoresTrain: own.Recipe.Data.Protocol == recipe.ProtocolAll, mixupMayHelp: source.MixupMayHelp(),
		stoppedEarly: int64(own.Result.Steps) < own.Steps, plannedSteps: own.Steps, patience: own.Recipe.Train.Patience,
	}
	if isHeadSearch := own.Recipe.Searches(); !isHeadSearch {
		o.choice = checkpointChoice(own.Recipe, own.Result, o.stoppedEarly)
		return o, nil
	}
	final := own.Result.Final
	if final == nil || final.Chosen() == nil {
		return nil, fmt.Errorf("the step log in %s does not say which head was chosen", own.Out)
	}
	o.choice = headChoice(final)
	return o, nil
}

// checkpointChoice says how a run that trains step by step has chosen its checkpoint. The first case that applies decides.
func checkpointChoice(r *recipe.Recipe, result *scoring.Result, stoppedEarly bool) modelChoice {
	// whitensLast says that the run's last planned step does not train, but tries within-class whitening in place of the trained head.
	_, whitensLast := r.Whitening()
	best, final := result.Best, result.Final // the selected evaluation and the last one
	switch {
	case best == nil || final == nil || best.Step == 0:
		return noTrainedModel
	case !result.Selects(r):
		return lastUnselected
	case whitensLast && best.Step == result.Steps:
		return whiteningHelped
	case whitensLast && best.Step == result.Steps-1 && !stoppedEarly:
		return whiteningRejected
	case best.Step != final.Step:
		return earlierSelected
	}
	return lastSelected
}

// headChoice says how a head search has chosen its head. final is its last evaluation.
func headChoice(final *scoring.Evaluation) modelChoice {
	head := final.Chosen() // Its Queries counts the queries that have validated it, and Guessed the guessed labels.
	switch {
	case head.Queries() == 0 && head.Guessed > 0:
		return guessesUnvalidated
	case head.Queries() == 0:
		return headUnvalidated
	// The first candidate is the pretrained model. Only in the search for a catalogue does the second have guessed labels.
	case len(final.Candidates) > 1 && final.Candidates[1].Guessed > 0:
		return guessesValidated
	}
	return headValidated
}

// finalFitOf says on which images a head search with this plan fits its delivered head.
func finalFitOf(plan job.Outline) finalFit {
	switch {
	case plan.Given: // The dataset gives the test split.
		return onGivenTrainingSplit
	case !plan.Refits:
		return withoutTestImages
	}
	return onAllImages
}
