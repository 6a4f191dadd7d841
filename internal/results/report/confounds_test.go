package report

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipe"
)

// settledRow is a finished row whose recipe has some settings.
func settledRow(t *testing.T, name string, recall float64, set ...string) *Row {
	row := madeUp(name, recall)
	var err error
	row.Runs[0].Recipe, err = recipe.Parse(name, []byte("model: {norm: batch, batchnorm: frozen}\nbatch: {classes: 12, shards: 1}\nmix: {level: embed}"), set)
	require.NoError(t, err)
	return row
}

func TestTheTableAndItsVerdictNameWhatElseDiffers(t *testing.T) {
	rows := []*Row{settledRow(t, "a", 0.1), settledRow(t, "b", 0.5, "model.batchnorm=live"), settledRow(t, "c", 0.6, "model.batchnorm=live", "mix.alpha=7")}
	rows[2].Keep("mix.alpha", "model.batchnorm", "optimizer.lr")
	table := Tabulate(rows)
	require.Contains(t, string(table.markdown(true)), "- b: it also differs from a in batch norm (live instead of frozen)\n")
	require.Contains(t, table.Result, " Note that c also differs from b in mix.alpha (7 instead of 2).")
	require.Equal(t, []string{
		"the row b also differs from a in batch norm (live instead of frozen)",
		"the row c also differs from a in batch norm (live instead of frozen) and mix.alpha (7 instead of 2)",
	}, warningsOf(table))

	rows[2].Chosen = map[string]string{"mix.alpha": "7"}
	require.NotContains(t, Tabulate(rows).Result, "also")
}

func TestAKeyWithoutEffectIsNoDifference(t *testing.T) {
	for precision, differences := range map[string]int{"f32": 0, "bf16": 1} {
		set := "engine.precision=" + precision
		rows := []*Row{settledRow(t, "earlier", 0.1, set, "engine.kernels=plain"), settledRow(t, "new", 0.5, set)}
		rows[0].Keep("engine.kernels")
		require.Len(t, Confounds(rows), differences, precision)
	}
}

func TestAGainIsComparedWithItsOwnBaseline(t *testing.T) {
	rows := []*Row{settledRow(t, "first", 0.1), settledRow(t, "baseline", 0.5, "model.batchnorm=live"), settledRow(t, "mixup", 0.6)}
	rows[2].Baseline = rows[1]
	table := Tabulate(rows)
	require.Equal(t, []string{"it also differs from baseline in batch norm (frozen instead of live)"}, table.Rows[2].Warnings)
	require.Contains(t, table.Result, "In 1 of these rows, the baseline also differs in batch norm.")
}

func TestManyMismatchesAreOneWarning(t *testing.T) {
	rows := []*Row{settledRow(t, "first", 0.1), settledRow(t, "alike", 0.1), settledRow(t, "older", 0.1, "mix.alpha=7")}
	rows[2].Keep("mix.alpha")
	for _, shards := range []int{2, 3, 4, 6} {
		rows = append(rows, settledRow(t, fmt.Sprint(shards), 0.1, fmt.Sprint("batch.shards=", shards)))
	}
	require.Equal(t, []string{"5 rows also differ from the first row or from their baseline in shards or mix.alpha; the notes of the table give the values"}, Confounds(rows))
}

func TestRunsThatDifferOnlyInAConfoundAreComparedForIt(t *testing.T) {
	rows := []*Row{settledRow(t, "a", 0.1), settledRow(t, "b", 0.5, "batch.shards=2"), settledRow(t, "c", 0.5, "batch.shards=2", "optimizer.lr=0.5")}
	for _, row := range rows {
		row.ofRuns = true
	}
	require.Equal(t, []string{"the row c also differs from a in shards (2 instead of 1)"}, Confounds(rows))
}

func TestSeedsWithOtherValuesAreNamed(t *testing.T) {
	row := madeUp("a", 0.1, 0.2, 0.3)
	row.Runs[0].Recipe.Mix.Level = "embed"
	row.Runs[2].Recipe = new(*row.Runs[2].Recipe)
	row.Runs[2].Recipe.Mix.Alpha = 7
	row.Keep("mix.alpha")
	require.Equal(t, []string{"seed 3 differs from seed 1 in mix.alpha (7 instead of 2)"}, Tabulate([]*Row{row}).Rows[0].Warnings)
	require.Contains(t, warningsOf(Tabulate([]*Row{row, madeUp("b", 0.1)})), "in a, seed 3 differs from seed 1 in mix.alpha (7 instead of 2)")
}
