package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/internal/training/protocol"
	"github.com/metrixml/metrix/internal/training/trainset"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

// trainReport is the object that train --json prints.
type trainReport struct {
	*rundir.Result
	Recipe string `json:"recipe_hash"`
	// WithoutMixing is the result of the twin run that a recipe with compare asks for.
	WithoutMixing *rundir.Result `json:"without_mixing,omitempty"`
	Report        string         `json:"report"`
	// Test are the scores of the best model on the test split, if validation has chosen it; Known and New are those apart, if it has both.
	Test  *retrieval.Metrics `json:"test,omitempty"`
	Known *retrieval.Metrics `json:"test_known_classes,omitempty"`
	New   *retrieval.Metrics `json:"test_new_classes,omitempty"`
	// Refit is the result of the run on all images, whose model other commands take.
	Refit *rundir.Result `json:"refit,omitempty"`
}

// conclude prints the tables of a run and writes its report.
func (o *runner) conclude(ctx context.Context, cmd *cobra.Command, trials []trial, refit *trial, j job, say *printer) error {
	page, table, err := report.WriteOwn(cmd.Context(), o.out, folders(trials))
	if err != nil {
		return fmt.Errorf("the run is finished, but its report could not be written: %w", err)
	}
	page = o.stored.Address(page)
	var test [][]string
	if j.heldOut {
		if test, err = testTable(ctx, trials, j.data); errors.Is(err, context.Canceled) {
			say.line("Stopped before the test. To continue, %s.", say.again)
			return cli.ErrInterrupted
		} else if err != nil {
			return fmt.Errorf("the run is finished, but its best model could not be tested: %w", err)
		}
	}
	own := trials[len(trials)-1]
	if o.json {
		out := trainReport{Result: own.result, Recipe: own.Recipe.Hash(), Report: page}
		if own.test != nil {
			out.Test, out.Known, out.New = &own.test.Metrics, own.test.Known, own.test.New
		}
		if refit != nil {
			out.Refit = refit.result
		}
		if len(trials) > 1 {
			out.WithoutMixing = trials[0].result
		}
		return printJSON(cmd.OutOrStdout(), out)
	}
	if own.Recipe.Searches() {
		err = say.searched(own, j.plan, table)
	} else {
		err = say.trained(own, table, test)
	}
	if err != nil {
		return err
	}
	if best := own.result.Best; best != nil && best.Threshold != nil && own.Recipe.Eval.Threshold == 0 {
		say.line("threshold   %.3f, below which search and serve answer \"unknown\"; in validation it had %s", best.Threshold.Threshold, rates(*best.Threshold))
	}
	say.line("checkpoint  %s", own.result.Checkpoint)
	if own.result.BestCheckpoint != "" {
		say.line("best        %s", own.result.BestCheckpoint)
	}
	if refit != nil {
		say.line("refit       %s: retrained on all %d images, parameters %.16s; other commands use this model", refit.result.BestCheckpoint, len(j.plan.Final), refit.result.ParameterHash)
	}
	say.line("report      %s", page)
	o.advise(own, j.data, say)
	return nil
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
	switch {
	case chosen.Shrinkage == 0 && chosen.Steps == 0:
		p.line("\nTraining did not help: no head was better in validation than the pretrained model, which is kept.")
	case plan.Given:
		p.line("\nThis is the final model, fitted on all %d training images.", len(plan.Final))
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
	case first != nil && best != nil && best.Compared().RecallAt1() <= first.RecallAt1():
		kept := ""
		if own.Recipe.Model.Pretrained != "" {
			kept = ", which is kept as the best"
		}
		p.line("\nTraining did not help: no evaluation was better than that of the initial model%s.", kept)
	}
	if best != nil && final != nil && best.Step > 0 && best.Compared().RecallAt1() > final.Compared().RecallAt1() {
		p.line("\nThe best model is that of step %d, with a Recall@1 of %.1f.", best.Step, 100*best.RecallAt1())
		if test == nil {
			p.line("It was selected on the test split, so its scores are optimistic; --set data.validation=0.1 selects on a validation set.")
		}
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

// testTable scores the best model of each run on the test split, which had no part in choosing it.
func testTable(ctx context.Context, trials []trial, data string) (rows [][]string, err error) {
	r := trials[0].Recipe
	set, plan, err := trainset.OpenPlan(data, r)
	if err != nil {
		return nil, err
	}
	defer set.Close()
	eng, err := engines.Open(r, "", engines.RankDevice, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	split := plan.Split(plan.Test)
	opt := retrieval.Options{Threads: runtime.GOMAXPROCS(0), MAP: split.HasCameras()}
	for i := range trials {
		t := &trials[i]
		n, err := openNetwork(ctx, cmp.Or(t.result.BestCheckpoint, t.result.Checkpoint))
		if err != nil {
			return nil, err
		}
		embeddings, err := n.EmbedSplit(ctx, eng, split, opt.Threads)
		if err != nil {
			return nil, err
		}
		queries, gallery := evaluate.Queries(split, embeddings)
		results, err := retrieval.Evaluate(ctx, queries, gallery, 0, queries.Len(), opt)
		if err != nil {
			return nil, err
		}
		if t.test = rundir.NewEvaluation(0, results, plan.Test.Known, r.Eval.Recall); rows == nil {
			rows = append(rows, report.Header(t.test.Metrics))
		}
		rows = append(rows, report.Rows(t.title, t.test)...)
	}
	return rows, nil
}
