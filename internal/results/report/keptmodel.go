package report

import (
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/results/summary"
)

// keptModel returns the model that the run keeps so far, or nil if it has none.
func (r *StoredRun) keptModel() *history.Kept {
	_, e := summary.Delivered(r.Recipe, r.result, r.Validates)
	if e == nil {
		return nil
	}
	refit := r.result.Refit != nil || r.result.Pending != ""
	if r.Recipe.Searches() {
		refit = r.RefitsHead() && !r.ownSource().KeepsInitial()
	}
	return &history.Kept{Step: int64(e.Step), SelectedOnTest: r.result.SelectedOnTest(r.Recipe), Refit: refit}
}

// Kept names the model that the report's run keeps.
func (d *document) Kept() string { return d.Page.Runs[len(d.Page.Runs)-1].Verdict() }
