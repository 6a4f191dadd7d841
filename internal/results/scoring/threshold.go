package scoring

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/message/storedtext"
)

// A run calibrates a threshold on its validation images, and its test stage measures that threshold (Tested). An Effect is a threshold
// with its error rates, each of which counts some of Of queries. An Amendment lies beside a checkpoint, and has the threshold and the
// prediction rule that the model was given later. This file works out which threshold holds now, and which rates are known for it.

// The possible sources of a threshold for "unknown".
const (
	FromTraining    = "training"    // the run has calibrated it, or the recipe states it
	FromCalibration = "calibration" // metrix eval --calibrate
	FromExport      = "export"      // an exported model carries it
	FromFlag        = "flag"        // --threshold, for one command
)

// CalibrateCommand gives a model another threshold.
const CalibrateCommand = "metrix eval RUN QUERIES --index INDEX --calibrate"

// ThresholdSource says where the threshold of a model is from.
type ThresholdSource struct {
	From string `json:"from"` // FromTraining, or another of the sources above
	// Prediction is the rule whose similarities the threshold is compared with.
	Prediction string `json:"prediction"`
	// Calibration is nil unless From is FromCalibration. It is also nil for the calibrations of earlier releases.
	Calibration *Calibration `json:"calibration,omitempty"`
}

// Calibration records what a threshold was measured on after training, and its error rates there.
type Calibration struct {
	Model   string `json:"model"`      // the hash by which indexes identify the model
	Queries string `json:"queries"`    // the dataset of the queries
	Split   string `json:"split"`      // the split of that dataset
	Index   string `json:"index"`      // the index in which the queries were searched
	Rows    int    `json:"index_rows"` // number of the index's rows that have a label

	Errors Effect `json:"errors"` // the threshold, with its rates on these queries
	// Simulated says that there were no real impostors, since the index has the classes of all queries. The impostors of Errors are
	// then queries whose own class was hidden from them.
	Simulated bool `json:"simulated_impostors,omitempty"`
}

// String completes "the threshold is ...".
func (s *ThresholdSource) String() string {
	switch c := s.Calibration; {
	case c != nil:
		return fmt.Sprintf("calibrated after training on the queries of %s, in the index %s", c.Queries, c.Index)
	case s.From == FromCalibration:
		return "calibrated after training"
	case s.From == FromFlag:
		return "set by --threshold"
	}
	return "from the model's " + s.From
}

// The codes of the warnings about the rates of a threshold.
const (
	ThresholdRejects   = "threshold_rejects"
	ThresholdAccepts   = "threshold_accepts"
	FewImpostorClasses = "few_impostor_classes"
	CalibratedOnTest   = "calibrated_on_test"
)

// CalibratedThreshold returns the threshold that a run has calibrated for its best model, or nil. That is validation's threshold,
// unless the test has refuted it; then it is the one calibrated on the test images, if there is one.
func CalibratedThreshold(r *Result) *float64 {
	// Refuted is set if validation's threshold has failed on the test images. Best is the evaluation of the selected model.
	refuted := r.Tested != nil && r.Tested.Refuted != nil
	switch {
	case refuted && r.Tested.Threshold != nil:
		return &r.Tested.Threshold.Threshold
	case refuted, r.Best == nil, r.Best.Threshold == nil:
		return nil
	}
	return &r.Best.Threshold.Threshold
}

// NeedsAmendment reports whether the checkpoint that a run delivers was written without the threshold that the run has calibrated.
// That is so if the test has refuted validation's threshold. It is also so for a refit with the threshold 0, since a refit takes its
// threshold from eval.threshold, where 0 states none.
func (r *Result) NeedsAmendment() bool {
	if r.Tested != nil && r.Tested.Refuted != nil {
		return true
	}
	threshold := CalibratedThreshold(r)
	return r.Refit != nil && threshold != nil && *threshold == 0
}

// Amended returns a copy of a result with the threshold that its model has now, given the model's amendment, which may be nil.
// Test measurements of another threshold or prediction rule are left out.
func Amended(r *Result, a *Amendment) *Result {
	amended := *r
	// A run without a test gets a stand-in that has only its prediction rule, and from which the threshold is taken in the same way.
	tested := *cmp.Or(r.Tested, &Tested{Prediction: cmp.Or(r.Best, r.Final, new(Evaluation)).Prediction})
	tested.amend(a)
	amended.Threshold = tested.Threshold
	amended.ThresholdSource = tested.source
	if r.Tested != nil {
		amended.Tested = &tested
	}
	return &amended
}

