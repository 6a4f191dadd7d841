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
//
// j.Earlier.Result is the result that the output folder had when the job started, and its Best is the evaluation of the selected model.
// j.Stored.Address turns a run's local folder into its address, which is a URL if the output is in an object store.

// IsFinished reports whether the job's run had already ended, with the same recipe, before the job started.
func (j *Job) IsFinished() bool {
	if j.Earlier.Result == nil || !j.Earlier.Result.Ended() { // Ended also holds if only a later stage is pending.
		return false
	}
	storedRecipe, _ := rundir.Begun(j.Out) // The recipe is nil if it is missing or unreadable.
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
	requestedEval, storedEval := j.Recipe.Eval, storedRecipe.Eval
	statesThreshold := requestedEval.Threshold != 0 || storedEval.Threshold != 0
	changesRule := requestedEval.Prediction != storedEval.Prediction || requestedEval.Prediction != thresholdRuleOf(result)
	amends := statesThreshold || changesRule
	// With nothing to amend, the workers start and repeat the test. The exception is a run of an earlier release whose test
	// would now give other scores.
	if !amends && earlier.CanRepeatTest(storedRecipe) {
		return false
	}
	if j.Recipe.Data.Refit != storedRecipe.Data.Refit { // A refit trains the model again, which needs workers.
		return false
	}
	// The workers also start if the best model is damaged or lost, since they may restore it. CheckDelivery fails unless other
	// commands would take the model that the result reports. The nil asks Open for no progress reports.
	out := j.Stored.Address(j.Out)
	_, modelErr := trained.Open(ctx, out, nil)
	return modelErr == nil && rundir.CheckDelivery(ctx, out, result) == nil
}

// thresholdRuleOf returns the prediction rule (eval.prediction) for which a run has found its own threshold. The results of earlier
// releases name none, and took the nearest image. result.Best must not be nil.
func thresholdRuleOf(result *scoring.Result) string {
	return cmp.Or(result.Best.Prediction, evaluate.Nearest)
}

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
	// eval.geometry adds measurements to an evaluation, so it cannot be delivered afterwards. Final is the run's last evaluation.
	if q.Recipe != nil && q.Recipe.Eval.Geometry == "yes" && result.Final != nil && result.Final.Geometry == nil {
		q.Events.Noticef("eval.geometry has no effect, since the run had no evaluation left; `metrix eval --geometry` measures a finished model.")
	}
	const failureFormat = "the run is finished, but the keys of eval cannot be stored in its model: %w"
	model, err := trained.Open(ctx, out, nil)
	if err != nil {
		return nil, fmt.Errorf(failureFormat, err)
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
	} else if rule == thresholdRuleOf(result) {
		threshold = scoring.CalibratedThreshold(result) // This is the run's own threshold, not that of --calibrate.
	}
	// Follow stores the three values in the checkpoint. A threshold of metrix eval --calibrate stays, unless the run's rule or threshold
	// has changed since.
	if err := model.Follow(ctx, rule, threshold, wanted.Recall); err != nil {
		return nil, fmt.Errorf(failureFormat, err)
	}
	// The user is told if the rule has changed, or if a calibrated threshold overrides the run's own. note is the template of these events.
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

// noteCalibration reports whether the model of a resumed run has a threshold of metrix eval --calibrate, and if so records it in a
// note. Further training may replace that model, and so lose the threshold. The note is stored in the output folder, so that
// deliverEval can warn of the loss even if this job is killed first.
func (j *Job) noteCalibration(ctx context.Context) bool {
	if !j.Resume {
		return false
	}
	// An amendment has the settings that were stored beside the model after training.
	amendment := rundir.DeliveredAmendment(ctx, j.Stored.Address(j.Out))
	if amendment == nil || amendment.Threshold == nil || !amendment.IsCalibrated() {
		return false
	}
	note := event.Note("")
	note.Code = event.Calibrated
	note.Lasting = true // The note still holds after a resume, when deliverEval looks for it.
	// Source says how the threshold was calibrated. Its argument is the checkpoint's own prediction rule, which is left empty here.
	j.send(note, fmt.Sprintf("the threshold %.4f was %v", *amendment.Threshold, amendment.Source("")))
	return true
}

// deliverEval is DeliverOverrides with the recipe's prediction rule. It warns if the model has lost a calibrated threshold that it had
// when the job started (wasCalibrated). It also warns of a loss in an earlier job, unless the recipe states a threshold instead.
// own is the recipe's own run, as opposed to its twin without mixup and its refit.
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
	lostThresholdText := "a threshold was calibrated after training"
	if len(notes) > 0 {
		lostThresholdText = notes[len(notes)-1].Text
	}
	warning := event.Warn("") // send fills in the text.
	warning.Code = event.CalibrationLost
	j.send(warning, fmt.Sprintf("%s, but no longer applies, since the model, eval.prediction or eval.threshold has changed. The model now %s. "+
		"To calibrate it again, rebuild the index of a new model, and run `metrix eval %s QUERIES --index INDEX --calibrate`.", lostThresholdText, describeThreshold(model), usertext.Quote(out)))
	return nil
}
