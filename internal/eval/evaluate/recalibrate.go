package evaluate

import (
	"fmt"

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
	t.Threshold = s.Effect(threshold)
	// Without real impostors, known queries that were searched for without their class stand in for them. s is a copy, so the
	// caller's searches stay as they are.
	s.UseStandIns()
	if !enough || s.Effect(threshold).Accepted.Share() > MostAccepted {
		t.Threshold = nil
		t.NoThreshold = "the test images give no useful one, and that of validation " + fault
		return
	}
	warn(t, caveat{
		code:   scoring.CalibratedOnTest,
		clause: "the threshold was calibrated on the test images, since that of validation " + fault,
		detail: "; check it on new images with: metrix eval RUN QUERIES --index INDEX",
		remedy: "Check it on new images: `metrix eval RUN QUERIES --index INDEX`",
	})
}
