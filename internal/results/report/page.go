package report

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/watch"
)

// This file converts stored runs into a web page (package watch).

// newPage returns a page with the curves and the details of runs.
func newPage(runs []StoredRun) (*watch.Page, error) {
	// Keys is the table of the recipe keys in which the runs differ, and "key" heads its first column.
	p := &watch.Page{Note: "Written " + time.Now().Format("2 January 2006, 15:04") + ".", Keys: Differences("key", runs)}
	for _, r := range runs {
		shown, err := r.forPage()
		if err != nil {
			return nil, err
		}
		p.Runs = append(p.Runs, shown)
	}
	return p, nil
}

// forPage returns the run in the form that a page shows.
func (r *StoredRun) forPage() (*watch.Run, error) {
	curves, err := rundir.ReadHistory(r.out)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // A run can fail before it has a step log, and curves is then empty.
		return nil, err
	}
	curves.Images = r.kind()    // which images the run evaluates while it trains
	curves.Kept = r.keptModel() // the model that the run delivers so far
	shown := &watch.Run{
		Name:     r.Name,
		Finished: r.result.Ended(), // also if a refit is still pending
		History:  *curves,
		Phases:   r.result.PhaseSeconds,
		Recipe:   string(r.Recipe.Canonical()),
	}
	// Sizes has the scores of the embedding at smaller sizes. TradeOff has the error rates at several thresholds.
	shown.SizesCaption, shown.Sizes = SizeTable(r.result, output.GlossaryTerms)
	shown.TradeOffCaption, shown.TradeOff = TradeOff(r.result)
	// The table of thresholds starts expanded if its caption warns that validation and the test disagree.
	shown.TradeOffIsOpen = rateGap(r.result) != ""
	// The neighbours are the nearest images of some queries, which the page shows as examples.
	switch n, err := rundir.ReadNeighbours(r.out); {
	case err == nil:
		shown.Neighbours = []watch.Sample{{Neighbours: n}}
	case !errors.Is(err, fs.ErrNotExist): // runs of earlier versions lack the file
		return nil, err
	}
	shown.Facts = r.facts()
	if r.result.Finished && r.Recipe.Searches() { // A head search has one step, which is no training step.
		shown.Phases = nil
	}
	return shown, nil
}

// facts returns the lines of a page that say where the run began, how far it has come, and which checkpoint it has ended with.
func (r *StoredRun) facts() (facts []string) {
	result := r.result
	// Pretrained names the initial model, and Parent is its hash.
	if m := r.Recipe.Model; m.Parent != "" {
		facts = append(facts, fmt.Sprintf("Began from %s (checkpoint %.12s)", m.Pretrained, m.Parent))
	}
	if result.Pending != "" { // Training has ended, but a later stage, the refit, has not.
		return append(facts, fmt.Sprintf("Not finished: the %s is pending.", result.Pending))
	}
	if refit := result.Refit; refit != nil {
		steps := usertext.Count(int(refit.Steps), "step", "steps")
		facts = append(facts, fmt.Sprintf("Refitted in %s, with the parameter hash %s", steps, refit.ParameterHash))
	}
	if !result.Finished {
		return append(facts, fmt.Sprintf("Not finished: %s done.", usertext.Count(int(result.Steps), "step was", "steps were")))
	}
	steps, epochs := usertext.Count(int(result.Steps), "step", "steps"), usertext.Count(result.Epochs, "epoch", "epochs")
	work := fmt.Sprintf("%s in %s at %.0f images/s", steps, epochs, result.ImagesPerSecond)
	if r.Recipe.Searches() {
		work = "Head search on cached features"
	}
	return append(facts,
		fmt.Sprintf("%s, on %s, with %s at the end", work, result.Engine, usertext.Count(result.World, "worker", "workers")),
		"Last checkpoint "+result.Checkpoint,
		"Parameter hash "+result.ParameterHash+", of the last checkpoint",
	)
}
