package recipe

// This file says which model a run delivers. If the run has validation images, they select the model. Otherwise the run delivers
// the model after the last step, unless eval.select_on_test lets the test images select.

// DeliversLast reports whether the run delivers the model after the last step, whatever the data. A head search does, since its
// scores are on the test images, which must not select. A run on all images does, since its scores are on images that it was
// trained on.
func (r *Recipe) DeliversLast() bool {
	return r.Searches() || r.Data.Protocol == ProtocolAll || r.Data.Protocol == ProtocolTrain
}

// Selects reports whether the evaluations of a run choose its model. validates says that the evaluations are on validation images.
func (r *Recipe) Selects(validates bool) bool {
	return !r.DeliversLast() && validates || r.SelectsOnTest(validates)
}

// SelectsOnTest reports whether the test images choose the model of a run. validates says that the run has validation images.
func (r *Recipe) SelectsOnTest(validates bool) bool {
	return !r.DeliversLast() && !validates && r.Eval.SelectOnTest == "yes"
}

// AsksForValidation reports whether a new run holds out validation images although its dataset has a test split. Early stopping needs
// them, unless it may look at the test images.
func (r *Recipe) AsksForValidation() bool {
	return r.Data.Validation > 0 || r.Train.Patience > 0 && !r.DeliversLast() && !r.SelectsOnTest(false)
}
