package app

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/training/protocol"
	"github.com/metrixml/metrix/internal/training/workflow"
	"github.com/metrixml/metrix/recipe"
)

// trainReport is the object that train --json prints.
type trainReport struct {
	*rundir.Result
	Recipe string `json:"recipe_hash"`
	// WithoutMixing is the result of the twin run that a recipe with compare asks for.
	WithoutMixing *rundir.Result `json:"without_mixing,omitempty"`
	Report        string         `json:"report"`
}

// conclude prints the tables of a run and writes its report.
func (o *runner) conclude(cmd *cobra.Command, trials []trial, j prepared, say *printer) error {
	runs, err := report.ReadOwn(cmd.Context(), folders(trials))
	if err != nil {
		return fmt.Errorf("the run is finished, but its results cannot be read: %w", err)
	}
	page, _, err := report.WriteOwn(cmd.Context(), o.out, folders(trials))
	if page = o.stored.Address(page); err != nil {
		page = ""
		say.line("Note: the report could not be written: %v", err)
	}
	own := trials[len(trials)-1]
	if o.json {
		out := trainReport{Result: own.result, Recipe: own.Recipe.Hash(), Report: page}
		if len(trials) > 1 {
			out.WithoutMixing = trials[0].result
		}
		say.tested(own.result.Tested)
		return printJSON(cmd.OutOrStdout(), out)
	}
	if own.Recipe.Searches() {
		err = say.searched(own, j.plan, report.ResultTable(runs))
	} else {
		err = say.trained(own, report.ResultTable(runs), report.TestTable(runs))
	}
	if err != nil {
		return err
	}
	say.line("checkpoint  %s", own.result.Checkpoint)
	if own.result.BestCheckpoint != "" {
		say.line("best        %s", own.result.BestCheckpoint)
	}
	if refit := own.result.Refit; refit != nil {
		say.line("refit       %s: retrained on all %d images, parameters %.16s; other commands use this model", refit.BestCheckpoint, len(j.plan.Final), refit.ParameterHash)
	}
	if page != "" {
		say.line("report      %s", page)
	}
	o.advise(own, j.data, say)
	return nil
}

// tested prints what the test scores are of, and what limits them.
func (p *printer) tested(t *rundir.Tested) {
	if t == nil {
		return
	}
	p.line("\nTested: %s.", t.Description)
	for _, text := range t.Sentences() {
		p.line("%s", text)
	}
}

// searched prints what model.search has validated and tested.
func (p *printer) searched(own trial, plan *protocol.Plan, table [][]string) error {
	final := own.result.Final
	if final == nil || final.Chosen() == nil {
		return fmt.Errorf("the step log in %s does not say which head was chosen", own.Out)
	}
	chosen := final.Chosen()
	if queries := chosen.Known.Queries + chosen.New.Queries; queries == 0 {
		p.line("\nThere are too few images to validate a head, so the pretrained model is kept.")
	} else {
		p.line("\nValidation, which selects the head (%d queries):\n", queries)
		if err := report.Print(p.out, report.CandidateTable(final.Candidates)); err != nil {
			return err
		}
	}
	p.line("\nTest, on held-out images:\n")
	if err := report.Print(p.out, report.Telling(table)); err != nil {
		return err
	}
	p.tested(own.result.Tested)
	switch {
	case chosen.Shrinkage == 0 && chosen.Steps == 0:
		p.line("\nTraining did not help: no head was better in validation than the pretrained model, which is kept.")
	case plan.Given:
		p.line("\nThis is the final model, fitted on all %d training images.", len(plan.Final))
	case !workflow.Has(workflow.Refitting, own.Recipe, plan):
		p.line("\nThis is the final model, fitted without the test images (data.refit).")
	default:
		p.line("\nThe final model is this head, refitted on all %d images.", len(plan.Final))
	}
	p.line("parameters  %.16s", own.result.ParameterHash)
	return nil
}

// trained prints the scores of the evaluations of a run and, if those were for validation, of the test.
func (p *printer) trained(own trial, table, test [][]string) error {
	p.line("")
	if err := report.Print(p.out, report.Telling(table)); err != nil {
		return err
	}
	first, best, final := own.result.Untrained, own.result.Best, own.result.Final
	switch {
	case own.Recipe.Data.Protocol == recipe.ProtocolAll:
		p.line("\nThese scores are on training images.")
	case best != nil && best.Step == 0 && best.Margin > 0:
		p.line("\nTraining did not help: no evaluation led the initial model by a standard error (%.1f), so the model of the earlier run is kept as it was delivered.", 100*best.Margin)
	case first != nil && best != nil && best.Compared().RecallAt1() <= first.RecallAt1():
		kept := ""
		if own.Recipe.Model.Pretrained != "" {
			kept = ", which is kept as the best"
		}
		p.line("\nTraining did not help: no evaluation was better than that of the initial model%s.", kept)
	}
	if best != nil && final != nil && best.Step > 0 && best.Compared().RecallAt1() > final.Compared().RecallAt1() {
		p.line("\nThe best model is that of step %d, with a Recall@1 of %.1f.", best.Step, 100*best.RecallAt1())
		if mixingMayHelp(own.Recipe, best.RecallAt1()-final.Compared().RecallAt1()) {
			p.line("Recall@1 fell since then (overfitting). Embedding mixup often prevents that: --set mix.level=embed --set mix.weight=1")
		}
	}
	if int64(own.result.Steps) < own.Steps {
		p.line("\nEarly stopping after %d of %d steps: Recall@1 did not improve in %d evaluations.", own.result.Steps, own.Steps, own.Recipe.Train.Patience)
	}
	if test != nil {
		p.line("\nThese are validation scores. Test scores of the best models:\n")
		if err := report.Print(p.out, report.Telling(test)); err != nil {
			return err
		}
	}
	p.tested(own.result.Tested)
	p.line("\n%d steps, %.0f images/s, parameters %s", own.result.Steps, own.result.ImagesPerSecond, own.result.ParameterHash[:16])
	if n := own.result.Replaced; n > 0 {
		p.line("%d images in the batches replaced corrupt ones; the logs name the files", n)
	}
	return nil
}

// mixingMayHelp says whether a head that was trained without mixing lost so much Recall@1 while training went on that it should:
// where the recall of heads falls mixing helps, and where it rises it costs points (docs/results.md).
func mixingMayHelp(r *recipe.Recipe, fell float64) bool {
	mixed := *r
	mixed.Mix.Level = "embed"
	return fell >= 0.01 && r.KeepsFeatures() && r.Mix.Level == "none" && mixed.Validate() == nil
}

// advise names what one would do with the network now.
func (o *runner) advise(own trial, data string, say *printer) {
	out, images := o.stored.Address(own.Out), relative(data)
	say.line("")
	say.next("embed", out, images, "--out", runName(images)+".npy")
	if own.Recipe.KeepsFeatures() && !bucket.Is(data) {
		say.line("or train all layers, in minutes: metrix train %s --from %s", quote(images), quote(out))
	}
}

// relative is the path of a folder as a user would write it here.
func relative(path string) string {
	here, err := os.Getwd()
	if err != nil || bucket.Is(path) {
		return path
	}
	if short, err := filepath.Rel(here, path); err == nil && filepath.IsLocal(short) {
		return short
	}
	return path
}
