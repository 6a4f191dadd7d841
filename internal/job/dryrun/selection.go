package dryrun

import "github.com/metrixml/metrix/recipe"

// Selection says which model a run will deliver.
type Selection struct {
	DeliversLast   bool `json:"delivers_last"`    // No evaluation chooses among its checkpoints.
	SelectedOnTest bool `json:"selected_on_test"` // The test images choose, so their scores are optimistic.
}

func selectionOf(r *recipe.Recipe, data Data) Selection {
	validates := data.validation.Images > 0 || data.splitPlan == nil && r.AsksForValidation()
	return Selection{DeliversLast: !r.Selects(validates), SelectedOnTest: r.SelectsOnTest(validates)}
}

// Delivers names the checkpoint that the run delivers. It does not apply to a head search.
func (s Selection) Delivers() string {
	switch {
	case s.DeliversLast:
		return "the last checkpoint"
	case s.SelectedOnTest:
		return "the checkpoint selected on the test images, so its scores are optimistic"
	}
	return "the checkpoint selected by validation"
}
