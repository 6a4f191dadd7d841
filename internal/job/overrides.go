package job

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/earlier"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

// Some keys of eval can be changed after training, since they need no new weights: eval.threshold, eval.prediction and eval.recall. To
// amend a run is to change its threshold or its prediction rule, and to deliver the keys is to store them in the run's best model.
//
// The prediction rule says how a search turns an image's neighbours into a class, and the threshold is the similarity below which that
// class is "unknown". A threshold has one of three sources: the recipe states it (eval.threshold, where 0 states none), the run has found
// its own by validation, or the user has calibrated it afterwards with metrix eval --calibrate.

// IsFinished reports whether the job's run had already ended, with the same recipe, before the job started.
func (j *Job) IsFinished() bool {
	if j.Earlier.Result == nil || !j.Earlier.Result.Ended() {
		return false
	}
	storedRecipe, _ := rundir.Begun(j.Out)
	return storedRecipe != nil && len(j.Recipe.Changes(storedRecipe)) == 0
}

// OnlyAmends reports whether all that the job can do is give its finished run a threshold or a prediction rule. Then no worker has to
// start; workers would repeat the test, and with it a head search. It is also true if repeating the test would change the stored scores.
func (j *Job) OnlyAmends(ctx context.Context) bool {
	result := j.Earlier.Result
	storedRecipe, _ := rundir.Begun(j.Out)
	if !j.IsFinished() || result.Best == nil || storedRecipe == nil {
		return false
	}
	now, before := j.Recipe.Eval, storedRecipe.Eval
	statesThreshold := now.Threshold != 0 || before.Threshold != 0
	changesRule := now.Prediction != before.Prediction || now.Prediction != ruleOf(result)
	amends := statesThreshold || changesRule
	// Without an amendment, the workers start if they can repeat the test with the same scores, which a run of an earlier release may
	// prevent.
	if !amends && earlier.CanRepeatTest(storedRecipe) {
		return false
	}
	if j.Recipe.Data.Refit != storedRecipe.Data.Refit {
		return false
	}
	// The workers also start if the best model is damaged or lost, since they may restore it.
	out := j.Stored.Address(j.Out)
	_, modelErr := trained.Open(ctx, out, nil)
	return modelErr == nil && rundir.CheckDelivery(ctx, out, result) == nil
}

// ruleOf is the prediction rule (eval.prediction) for which a run has found its own threshold.
func ruleOf(result *scoring.Result) string { return cmp.Or(result.Best.Prediction, evaluate.Nearest) }

// DeliverOverrides stores the request's eval.threshold and eval.recall in the model of the finished run at the address out.
// A resumed run does not rewrite its best checkpoint, which may therefore have older values. The model keeps its prediction rule,
// since a standalone worker may have another default for it.
func (q Request) DeliverOverrides(ctx context.Context, out string, result *scoring.Result) error {
	_, err := q.deliver(ctx, out, result, "")
	return err
}

