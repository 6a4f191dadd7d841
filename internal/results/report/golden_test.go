package report

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
	"github.com/metrixml/metrix/run"
)

var update = flag.Bool("update", false, "write the golden files anew")

// scores are the queries, of 10, that a made-up run gets right.
type scores struct{ best, last, test int }

// evaluation has a Recall@1 of hits in 10, and half of that as MAP@R.
func evaluation(step run.Step, hits int) *scoring.Evaluation {
	x := float64(hits) / 10
	return &scoring.Evaluation{Step: step, Metrics: retrieval.Metrics{Recall: []retrieval.RecallAt{{K: 1, Value: x}}, MAPAtR: x / 2, Queries: 10}}
}

// writeQueries stores per-query scores in which the first queries are hits.
func writeQueries(t *testing.T, path, images string, step run.Step, hits int) {
	q := scoring.Queries{Step: step, Digest: images, Hit: make([]float32, 10), AP: make([]float32, 10)}
	for i := range 10 {
		q.Class = append(q.Class, int32(i/2))
		q.Group = append(q.Group, int64(i))
		if i < hits {
			q.Hit[i], q.AP[i] = 1, 0.5
		}
	}
	text, err := json.Marshal(q)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path, text, 0o644))
}

// selecting is a recipe whose runs deliver their best checkpoint, also if they evaluate the test images.
func selecting() *recipe.Recipe {
	r := recipe.Default()
	r.Eval.SelectOnTest = "yes"
	return r
}

// scoredRow has a finished run for each of the scores. Its evaluations are of the images of a kind.
func scoredRow(t *testing.T, name, kind string, seeds ...scores) *Row {
	row := &Row{Name: name}
	for i, s := range seeds {
		result := &scoring.Result{
			Finished: true, Best: evaluation(5, s.best), Final: evaluation(9, s.last), ImagesPerSecond: 100,
			Test: &evaluation(5, s.test).Metrics, Tested: &scoring.Tested{Step: 5, Validated: kind == onValidation},
		}
		out := t.TempDir()
		writeQueries(t, filepath.Join(out, rundir.EvaluatedQueries), kind, 9, s.last)
		writeQueries(t, filepath.Join(out, rundir.TestedQueries), onTest, 5, s.test)
		row.Runs = append(row.Runs, &Run{Seed: uint64(i + 1), Recipe: selecting(), Out: out, State: Finished, Result: result})
	}
	return row
}

// requireGolden compares the Markdown, the CSV and the LaTeX of some rows with a file that has the three.
func requireGolden(t *testing.T, name string, rows ...*Row) {
	t.Helper()
	files, err := Tabulate(rows).documents(true)
	require.NoError(t, err)
	path, got := filepath.Join("testdata", name), bytes.Join([][]byte{files["md"], files["csv"], files["tex"]}, []byte("\n"))
	if *update {
		require.NoError(t, os.WriteFile(path, got, 0o644))
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), string(got), "check the figures by hand before go test -update")
}

func TestTheTableOfThePaper(t *testing.T) {
	rows := []*Row{
		scoredRow(t, "contrastive", onTest, scores{4, 3, 4}, scores{6, 3, 6}),
		scoredRow(t, "contrastive, mixup", onTest, scores{7, 3, 7}, scores{7, 5, 7}),
		scoredRow(t, "proxy anchor", onTest, scores{9, 8, 9}, scores{9, 6, 9}),
		scoredRow(t, "proxy anchor, mixup", onTest, scores{8, 2, 8}, scores{8, 4, 8}),
	}
	for i, published := range []float64{0.749, 0.767, 0.791, 0.813} {
		rows[i].Published = []retrieval.RecallAt{{K: 1, Value: published}}
		rows[i].Warn("scores are not comparable with published ones: train has 477 images")
	}
	rows[1].Baseline = rows[0]
	rows[3].Baseline = rows[2]
	requireGolden(t, "paper.golden", rows...)
}

func TestValidationChoosesTheBestRow(t *testing.T) {
	requireGolden(t, "validation.golden", scoredRow(t, "a", onValidation, scores{5, 4, 7}), scoredRow(t, "b", onValidation, scores{8, 6, 4}))
}

func TestValidationScoresDoNotStandBesideTestScores(t *testing.T) {
	unfinished := scoredRow(t, "unfinished", onValidation, scores{9, 9, 0})
	r := unfinished.Runs[0]
	r.Result.Test, r.Result.Tested, r.Validates = nil, nil, true
	r.Result.Finished, r.Result.Steps = false, 9
	requireGolden(t, "mixed.golden", scoredRow(t, "tests", onTest, scores{5, 4, 5}), scoredRow(t, "validates", onValidation, scores{9, 8, 3}), unfinished)
}

func TestOnlyOtherSeedsOnTheSameDataShareARow(t *testing.T) {
	ran := func(name, data string, seed uint64) StoredRun {
		r := recipe.Default()
		r.Seed = seed
		return StoredRun{Name: name, Data: data, Recipe: r, result: &scoring.Result{Finished: true}}
	}
	var names []string
	for _, row := range GroupSeeds([]StoredRun{ran("a", "#1", 1), ran("again", "#1", 1), ran("other", "#2", 3), ran("b", "#1", 2)}) {
		names = append(names, row.Name)
	}
	require.Equal(t, []string{"a, b", "again", "other"}, names)
}

func TestOtherGalleriesGetNoVerdict(t *testing.T) {
	whole, sampled := scoredRow(t, "whole", onValidation, scores{2, 2, 1}), scoredRow(t, "sampled", onValidation, scores{3, 2, 9})
	require.Equal(t, scoring.Better, Tabulate([]*Row{whole, sampled}).Comparison.Verdict)

	writeQueries(t, filepath.Join(sampled.Runs[0].Out, rundir.TestedQueries), "a sample", 5, 9)
	otherSeeds := scoredRow(t, "whole", onValidation, scores{2, 2, 1}, scores{2, 2, 1})
	otherSeeds.Runs[0].Seed = 3
	for _, base := range []*Row{whole, otherSeeds} {
		table := Tabulate([]*Row{base, sampled})
		require.Nil(t, table.Comparison)
		require.Nil(t, table.Rows[1].Comparison)
		require.Contains(t, table.Result, "sampled and whole cannot be compared, since their queries or galleries differ")
	}
}