// amend replaces the tested threshold by that of an amendment, the settings that the model was given after its checkpoint. a may
// be nil. The new threshold gets the rates of its calibration, or those that the test has measured for the same value, or none.
// amend also sets t.source, which is nil if there is no threshold.
func (t *Tested) amend(a *Amendment) {
	// Earlier releases recorded no rule, and took the nearest image.
	testedRule := cmp.Or(t.Prediction, "nearest")
	if t.Threshold != nil {
		t.source = &ThresholdSource{From: FromTraining, Prediction: testedRule}
	}
	if a == nil {
		return
	}
	// source says where the amendment's threshold is from, and for which rule. If the amendment only repeats what was tested, the
	// test's measurements stay. IsCalibrated says that the threshold was stored after training.
	source := a.Source(testedRule)
	sameRule := source.Prediction == testedRule
	if sameRule && t.hasThreshold(a.Threshold) && !a.IsCalibrated() {
		return
	}
	t.dropThresholdWarnings()
	// All rates of the test were measured under the old rule, and say nothing about the new one. Rule records the new rule, TradeOff and
	// AtValidation are the test's rates at other thresholds, and NoThreshold says why there is no threshold.
	if !sameRule {
		t.Rule = source.Prediction
		t.TradeOff = nil
		t.AtValidation = nil
		t.NoThreshold = fmt.Sprintf("training has calibrated for eval.prediction %s, and the rule is now %s", testedRule, t.Rule)
	}
	t.Threshold = nil
	t.source = nil
	if a.Threshold == nil {
		return
	}
	t.NoThreshold = ""
	t.source = source
	t.Threshold = t.effectOf(a)
}

// hasThreshold reports whether the tested threshold equals value. A nil value stands for no threshold.
func (t *Tested) hasThreshold(value *float64) bool {
	if value == nil || t.Threshold == nil {
		return value == nil && t.Threshold == nil
	}
	return *value == t.Threshold.Threshold
}

// effectOf returns the threshold of an amendment, which must have one, with the rates that are known for it.
func (t *Tested) effectOf(a *Amendment) *Effect {
	if a.Calibration != nil {
		return &a.Calibration.Errors
	}
	measuredEffects := slices.Concat(t.TradeOff, t.AtValidation)
	i := slices.IndexFunc(measuredEffects, func(e Effect) bool { return e.Threshold == *a.Threshold })
	if i >= 0 && !a.IsCalibrated() {
		return &measuredEffects[i]
	}
	return &Effect{Threshold: *a.Threshold}
}

// dropThresholdWarnings removes the warnings about the rates of the tested threshold. Warnings from releases that stored no
// codes are recognised by their wording. Advice has the warnings with their codes, and Warnings their texts. Both are copied
// first, since the original result shares them.
func (t *Tested) dropThresholdWarnings() {
	t.Advice = slices.DeleteFunc(slices.Clone(t.Advice), func(w Warning) bool {
		return w.Code == ThresholdRejects || w.Code == ThresholdAccepts || w.Code == FewImpostorClasses || w.Code == CalibratedOnTest
	})
	t.Warnings = slices.DeleteFunc(slices.Clone(t.Warnings), storedtext.IsAboutThreshold)
}

// Describe completes "search answers unknown ...", with the rates of the threshold as far as they are known. source may be nil.
func (e *Effect) Describe(source *ThresholdSource) string {
	text := fmt.Sprintf("below a similarity of %.3f", e.Threshold)
	source = cmp.Or(source, new(ThresholdSource))
	if source.From == FromCalibration {
		text += ", which was " + source.String()
	}
	switch c := source.Calibration; {
	// No rates are known for this threshold.
	case e.Rejected.Of == 0:
		return text + ". `metrix eval RUN QUERIES --index INDEX` measures its error rates."
	// Without a calibration, the rates are those of the test images. With one, they are those of its queries.
	case c == nil:
		return text + ". On the test images " + e.String()
	// Lost counts the rejected queries whose predicted class was right, and Accepted the impostors that got a class.
	case c.Simulated:
		return text + fmt.Sprintf(". There it rejects %v correct matches. With their classes hidden, it accepts %v queries as impostors.", e.Lost, e.Accepted)
	}
	return text + ". There " + e.String()
}
