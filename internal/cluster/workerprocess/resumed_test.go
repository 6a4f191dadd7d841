package workerprocess

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

func TestASupervisedWorkerTakesTheKeysThatTheHashLacks(t *testing.T) {
	first := recipe.Default()
	first.Engine.ISA = "avx2"
	written, err := recipe.Parse("resumed", first.Canonical(), []string{"eval.geometry=yes", "eval.threshold=0.5", "batch.gradient_cache=on", "engine.isa=auto"})
	require.NoError(t, err)
	p := Process{Out: t.TempDir(), inHostProgram: true}
	require.NoError(t, rundir.WriteRecipe(p.Out, written))

	got, err := p.preferRecipeOfFolder(t.Context(), first)
	require.NoError(t, err)
	written.Engine.ISA = "avx2"
	require.Equal(t, written, got)

	first.Seed++
	got, err = p.preferRecipeOfFolder(t.Context(), first)
	require.NoError(t, err)
	require.Same(t, first, got, "the folder has the recipe of another run")
}

func TestAWorkerKeepsTheValuesOfTheRunInItsFolder(t *testing.T) {
	out := t.TempDir()
	begun, err := recipe.Load("demo", "loss.form=arcface", "eval.prediction=nearest", "train.epochs=3")
	require.NoError(t, err)
	begun.Version = 7
	require.NoError(t, rundir.WriteRecipe(out, begun))
	for _, address := range []string{out, "file://" + out} {
		p := Process{File: "demo", Set: []string{"loss.form=arcface"}, Out: address, log: slog.New(slog.DiscardHandler)}
		require.NoError(t, p.resolve(t.Context()))
		require.Equal(t, begun.Hash(), p.Recipe.Hash())
		require.Equal(t, "nearest", p.Recipe.Eval.Prediction)
	}
}
