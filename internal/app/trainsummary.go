package app

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engines"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/training/evaluate"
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
	// Test are the scores of the best network on the test classes, if data.validation has chosen it.
	Test *retrieval.Metrics `json:"test,omitempty"`
}

// conclude prints the table of a run and writes its report.
func (o *runner) conclude(cmd *cobra.Command, trials []trial, data string, say *printer) error {
	own := trials[len(trials)-1]
	page, table, err := report.WriteOwn(cmd.Context(), o.out, folders(trials))
	if err != nil {
		return fmt.Errorf("the run is finished, but its report could not be written: %w", err)
	}
	page = o.stored.Address(page)
	test, err := testTable(cmd.Context(), trials, data)
	if err != nil {
		return fmt.Errorf("the run is finished, but its best network could not be tested: %w", err)
	}
	if o.json {
		out := trainReport{Result: own.result, Recipe: own.Recipe.Hash(), Report: page, Test: own.test}
		if len(trials) > 1 {
			out.WithoutMixing = trials[0].result
		}
		return printJSON(cmd.OutOrStdout(), out)
	}
	say.line("")
	if err := report.Print(say.out, report.Telling(table)); err != nil {
		return err
	}
	if first, best := own.result.Untrained, own.result.Best; first != nil && best != nil && best.RecallAt1() <= first.RecallAt1() {
		kept := ""
		if own.Recipe.Model.Pretrained != "" {
			kept = ", which is kept as the best"
		}
		say.line("\nTraining did not help: Recall@1 was never above that of the network with which the run began%s.", kept)
	}
	if final, best := own.result.Final, own.result.Best; best != nil && final != nil && best.Step > 0 && best.RecallAt1() > final.RecallAt1() {
		say.line("\nThe best network is that of step %d, with a Recall@1 of %.1f.", best.Step, 100*best.RecallAt1())
		if mixingMayHelp(own.Recipe, best.RecallAt1()-final.RecallAt1()) {
			say.line("Recall@1 fell since then. Mixed embeddings often prevent that: --set mix.level=embed --set mix.weight=1")
		}
	}
	if int64(own.result.Steps) < own.Steps {
		say.line("\nStopped after %d of %d steps: %d evaluations in a row had no higher Recall@1.", own.result.Steps, own.Steps, own.Recipe.Train.Patience)
	}
	if test != nil {
		say.line("\nThese are scores of the classes held out for validation. Of the test classes, with the best networks:\n")
		if err := report.Print(say.out, report.Telling(test)); err != nil {
			return err
		}
	}
	say.line("\n%d steps, %.0f images/s, parameters %s", own.result.Steps, own.result.ImagesPerSecond, own.result.ParameterHash[:16])
	if n := own.result.Replaced; n > 0 {
		say.line("%d images in the batches replaced broken ones; the logs name the broken files", n)
	}
	say.line("checkpoint  %s", own.result.Checkpoint)
	if own.result.BestCheckpoint != "" {
		say.line("best        %s", own.result.BestCheckpoint)
	}
	say.line("report      %s", page)
	o.advise(own, data, say)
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

// testTable scores the best network of each run on the test classes, which had no part in choosing it. It is nil where
// they had one.
func testTable(ctx context.Context, trials []trial, data string) (rows [][]string, err error) {
	r := trials[0].Recipe
	set, err := dataset.Open(data, r.Data.Layout)
	if err != nil {
		return nil, err
	}
	defer set.Close()
	if r.Data.Validation == 0 && !set.Validates() {
		return nil, nil
	}
	if set, err = set.With(r.Data.Delivery(r.Seed)); err != nil {
		return nil, err
	}
	eng, err := engines.Open(r, "", engines.RankDevice, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	threads := runtime.GOMAXPROCS(0)
	for i := range trials {
		t := &trials[i]
		n, err := openNetwork(ctx, t.Stored.Address(t.Out))
		if err != nil {
			return nil, err
		}
		embeddings, err := n.EmbedSplit(ctx, eng, set.Test, threads)
		if err != nil {
			return nil, err
		}
		queries, gallery := evaluate.Queries(set.Test, embeddings)
		metrics, err := retrieval.Measure(ctx, queries, gallery, retrieval.Options{Recall: r.Eval.Recall, Threads: threads})
		if err != nil {
			return nil, err
		}
		if t.test = &metrics; rows == nil {
			rows = append(rows, report.Header(metrics))
		}
		rows = append(rows, report.Scores(t.title, metrics))
	}
	return rows, nil
}
