package sweep

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/split"
	"github.com/metrixml/metrix/internal/testenv"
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
	q := job.Request{Purpose: job.DryRun, Out: t.TempDir(), Datasets: new(split.Opener), Say: t.Logf}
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

// An earlier release had another default. New seeds and new rows take it too, and a setting of the user still counts.
func TestASweepOfAnEarlierReleaseGoesOnAsItBegan(t *testing.T) {
	testenv.Long(t)
	file := filepath.Join(t.TempDir(), "r.yaml")
	require.NoError(t, os.WriteFile(file, []byte("name: r\n"), 0o644))
	for version := 1; version < recipe.Default().Version; version++ {
		earlier := grid(t, fmt.Sprint("version=", version), "optimizer.proxy_lr_scale=77")
		earlier.Values = []string{"optimizer.lr=1e-3,2e-3"}
		begun, err := earlier.Rows(t.Context(), []string{file}, nil)
		require.NoError(t, err)
		for _, row := range begun {
			require.NoError(t, rundir.Make(row.Runs[0].Out))
			require.NoError(t, rundir.WriteRecipe(row.Runs[0].Out, row.Runs[0].Recipe))
		}

		o := grid(t)
		o.Out, o.Seeds, o.Values = earlier.Out, 2, []string{"optimizer.lr=3e-3,1e-3,2e-3"}
		rows, err := o.Rows(t.Context(), []string{file}, nil)
		require.NoError(t, err)
		require.Empty(t, rows[1].Runs[0].Recipe.Changes(begun[0].Runs[0].Recipe))
		require.Equal(t, []string{"seed is 2 instead of 1"}, rows[2].Runs[1].Recipe.Changes(begun[1].Runs[0].Recipe))
		require.Equal(t, version, rows[0].Runs[0].Recipe.Version)
		require.EqualValues(t, 77, rows[0].Runs[0].Recipe.Optimizer.ProxyLRScale)

		o.Set = append(o.Set, "optimizer.proxy_lr_scale=5")
		rows, err = o.Rows(t.Context(), []string{file}, nil)
		require.NoError(t, err)
		_, err = o.Check(t.Context(), rows[1])
		require.ErrorContains(t, err, "another recipe")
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

func TestOnlyItsOwnRunsSetTheVersionOfASweep(t *testing.T) {
	t.Chdir(t.TempDir())
	o := grid(t)
	var said string
	o.Say = func(format string, args ...any) { said += fmt.Sprintf(format, args...) }
	for _, name := range []string{"old", "new", "third"} {
		require.NoError(t, os.WriteFile(name+".yaml", []byte("name: "+name), 0o644))
	}
	versions := func(o Grid, begins bool, files ...string) (found []int) {
		said = ""
		rows, err := o.Rows(t.Context(), files, nil)
		require.NoError(t, err)
		for _, row := range rows {
			r := row.Runs[0]
			found = append(found, r.Recipe.Version)
			if begins {
				require.NoError(t, rundir.Make(r.Out))
				require.NoError(t, rundir.WriteRecipe(r.Out, r.Recipe))
			}
		}
		return found
	}
	earlier := o
	earlier.Set = append([]string{"version=9"}, o.Set...)
	versions(earlier, true, "old.yaml")
	today := recipe.Default().Version
	require.Equal(t, []int{today}, versions(o, true, "new.yaml"))
	require.NotContains(t, said, "version")
	require.Equal(t, []int{9, 9}, versions(o, false, "third.yaml", "old.yaml"))
	require.Contains(t, said, filepath.Join(o.Out, "old-s1")+" began with recipe version 9")
	require.Equal(t, []int{9, today}, versions(o, false, "old.yaml", "new.yaml"), "a row that has begun keeps its version")

	require.NoError(t, os.WriteFile("third.yaml", []byte("name: third\nversion: 10"), 0o644))
	require.Equal(t, []int{10, 9}, versions(o, false, "third.yaml", "old.yaml"), "a new row keeps the version of its file")
}

func TestRowsThatDrawAsTheAuthorsDidGetNoWarningOfTheSampler(t *testing.T) {
	for table, set := range map[string]string{"paper/sop": "batch.independent=yes", "paper/cub": "seed=1"} {
		rows, err := grid(t, set).Rows(t.Context(), []string{table}, nil)
		require.NoError(t, err)
		require.Empty(t, rows[0].Warnings, table)
	}
}
