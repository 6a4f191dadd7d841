package evaluate

import (
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/results/scoring"
)

// rejectsTooMany reports whether a threshold loses more correct matches than it was calibrated for, beyond chance.
func rejectsTooMany(e *scoring.Effect) bool { return e.Lost.Share()-2*e.Lost.StandardError > MostLost }

// recalibrate replaces the threshold from validation if the searches of the test refute it. The new threshold is calibrated on these
// searches. If it is useless too, the run has no threshold.
func (s Searches) recalibrate(t *scoring.Tested) {
	old := t.Threshold
	var fault string
	switch {
	case old == nil:
		return
	case rejectsTooMany(old):
		fault = fmt.Sprintf("rejects %.0f %% of their correct matches", 100*old.Lost.Share())
	case old.Accepted.Share() > MostAccepted:
		fault = fmt.Sprintf("accepts %.0f %% of their impostors", 100*old.Accepted.Share())
	default:
		return
	}
	t.Refuted = old
	threshold, enough := s.Threshold()
	t.Threshold = s.crossValidated(threshold)
	// Without real impostors, known queries that were searched for without their class stand in for them. s is a copy, so the
	// caller's searches stay as they are.
	s.UseStandIns()
	if !enough || s.Effect(threshold).Accepted.Share() > MostAccepted {
		t.Threshold = nil
		t.NoThreshold = "the test images give no useful one, and that of validation " + fault
		return
	}
	clause := "the threshold was calibrated on the test images, since that of validation " + fault
	if t.Threshold.Rejected.Of > 0 {
		clause += "; the new one's rates are cross-validated"
	}
	warn(t, caveat{
		code:   scoring.CalibratedOnTest,
		clause: clause,
		detail: "; check it on new images with: metrix eval RUN QUERIES --index INDEX",
		remedy: "Check it on new images: `metrix eval RUN QUERIES --index INDEX`",
	})
}

// calibrationFolds is the number of folds into which crossValidated divides the classes.
const calibrationFolds = 10

// crossValidated estimates the effect of a threshold that was calibrated on these very searches. Each search is judged by a threshold
// that was calibrated without its class. The effect has no rates if the correct searches are too few for that.
func (s Searches) crossValidated(threshold float64) *scoring.Effect {
	foldOf := func(k search) int { return int(k.Class) % calibrationFolds }
	var thresholds [calibrationFolds]float64
	for fold := range thresholds {
		others := Searches{known: slices.DeleteFunc(slices.Clone(s.known), func(k search) bool { return foldOf(k) == fold })}
		var enough bool
		if thresholds[fold], enough = others.Threshold(); !enough {
			return &scoring.Effect{Threshold: threshold}
		}
	}
	// Each similarity becomes its margin over the threshold of its fold, so that 0 is the threshold of all.
	margins := func(searches []search) []search {
		searches = slices.Clone(searches)
		for i, k := range searches {
			searches[i].similarity -= float32(thresholds[foldOf(k)])
		}
		return searches
	}
	e := (&Searches{known: margins(s.known), impostors: margins(s.impostors)}).Effect(0)
	e.Threshold = threshold
	return e
}
