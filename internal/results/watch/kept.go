package watch

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/results/history"
)

// A Run is what a page shows of one run. Its History.Scores has the evaluations in order, and History.Kept, which may be nil, names the
// model that the run has selected. Step 0 is the initial model.

// keptScore returns the evaluation of the model that the run keeps. It is nil if that is unknown.
func (r *Run) keptScore() *history.Score {
	kept := r.History.Kept
	if kept == nil {
		return nil
	}
	at := slices.IndexFunc(r.History.Scores, func(s history.Score) bool { return s.Step == kept.Step })
	if at < 0 {
		return nil
	}
	return &r.History.Scores[at]
}

// Verdict names the model that the run keeps, on every page. It is empty until a trained model has been evaluated.
func (r *Run) Verdict() string {
	kept, evaluations, score := r.History.Kept, r.History.Scores, r.keptScore()
	if kept == nil {
		return ""
	}
	if onlyInitialModel := kept.Step == 0 && len(evaluations) < 2; onlyInitialModel {
		return ""
	}
	text := "So far, the run keeps "
	if r.Finished {
		text = "The run keeps "
	}
	switch {
	case score != nil && score.Head != "": // The run is a head search, whose evaluations are of candidate heads.
		text += "the candidate “" + score.Head + "”"
	case kept.Step == 0:
		text += "the initial model"
	default:
		text += fmt.Sprint("the model of step ", kept.Step)
	}
	if score != nil {
		text += fmt.Sprintf(", with a Recall@1 of %.1f %% on the %s images", 100*score.RecallAt1, r.Images())
	}
	sentences := []string{text + "."}
	if score != nil && evaluations[0].Step == 0 && evaluations[0].RecallAt1 > score.RecallAt1 {
		sentences = append(sentences, fmt.Sprintf("That is below the %.1f %% before training.", 100*evaluations[0].RecallAt1))
	}
	if kept.SelectedOnTest {
		sentences = append(sentences, "The test images selected it, so its score is optimistic.")
	}
	if kept.Refit {
		sentences = append(sentences, "It is delivered after a refit with the held-out images.")
	}
	return strings.Join(sentences, " ")
}

// headline returns the Recall@1 that stands for the run: the score of the model that the run keeps. A coordinator that has started
// after the run ended knows only the last evaluation, and shows that. The figure is empty if there is neither.
func (r *Run) headline() Figure {
	if score := r.keptScore(); score != nil {
		images := r.Images() + " images"
		if r.History.Kept.SelectedOnTest {
			images = "selected on the test images"
		}
		return Figure{fmt.Sprintf("Recall@1 of the kept model (%s)", images), fmt.Sprintf("%.1f %%", 100*score.RecallAt1)}
	}
	if r.Status != nil && r.Status.Last != nil && r.Status.Last.Step > 0 {
		return Figure{"Recall@1 of the last evaluation", fmt.Sprintf("%.1f %%", 100*r.Status.Last.RecallAt1)}
	}
	return Figure{}
}