// deliver is DeliverOverrides that also sets the prediction rule, unless rule is empty. It returns the model, or nil if the run has none.
func (q Request) deliver(ctx context.Context, out string, result *scoring.Result, rule string) (*trained.Network, error) {
	if result == nil || result.Best == nil || !result.Finished {
		return nil, nil
	}
	if q.Recipe != nil && q.Recipe.Eval.Geometry == "yes" && result.Final != nil && result.Final.Geometry == nil {
		q.Events.Noticef("eval.geometry has no effect, since the run had no evaluation left; `metrix eval --geometry` measures a finished model.")
	}
	const failed = "the run is finished, but the keys of eval cannot be stored in its model: %w"
	model, err := trained.Open(ctx, out, nil)
	if err != nil {
		return nil, fmt.Errorf(failed, err)
	}
	oldRule := model.Recipe.Eval.Prediction
	rule = cmp.Or(rule, oldRule)
	wanted := recipe.Eval{Recall: model.Recipe.Eval.Recall} // a worker that has only joined has no Recipe
	if q.Recipe != nil {
		wanted = q.Recipe.Eval
	}
	// A stated threshold comes first. The run's own threshold holds only for the rule for which it was found.
	var threshold *float64 // nil for none
	if stated := wanted.Threshold; stated != 0 {
		threshold = &stated
	} else if rule == ruleOf(result) {
		threshold = scoring.CalibratedThreshold(result)
	}
	// Follow stores the three values in the checkpoint. A threshold of metrix eval --calibrate stays, unless the run's rule or threshold
	// has changed since.
	if err := model.Follow(ctx, rule, threshold, wanted.Recall); err != nil {
		return nil, fmt.Errorf(failed, err)
	}
	note := event.Event{Topic: "threshold", Prefix: "Note: "}
	if rule != oldRule {
		q.send(note, fmt.Sprintf("the model now predicts classes by the rule %s, instead of %s, and %s", rule, oldRule, describeThreshold(model)))
	}
	if isCalibrated(model.ThresholdSource()) {
		q.send(note, fmt.Sprintf("search and serve use %.4f, which metrix eval --calibrate has stored, instead of the run's own threshold", *model.Threshold()))
	}
	return model, nil
}

// isCalibrated reports whether a threshold is from metrix eval --calibrate.
func isCalibrated(s *scoring.ThresholdSource) bool {
	return s != nil && s.From == scoring.FromCalibration
}

// describeThreshold completes a sentence that begins with "the model".
func describeThreshold(n *trained.Network) string {
	if n.Threshold() == nil {
		return `has no threshold for "unknown"`
	}
	return fmt.Sprintf("has the threshold %.4f", *n.Threshold())
}

// noteCalibration notes the threshold that was calibrated for the model of a resumed run, and reports whether there is one. Training may
// replace that model, and the note outlasts a kill.
func (j *Job) noteCalibration(ctx context.Context) bool {
	if !j.Resume {
		return false
	}
	a := rundir.DeliveredAmendment(ctx, j.Stored.Address(j.Out))
	if a == nil || a.Threshold == nil || !a.IsCalibrated() {
		return false
	}
	e := event.Note("")
	e.Code = event.Calibrated
	e.Lasting = true // The note still holds after a resume, when deliverEval looks for it.
	j.send(e, fmt.Sprintf("the threshold %.4f was %v", *a.Threshold, a.Source("")))
	return true
}

// deliverEval is DeliverOverrides with the recipe's prediction rule. It warns if the model has lost a calibrated threshold that it had
// when the job started (wasCalibrated). It also warns of a loss in an earlier job, unless the recipe states a threshold instead.
func (j *Job) deliverEval(ctx context.Context, own Run, wasCalibrated bool) error {
	out := j.Stored.Address(own.Out)
	model, err := j.deliver(ctx, out, own.Result, j.Recipe.Eval.Prediction)
	if model == nil || isCalibrated(model.ThresholdSource()) { // model is also nil after an error
		return err
	}
	// noteCalibration has left these notes in the output folder, in this job or in earlier ones.
	notes := slices.DeleteFunc(rundir.ReadNotes(own.Out), func(e event.Event) bool { return e.Code != event.Calibrated })
	lostEarlier := len(notes) > 0 && j.Recipe.Eval.Threshold == 0
	if warns := wasCalibrated || lostEarlier; !warns {
		return nil
	}
	lost := "a threshold was calibrated after training"
	if len(notes) > 0 {
		lost = notes[len(notes)-1].Text
	}
	e := event.Warn("")
	e.Code = event.CalibrationLost
	j.send(e, fmt.Sprintf("%s, but no longer applies, since the model, eval.prediction or eval.threshold has changed. The model now %s. "+
		"To calibrate it again, rebuild the index of a new model, and run `metrix eval %s QUERIES --index INDEX --calibrate`.", lost, describeThreshold(model), usertext.Quote(out)))
	return nil
}
