package summary

import (
	"fmt"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// verdict states the result of a run in words. run must already have its State, ScoresOf and Scores. An example is
//
//	Recall@1 changed by +0.4 points (SE 0.6), which may be chance, on the validation images.
func (s Source) verdict(run *Run) string {
	when := fmt.Sprint("after step ", s.Result.Steps)
	switch {
	case s.Result.Pending != "":
		when = "before the end of its " + s.Result.Pending
	case s.Result.Steps == 0:
		when = "before training began"
	}
	// The first matching case ends the verdict. Unscored is a run on a catalogue without test images.
	switch {
	case run.State == Failed:
		return "The run failed " + when + "."
	case run.State == Unfinished:
		return "The run stopped " + when + "."
	case s.Unscored():
		return `The run has no score and no threshold for "unknown", as it has no labelled test images.`
	case s.Result.IsTestSeen():
		return usertext.Sentence(scoring.TestSeenClause)
	case len(run.Scores) == 0:
		return "The run has no scores."
	case s.KeepsInitial():
		return "Training did not help, so the initial model is kept."
	}
	text := "Recall@1 "
	for i, q := range run.Scores {
		change, mayBeChance := q.change()
		text += change
		place := q.place(run.ScoresOf)
		isLast := i == len(run.Scores)-1
		// The remark on chance is set off by commas, unless it ends the sentence.
		if mayBeChance {
			text += ", which may be chance"
		}
		if mayBeChance && (place != "" || !isLast) {
			text += ","
		}
		text += place
		if !isLast {
			text += " and "
		}
	}
	return text + "." + mixupGains(run.Scores)
}

// place says, with a space before it, which queries the scores are of. images is Run.ScoresOf. It is empty if nothing is known of them.
func (q QueryScores) place(images string) string {
	switch {
	case images != scoring.OnTest:
		return " on the " + images + " images"
	case q.Classes != "":
		return " on " + q.Classes + " classes"
	}
	return ""
}

// mixupGains returns a sentence, with a space before it, for each kind of queries that the run without mixup was scored on.
func mixupGains(all []QueryScores) (text string) {
	for _, q := range all {
		if q.MixupGain == nil {
			continue
		}
		if len(all) > 1 {
			text += " On " + q.Classes + " classes, " + q.MixupGain.Sentence()
		} else {
			text += " " + q.MixupGain.Sentence()
		}
	}
	return text
}

// change says what training did to Recall@1, and whether that change may be chance.
func (q QueryScores) change() (text string, mayBeChance bool) {
	switch gain := q.TrainingGain; {
	case gain == nil: // There is no score from before training to compare with.
		return fmt.Sprintf("is %.1f %%", 100*q.After.RecallAt1), false
	case gain.Verdict == scoring.Better:
		return fmt.Sprintf("rose by %.1f points", gain.Points()), false
	case gain.Verdict == scoring.Worse:
		return fmt.Sprintf("fell by %.1f points", -gain.Points()), false
	case gain.Points() != 0:
		return fmt.Sprintf("changed by %+.1f points (SE %.1f)", gain.Points(), 100*gain.StandardError), true
	}
	return fmt.Sprintf("stayed at %.1f %%", 100*q.After.RecallAt1), false
}
