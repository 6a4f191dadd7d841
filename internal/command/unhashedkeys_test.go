package command

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
)

func TestARunRecordsTheEngineThatAutoTook(t *testing.T) {
	w := newWorkspace(t)
	inFolder(t)
	set := []string{"--workers=1", "--set=train.steps=1", "--set=engine.name=auto"}
	result := w.train(t, append(set, "--out=run", "--set=engine.used=another")...)
	written, err := rundir.ReadRecipe("run")
	require.NoError(t, err)
	require.Equal(t, "auto", written.Engine.Name)
	require.Equal(t, result.Engine, written.Engine.Used)
	stored, err := rundir.StoredRecipe("run")
	require.NoError(t, err)
	require.Equal(t, result.Engine, stored.Engine.Used)

	again := []string{"train", "run/recipe.yaml", "--data", w.data, "--dry-run"}
	require.NotContains(t, says(t, again...), "engine.used")
	require.Contains(t, says(t, append(again, "--set=engine.used=another")...), `engine.used is "another"`)
}

func TestAResumedRunSaysThatGeometryComesTooLate(t *testing.T) {
	w := newWorkspace(t)
	inFolder(t)
	command := []string{"train", w.recipe, "--data", w.data, "--out=run", "--workers=1", "--set=train.steps=1"}
	says(t, command...)
	require.Contains(t, says(t, append(command, "--resume", "--set=eval.geometry=yes")...), "eval.geometry has no effect")
}
