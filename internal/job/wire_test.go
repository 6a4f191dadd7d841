package job

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

func TestAFinishedRunMatchesOnlyItsOwnWire(t *testing.T) {
	q := unnamed(t)
	q.Set = append(q.Set, "schedule.name=constant", "batch.classes=4", "train.steps=6")
	j := begin(t, q, "train.wire=short")
	require.Empty(t, differenceOf(t, q, j, "train.wire=byte"), "an unfinished run may change it")
	finish(t, j)
	require.Empty(t, differenceOf(t, q, j, "train.wire=short"))
	require.Equal(t, "train.wire is byte instead of short", differenceOf(t, q, j, "train.wire=byte"))
	require.Equal(t, "train.wire is exact instead of short", differenceOf(t, q, j))
	require.Empty(t, differenceOf(t, q, j, "train.wire=byte", "train.steps=7"))
	require.Empty(t, differenceOf(t, q, j, "train.wire=byte", "train.steps=0", "train.epochs=9"))
	require.NotEmpty(t, differenceOf(t, q, j, "train.wire=byte", "train.steps=0", "train.epochs=1"))
}

func TestEachWireContinuesItsOwnRun(t *testing.T) {
	q := unnamed(t)
	q.Set = append(q.Set, "schedule.name=constant", "batch.classes=4", "train.steps=6")
	exact := begin(t, q)
	finish(t, exact)
	small := begin(t, q, "train.wire=byte")
	require.Equal(t, exact.Out, folderOf(t, q), "the later run is unfinished")
	require.Equal(t, small.Out, folderOf(t, q, "train.wire=byte"))
	finish(t, small)
	require.Equal(t, exact.Out, folderOf(t, q, "train.steps=7"), "both are lengthened")
	require.Equal(t, small.Out, folderOf(t, q, "train.steps=7", "train.wire=short"), "the last run may change it")
}

func TestAResumeWithoutAStepKeepsTheWire(t *testing.T) {
	q := request(t, "schedule.name=constant", "train.steps=6", "train.eval_every_steps=1", "train.patience=2", "data.refit=no", "engine.name=gorgonia")
	j := begin(t, q)
	resumed := q
	resumed.Resume = true
	wireOf := func(set ...string) string {
		resumed.Set = slices.Concat(q.Set, []string{"train.wire=byte"}, set)
		return prepared(t, resumed).Recipe.Train.Wire
	}
	require.Equal(t, "byte", wireOf())

	m := checkpoint.Manifest{Run: "run", RecipeHash: j.Recipe.Hash(), Recipe: string(j.Recipe.Canonical()), Step: 6, Seed: 1}
	_, err := checkpoint.Save(rundir.Checkpoints("run"), m, map[string][]checkpoint.Tensor{rundir.ModelFile: {{Name: "w", Shape: []int{1}, Data: []float32{0}}}}, 1)
	require.NoError(t, err)
	require.Equal(t, "exact", wireOf(), "only its test is left")
	require.Equal(t, "byte", wireOf("train.steps=7"))

	finish(t, j)
	require.Equal(t, "exact", wireOf())
	_, err = Agree(t.Context(), resumed, j.Recipe)
	require.NoError(t, err, "the other tasks of a job have the same flags")
	require.Equal(t, "byte", wireOf("train.steps=7"))

	require.NoError(t, os.WriteFile(rundir.ResultFile("run"), []byte(`{"finished": true, "steps": 6, "best": {"step": 4}}`), 0o666))
	require.Equal(t, "exact", wireOf("train.steps=9"), "it has stopped early")
	require.Equal(t, "byte", wireOf("train.steps=9", "train.patience=3"))
}
