package sweep

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

// rowsIn returns the rows of r.yaml, which it writes to a new working directory if there is none.
func rowsIn(t *testing.T, o Grid) []*report.Row {
	t.Helper()
	if _, err := os.Stat("r.yaml"); err != nil {
		t.Chdir(t.TempDir())
		require.NoError(t, os.WriteFile("r.yaml", []byte("name: r\n"), 0o644))
	}
	rows, err := o.Rows(t.Context(), []string{"r.yaml"}, nil)
	require.NoError(t, err)
	return rows
}

// begin stores the recipe of a run, as its first step would.
func begin(t *testing.T, r *report.Run) {
	t.Helper()
	stored := *r.Recipe
	stored.Engine.ISA = "avx2"
	stored.Engine.Used = "gorgonia"
	require.NoError(t, rundir.Make(r.Out))
	require.NoError(t, rundir.WriteRecipe(r.Out, &stored))
}

// beginEarlier stores a run as a release without the key data.refit did.
func beginEarlier(t *testing.T, r *report.Run) {
	t.Helper()
	text := strings.Replace(string(r.Recipe.Canonical()), "  refit: auto\n", "", 1)
	text = strings.Replace(text, fmt.Sprint("version: ", r.Recipe.Version), "version: 11", 1)
	require.NoError(t, rundir.Make(r.Out))
	require.NoError(t, os.WriteFile(r.Out+"/recipe.yaml", []byte(text), 0o644))
}

func recipesOf(rows []*report.Row) (texts []string) {
	for _, row := range rows {
		for _, r := range row.Runs {
			texts = append(texts, string(r.Recipe.Canonical()))
		}
	}
	return texts
}

// Each run that begins is one at which the sweep may be interrupted, or another task may arrive.
func TestRunsThatBeginChangeNoRecipe(t *testing.T) {
	for _, hasEarlierRun := range []bool{false, true} {
		o := grid(t)
		o.Seeds = 3
		o.Values = []string{"optimizer.lr=1e-3,2e-3"}
		if hasEarlierRun {
			beginEarlier(t, rowsIn(t, o)[0].Runs[1])
		}
		first := rowsIn(t, o)
		for _, r := range o.left(first) {
			if !rundir.Holds(r.Out) {
				begin(t, r.Run)
			}
			require.Equal(t, recipesOf(first), recipesOf(rowsIn(t, o)), "after %s", r.Out)
		}
	}
}

func TestNewSeedsCopyTheirRowAndNewRowsTakeTheDefaults(t *testing.T) {
	o := grid(t)
	o.Values = []string{"optimizer.lr=1e-3"}
	old := rowsIn(t, o)[0].Runs[0]
	beginEarlier(t, old)
	stored, err := rundir.ReadRecipe(old.Out)
	require.NoError(t, err)

	var said string
	o.Events = func(e event.Event) { said += e.Line() }
	o.Seeds = 2
	o.Values = []string{"optimizer.lr=1e-3,2e-3"}
	rows := rowsIn(t, o)
	require.Equal(t, stored.Hash(), rows[0].Runs[0].Recipe.Hash())
	copied := rows[0].Runs[1].Recipe
	require.Equal(t, []string{"seed"}, job.DifferingKeys(copied, stored))
	require.False(t, copied.HasOlderRules())
	require.Equal(t, recipe.Default().Data.Refit, rows[1].Runs[0].Recipe.Data.Refit)
	require.Contains(t, said, `data.refit="yes"`)
	require.Equal(t, []string{`the row r optimizer.lr=2e-3 also differs from r optimizer.lr=1e-3 in data.refit (auto instead of "yes")`}, report.Confounds(rows))

	o.Set = append(o.Set, "mix.alpha=5")
	_, err = o.Check(t.Context(), rowsIn(t, o)[0])
	require.ErrorContains(t, err, "another recipe, so it cannot continue with this one: mix.alpha is 5 instead of")
}

// The results of a rehearsal must not pass for the results of the real sweep.
func TestASettingThatIsLeftOutIsRefused(t *testing.T) {
	for setting, store := range map[string]func(*testing.T, *report.Run){"train.steps=2": begin, "mix.alpha=5": begin, "mix.alpha=6": beginEarlier} {
		rehearsal := grid(t, setting)
		store(t, rowsIn(t, rehearsal)[0].Runs[0])
		o := grid(t)
		o.Out = rehearsal.Out
		_, err := o.Rows(t.Context(), []string{"r.yaml"}, nil)
		key, _, _ := strings.Cut(setting, "=")
		require.ErrorContains(t, err, "another recipe, so it cannot continue with this one: "+key+" is ")
	}
}

func TestWhatATableAddsYieldsToAStoredRun(t *testing.T) {
	o := grid(t, "data.filter=bilinear")
	o.Purpose = job.Submit
	rows, err := o.Rows(t.Context(), []string{"paper/sop"}, nil)
	require.NoError(t, err)
	own := rows[0].Runs[0].OwnKeys
	require.Contains(t, own, " data.filter")
	require.NotContains(t, own, " data.decoder")
	require.NotContains(t, own, " batch.shards")
}
