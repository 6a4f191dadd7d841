package sweep

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/recipes"
	"github.com/metrixml/metrix/retrieval"
)

func TestHeaders(t *testing.T) {
	one := []retrieval.RecallAt{{K: 1, Value: 0.7955}}
	for text, want := range map[string]header{
		"# Score: R@1 79.55 published for SOP; not yet.\n# Settings: approximate\n": {one, "sop", "approximate"},
		"# Settings: the authors' settings\r\n\r\n# Score: R@1 79.55 published\r\n": {one, "", "the authors' settings"},
		"name: x\n# Score: R@1 79.55 published\n":                                   {},
		"# Score: R@1 79.55 measured here\n# Settings: mine\n":                      {},
		"# Score: R@10 90.0, R@1 80.0 published\n":                                  {},
		"# Score: R@1 800 published\n":                                              {},
	} {
		require.Equal(t, want, parseHeader(text), text)
	}
}

func FuzzHeader(f *testing.F) {
	f.Add("# Score: R@1 85.5, R@10 94.9 published for SOP\n# Settings: approximate\n")
	f.Fuzz(func(t *testing.T, text string) {
		for _, s := range parseHeader(text).scores {
			require.True(t, s.K > 0 && s.Value >= 0 && s.Value <= 1, s)
		}
	})
}

func TestEveryBuiltInScoreIsReadAndHasABenchmark(t *testing.T) {
	for _, name := range recipes.Names() {
		_, text, _ := recipes.Find(name)
		row := new(report.Row)
		addPublished([]*report.Row{row}, name, nil)
		require.Equal(t, strings.Contains(string(text), "# Score: R@"), row.Published != nil, name)
		require.Equal(t, row.Published != nil, dataset.IsBenchmark(row.Benchmark), name)
	}
}

// jobOn is a job whose dataset has the counts of CUB, less some test images.
func jobOn(t *testing.T, layout string, missing int, set ...string) *job.Job {
	part := func(name string, images int) *dataset.Split {
		s := new(dataset.Split)
		for class := range 100 {
			s.Classes = append(s.Classes, fmt.Sprint(name, class))
		}
		for i := range images {
			s.Images = append(s.Images, dataset.Image{Path: fmt.Sprintf("%s/%d.jpg", name, i), Class: i % 100})
		}
		return s
	}
	r, err := recipe.Parse("r.yaml", []byte("name: r"), set)
	require.NoError(t, err)
	plan, err := split.New(&dataset.Set{Layout: layout, Train: part("train", 5864), Test: part("test", 5924-missing)}, r)
	require.NoError(t, err)
	return &job.Job{Split: plan}
}

func TestPublishedScoresAreShownOnlyOnTheirDataset(t *testing.T) {
	own := filepath.Join(t.TempDir(), "own.yaml")
	require.NoError(t, os.WriteFile(own, []byte("# Score: R@1 50.0 published for CUB\nname: own\n"), 0o666))
	extension := filepath.Join(t.TempDir(), "extension.yaml")
	require.NoError(t, os.WriteFile(extension, []byte("extends: cub/contrastive_baseline\n"), 0o666))
	const builtIn = "cub/contrastive_baseline"
	cub, damaged := jobOn(t, dataset.LayoutCUB, 0), jobOn(t, dataset.LayoutCUB, 1)
	for name, c := range map[string]struct {
		recipe                string
		job                   *job.Job
		inBuiltInSweep, shown bool
	}{
		"the benchmark":               {recipe: builtIn, job: cub, shown: true},
		"a user's recipe":             {recipe: own, job: cub, shown: true},
		"its splits in a table":       {recipe: builtIn, job: jobOn(t, dataset.LayoutTable, 0), shown: true},
		"a damaged copy for a table":  {recipe: builtIn, job: damaged, inBuiltInSweep: true, shown: true},
		"a damaged copy":              {recipe: builtIn, job: damaged},
		"an extension":                {recipe: extension, job: cub},
		"a score of another dataset":  {recipe: "oml", job: cub},
		"another dataset for a table": {recipe: "sop/contrastive_baseline", job: cub, inBuiltInSweep: true},
		"another split":               {recipe: builtIn, job: jobOn(t, dataset.LayoutTable, 0, "data.protocol=known")},
	} {
		row := &report.Row{InBuiltInSweep: c.inBuiltInSweep}
		addPublished([]*report.Row{row}, c.recipe, nil)
		MatchPublished(row, c.job)
		require.Equal(t, c.shown, row.Published != nil, name)
		require.Equal(t, c.inBuiltInSweep && !c.shown, row.Warnings != nil, name)
	}
}

func TestAFolderOfImagesIsNoTable(t *testing.T) {
	t.Chdir(t.TempDir())
	require.True(t, IsTable(publishedTable, ""))
	require.NoError(t, os.MkdirAll(publishedTable, 0o777))
	require.False(t, IsTable(publishedTable, ""))
	require.True(t, IsTable(publishedTable, "sop"), "it may be the sweep's own folder")
	_, _, err := Grid{}.expandTables([]string{"published/cub"})
	require.ErrorContains(t, err, "there is no table published/cub")
}

func TestTheComparisonHasTenMarkedRows(t *testing.T) {
	rows, err := grid(t).Rows(t.Context(), []string{publishedTable}, nil)
	require.NoError(t, err)
	var marks []string
	for _, row := range rows {
		r := row.Runs[0].Recipe
		require.Equal(t, []int{1, 10, 100, 1000}, r.Eval.Recall, row.Name)
		require.Equal(t, dataset.LayoutSOP, row.Benchmark, row.Name)
		require.Equal(t, 1, row.Published[0].K, row.Name)
		require.NotEqual(t, "bilinear", r.Data.Filter, "%s has Pillow's pixels", row.Name)
		require.Empty(t, row.Warnings, row.Name)
		marks = append(marks, row.Fidelity)
	}
	times := func(n int, mark string) []string { return slices.Repeat([]string{mark}, n) }
	require.Equal(t, slices.Concat(times(2, "approximate"), times(5, "the authors' settings"), times(3, "approximate")), marks)
	require.Equal(t, "bicubic", rows[1].Runs[0].Recipe.Data.Filter)
}

func TestTheTutorialsTinyModelFitsEveryRow(t *testing.T) {
	o := grid(t, "train.steps=10", "model.arch=conv4", "model.width=8", "model.dim=16", "data.size=16", "data.resize=18")
	rows, err := o.Rows(t.Context(), []string{publishedTable}, nil)
	require.NoError(t, err)
	warnings := map[string][]string{}
	for _, row := range rows {
		require.Equal(t, 16, row.Runs[0].Recipe.Model.Dim, row.Name)
		if row.Warnings != nil {
			warnings[row.File] = row.Warnings
		}
	}
	const also = "the overrides of the model also need --set "
	require.Equal(t, map[string][]string{
		"sop/oml_vit_s16": {also + "model.head=linear"},
		"sop/hyp_vit_s16": {also + "model.frozen="},
		"sop/normsoftmax": {also + "model.head=plain_norm_linear"},
	}, warnings)
}
