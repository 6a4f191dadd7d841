package workerprocess

import (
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
	p := Process{Out: t.TempDir(), inside: true}
	require.NoError(t, rundir.WriteRecipe(p.Out, written))

	got, err := p.asResumed(t.Context(), first)
	require.NoError(t, err)
	written.Engine.ISA = "avx2"
	require.Equal(t, written, got)

	first.Seed++
	got, err = p.asResumed(t.Context(), first)
	require.NoError(t, err)
	require.Same(t, first, got, "the folder has the recipe of another run")
}
