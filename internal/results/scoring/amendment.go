package scoring

import (
	"cmp"
	"reflect"
)

// Amendment has the settings that a model was given after its checkpoint was written. It lies beside the manifest, which never changes:
// runs that began from the checkpoint know it by the manifest's hash.
type Amendment struct {
	Format int `json:"format"`
	// Threshold is the similarity below which a search answers "unknown"; nil for none.
	Threshold *float64 `json:"threshold"`
	// OfRun is the threshold that the run has last asked for. Threshold differs from it after a calibration on other queries.
	OfRun *float64 `json:"threshold_of_run"`
	// Recall takes the place of the recipe's eval.recall, unless it is empty.
	Recall []int `json:"recall,omitempty"`
	// Prediction takes the place of the recipe's eval.prediction, unless it is empty. Both thresholds are for that rule.
	Prediction string `json:"prediction,omitempty"`
	// Calibration is what Threshold was calibrated on after training. Earlier releases did not record it.
	Calibration *Calibration `json:"calibration,omitempty"`
}

// IsCalibrated reports whether the threshold was stored after training.
func (a Amendment) IsCalibrated() bool {
	return a.Calibration != nil || !reflect.DeepEqual(a.Threshold, a.OfRun)
}

// Source says where Threshold is from, given the prediction rule of the checkpoint itself.
func (a Amendment) Source(rule string) *ThresholdSource {
	s := &ThresholdSource{From: FromTraining, Prediction: cmp.Or(a.Prediction, rule), Calibration: a.Calibration}
	if a.IsCalibrated() {
		s.From = FromCalibration
	}
	return s
}
