package command

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// A table's rows without a label are part of a run that asks for them: of its result, of what it says, and of the data that a resume checks.
func TestTrainingOnTheUnlabelledRowsOfATable(t *testing.T) {
	w := newWorkspace(t)
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 20, 0, 6)
	table := "path,label\n"
	for i := range 20 * 6 {
		label := ""
		if i < 16*6 {
			label = fmt.Sprint("c", i/6)
		}
		table += fmt.Sprintf("photos/c%02d/%d.png,%s\n", i/6, i%6, label)
	}
	require.NoError(t, os.WriteFile("t.csv", []byte(table), 0o600))
	train := func(out string, unlabelled, workers int, more ...string) []string {
		return append([]string{
			"train", w.recipe, "--data=t.csv", "--out", out, "--set=train.steps=4", "--set=data.refit=no",
			fmt.Sprint("--set=semi.unlabelled=", unlabelled), fmt.Sprint("--workers=", workers),
		}, more...)
	}
	require.Contains(t, says(t, train("none", 0, 1, "--dry-run")...), "24 rows have no label, and are left out")
	require.Contains(t, says(t, train("one", 8, 1)...), "24 rows have no label; the run trains on 24 of them")
	hash := func(args []string) string { return answers[trainReport](t, args...).ParameterHash }
	resumed := answers[trainReport](t, train("one", 8, 1, "--resume")...)
	require.Equal(t, 24, resumed.Summary.Data.Unlabelled)
	want := resumed.ParameterHash
	require.Equal(t, want, hash(train("two", 8, 2)))

	for class := 16; class < 20; class++ {
		for number := range 6 {
			tiles(t, fmt.Sprintf("photos/c%02d/%d.png", class, number), class+10, number)
		}
	}
	require.Contains(t, refusal(t, train("one", 8, 1, "--resume")...), "is not the run's image")
	require.NotEqual(t, want, hash(train("other", 8, 1)))
}
