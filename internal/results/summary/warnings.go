package summary

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// warnings returns the warnings that follow from a run's recipe and result, which the Source holds.
func (s Source) warnings() []Warning {
	return slices.Concat(s.trainingWarnings(), s.testWarnings())
}

// addNotes adds the warnings and remarks that the command has printed before and during the run. These warnings come before
// those that the summary has already.
func (r *Run) addNotes(notes []event.Event) {
	var warnings []Warning
	calibrated := r.ThresholdSource != nil && r.ThresholdSource.From == scoring.FromCalibration
	for _, e := range notes {
		text := usertext.Sentence(e.Text)
		// These notes of a resumed run are about an earlier threshold. The loss of a calibration is moot once there is a new one.
		outdated := e.Code == event.Calibrated || (e.Code == event.CalibrationLost && calibrated)
		duplicate := slices.ContainsFunc(r.Warnings, func(w Warning) bool { return w.Text == text })
		if outdated || duplicate {
			continue
		}
		if e.Kind == event.Warning {
			warnings = append(warnings, warn(string(e.Code), text, e.Remedy))
		} else {
			r.Remarks = append(r.Remarks, usertext.Sentence(e.Sentence()))
		}
	}
	r.Warnings = append(warnings, r.Warnings...)
}

func warn(code, text, remedy string) Warning { return Warning{Code: code, Text: text, Remedy: remedy} }

// trainingWarnings are the warnings about the course of training. A failed run gets none on its scores, since its error says more.
func (s Source) trainingWarnings() (all []Warning) {
	switch {
	case s.state() == Failed: // None of the following warnings applies.
	case s.state() == Unfinished:
		all = append(all, warn("unfinished", "The run is not finished.", "Repeat its command with --resume."))
	case s.Shortfall() != NoShortfall: // Training has not helped, and the shortfall says why.
		all = append(all, s.Shortfall().warning())
	case s.MixupMayHelp():
		all = append(all, warn("overfitting", fmt.Sprintf("Recall@1 fell after step %d (overfitting).", s.Result.Best.Step),
			"Try embedding mixup: --set mix.level=embed --set mix.weight=1"))
	}
	if n := s.Result.Replaced; n > 0 {
		all = append(all, warn("corrupt_images", fmt.Sprintf("Corrupt images were replaced in the batches, %d in all.", n),
			"List them with `metrix data verify`."))
	}
	return all
}

// MixupMayHelp reports whether a head that was trained without mixup lost a point of Recall@1 after its best step. Mixup helps where
// the recall of a head falls, and costs points where it rises.
func (s Source) MixupMayHelp() bool {
	best, final := s.Result.Best, s.Result.Final
	if best == nil || final == nil {
		return false
	}
	trainsOneHead := s.Recipe.KeepsFeatures() && !s.Recipe.Searches() // The run trains on cached features, and is no head search.
	hasMixup := s.Recipe.Mix.Level != "none"
	if !trainsOneHead || hasMixup {
		return false
	}
	if _, whitensLast := s.Recipe.Whitening(); whitensLast && best.Step >= final.Step-1 { // the last step is the whitening, not training
		return false
	}
	mixed := *s.Recipe
	mixed.Mix.Level = "embed"
	const onePoint = 0.01
	fall := best.Compared().RecallAt1() - final.Compared().RecallAt1()
	return fall >= onePoint && mixed.Validate() == nil // Not every loss allows mixup.
}

// testWarnings are the warnings about the run's scores and its threshold.
func (s Source) testWarnings() []Warning {
	t := s.Result.Tested
	if t == nil { // The run has had no test stage.
		return s.scoreWarnings()
	}
	return slices.Concat(s.scoreWarnings(), s.validationGap(), testStageWarnings(t))
}

// scoreWarnings has at most one warning, which says why the scores are missing or optimistic.
func (s Source) scoreWarnings() (all []Warning) {
	const scoreOthers = "Score other images with `metrix eval RUN IMAGES`."
	images, _, delivered := s.evaluations() // which images were scored, and the delivered model's scores on them
	switch {
	case s.Unscored(): // The run has adapted to a catalogue without test images.
		all = append(all, warn("unscored", "Nothing has validated the guessed labels.",
			"Label some photographs, and score them with `metrix eval RUN PHOTOS --index INDEX`; --calibrate then stores a threshold."))
	case delivered == nil: // There are no scores to warn of.
	case images == scoring.OnTraining:
		all = append(all, warn("training_scores", "These are scores of images that were trained on.", scoreOthers))
	case s.Result.Tested == nil && images == scoring.OnValidation && delivered.Step > 0:
		all = append(all, warn(scoring.SelectedOnScored, "These images also selected the best checkpoint, so the scores are optimistic.", scoreOthers))
	case s.Result.SelectedOnTest(s.Recipe) && !s.Result.WarnsOfSelection(): // The test may have stored this warning itself.
		all = append(all, warn(scoring.SelectedOnScored, usertext.Sentence(scoring.SelectedOnTestClause), scoring.SelectedOnTestRemedy))
	}
	return all
}

// testStageWarnings are the warnings that the test has stored, and those that follow from its description.
func testStageWarnings(t *scoring.Tested) (all []Warning) {
	all = append(all, t.Advice...)
	// Earlier releases stored the test's warnings only as clauses, without codes or remedies.
	if len(t.Advice) == 0 {
		for _, clause := range t.Warnings {
			all = append(all, Warning{Text: usertext.Sentence(clause)})
		}
	}
	// NoThreshold is the reason why no threshold is stored, or empty. Rule is set if the model's prediction rule has changed since the
	// test. TradeOff is the report's table of other thresholds.
	if t.NoThreshold != "" && t.Rule != "" {
		all = append(all, warn("no_threshold", `No threshold is stored for the rule `+t.Rule+`, so search never answers "unknown".`,
			"Calibrate one: `"+scoring.CalibrateCommand+"`"))
	} else if t.NoThreshold != "" && len(t.TradeOff) > 0 {
		all = append(all, warn("no_threshold", `No threshold is stored, so search never answers "unknown".`,
			"Pick one from the report's table, and pass it as --threshold."))
	}
	if t.Drawn {
		all = append(all, warn("drawn_test", "The run drew its own test images, so the scores hold only for images like them.",
			"Score another photo shoot with `metrix eval RUN NEW_IMAGES --index INDEX`."))
	}
	return all
}

// remarks are the sentences about the threshold and the test that need no action.
func (s Source) remarks() (all []string) {
	t := s.Result.Tested
	if e := s.threshold(); e != nil {
		all = append(all, `Search answers "unknown" `+e.Describe(s.Result.ThresholdSource))
	}
	if t == nil {
		return all
	}
	all = append(all, "Tested: "+t.Description+".")
	for _, text := range t.Grouped {
		all = append(all, "Kept together in every split: "+text+".")
	}
	if t.Accuracy.Of > 0 {
		all = append(all, fmt.Sprintf("Without a threshold, search predicts the right class for %v test images (eval.prediction: %s).", t.Accuracy, t.Prediction))
	}
	if t.Threshold == nil && t.NoThreshold != "" {
		all = append(all, `No threshold for "unknown" is stored: `+t.NoThreshold+".")
	}
	if s.Result.Refit != nil || (t.Refitted && !s.KeepsInitial()) {
		all = append(all, "The delivered model was then refitted, with the held-out images. The scores are those before the refit.")
	}
	return all
}
