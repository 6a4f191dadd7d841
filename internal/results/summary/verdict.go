package summary

import (
	"fmt"
	"strings"

	"github.com/metrixml/metrix/internal/results/scoring"
)

// verdict states the result of a run in words. run must already have its State, ScoresOf and Scores.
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
	case len(run.Scores) == 0:
		return "The run has no scores."
	case s.KeepsInitial():
		return "Training did not help, so the initial model is kept."
	}
	var clauses []string
	for _, c := range run.Scores {
		clause := c.change()
		if run.ScoresOf != scoring.OnTest {
			clause += " on the " + run.ScoresOf + " images"
		} else if c.Classes != "" {
			clause += " on " + c.Classes + " classes"
		}
		clauses = append(clauses, clause)
	}
	// A clause about chance ends with a comma, which the last clause does not need.
	return "Recall@1 " + strings.TrimSuffix(strings.Join(clauses, " and "), ",") + "." + mixupGains(run.Scores)
}

// mixupGains returns a sentence, with a space before it, for each kind of queries that the run without mixup was scored on.
func mixupGains(all []QueryScores) (text string) {
	for _, q := range all {
		switch {
		case q.MixupGain == nil:
		case len(all) > 1:
			text += " On " + q.Classes + " classes, " + q.MixupGain.Sentence()
		default:
			text += " " + q.MixupGain.Sentence()
		}
	}
	return text
}

// change says what training did to Recall@1.
func (q QueryScores) change() string {
	switch gain := q.TrainingGain; {
	case gain == nil:
		return fmt.Sprintf("is %.1f %%", 100*q.After.RecallAt1)
	case gain.Verdict == scoring.Better:
		return fmt.Sprintf("rose by %.1f points", gain.Points())
	case gain.Verdict == scoring.Worse:
		return fmt.Sprintf("fell by %.1f points", -gain.Points())
	case gain.Points() != 0:
		return fmt.Sprintf("changed by %+.1f points (SE %.1f), which may be chance,", gain.Points(), 100*gain.StandardError)
	}
	return fmt.Sprintf("stayed at %.1f %%", 100*q.After.RecallAt1)
}
