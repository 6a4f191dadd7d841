package sweep

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/recipe"
)

func TestGridPoints(t *testing.T) {
	points, err := gridPoints([]string{"mix.weight=0.2, 0.4", "data.augment.scale=[0.3,1],[0.1,1]"})
	require.NoError(t, err)
	require.Equal(t, "[[mix.weight=0.2 data.augment.scale=[0.3,1]] [mix.weight=0.2 data.augment.scale=[0.1,1]] "+
		"[mix.weight=0.4 data.augment.scale=[0.3,1]] [mix.weight=0.4 data.augment.scale=[0.1,1]]]", fmt.Sprint(points))
	points, err = gridPoints(nil)
	require.NoError(t, err)
	require.Equal(t, [][]report.Setting{nil}, points)
}

func TestSweepFolderNames(t *testing.T) {
	require.Equal(t, "demo-s1", folderName("demo", nil, 1))
	require.Equal(t, "demo-mix.weight=0.4-data.augment.scale=_0.3,1_-s12",
		folderName("demo", []string{"mix.weight=0.4", "data.augment.scale=[0.3,1]"}, 12))
	require.Equal(t, "demo-data.path=.._x-s1", folderName("demo", []string{"data.path=../x"}, 1))
}

// grid is a sweep of one seed in a folder of its own, whose recipes need no pretrained model.
func grid(t *testing.T, set ...string) Grid {
	q := job.Request{Purpose: job.DryRun, Out: t.TempDir(), Datasets: new(split.Opener)}
	q.Set = append([]string{"model.pretrained=", "engine.name=gorgonia"}, set...)
	return Grid{Request: q, Seeds: 1}
}

func TestRowsOfThePaperHaveTheAuthorsPixelsAndTheirOwnBaseline(t *testing.T) {
	o := grid(t)
	o.Values = []string{"train.keep=1,2"}
	rows, err := o.Rows(t.Context(), []string{"paper/sop"}, nil)
	require.NoError(t, err)
	require.Len(t, rows, 24)
	for _, row := range rows {
		r := row.Runs[0].Recipe
		require.Equal(t, []string{"turbo", "exact"}, []string{r.Data.Decoder, r.Data.Filter}, row.Name)
		require.Contains(t, strings.Join(row.Warnings, "\n"), "--set batch.independent=yes", row.Name)
		if r.Mix.Level == "none" {
			require.Nil(t, row.Baseline, row.Name)
			continue
		}
		base := row.Baseline.Runs[0].Recipe
		require.Equal(t, "none", base.Mix.Level, row.Name)
		require.Equal(t, r.Loss.Form, base.Loss.Form, row.Name)
		require.Equal(t, r.Train.Keep, base.Train.Keep, row.Name)
	}
}

func TestSettingsThatWouldBeIgnoredAreRefused(t *testing.T) {
	for want, change := range map[string]func(*Grid){
		"--set seed=7":     func(o *Grid) { o.Set = []string{"seed=7"} },
		"--grid data.path": func(o *Grid) { o.Data, o.Values = t.TempDir(), []string{"data.path=a,b"} },
		"--grid workers":   func(o *Grid) { o.Workers, o.Values = 1, []string{"workers=1,2"} },
		"--grid compare":   func(o *Grid) { o.Values = []string{"compare=none"} },
	} {
		o := grid(t)
		change(&o)
		_, err := o.Rows(t.Context(), []string{"demo"}, nil)
		require.ErrorContains(t, err, want)
	}
}

// The advice for a slow data loader is a raw pack, whose decoder is not the authors'.
func TestThePapersTableAcceptsARawPack(t *testing.T) {
	o := grid(t)
	folder := filepath.Join(t.TempDir(), "files")
	require.NoError(t, dataset.Synth(t.Context(), folder, dataset.SynthConfig{Classes: 60, Images: 5, Side: 16, Seed: 1}))
	files, err := o.Datasets.Whole(t.Context(), folder, recipe.Default())
	require.NoError(t, err)
	o.Data = filepath.Join(t.TempDir(), "pack")
	made := dataset.Delivery{Store: 256, Decoder: dataset.DecoderGo, ExifRotation: dataset.RotationAuto}
	require.NoError(t, dataset.Pack(t.Context(), o.Data, files, dataset.PackOptions{Delivery: made}))
	rows, err := o.Rows(t.Context(), []string{"paper/sop"}, nil)
	require.NoError(t, err)
	require.Equal(t, dataset.DecoderGo, rows[0].Runs[0].Recipe.Data.Decoder)
	require.Contains(t, rows[0].Warnings[0], "pixels differ from those of the authors")
}

func TestRowsThatDrawAsTheAuthorsDidGetNoWarningOfTheSampler(t *testing.T) {
	for table, set := range map[string]string{"paper/sop": "batch.independent=yes", "paper/cub": "seed=1"} {
		rows, err := grid(t, set).Rows(t.Context(), []string{table}, nil)
		require.NoError(t, err)
		require.Empty(t, rows[0].Warnings, table)
	}
}
