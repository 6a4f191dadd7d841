package step_test

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/metrix"
)

// The recipes of TestRandomRecipes have the CPU's losses and updates on a real GPU, and workers change no bit there. The CPU's engine is
// Gorgonia, since a machine with a GPU need not have oneDNN.
func TestRandomRecipesOnAGPU(t *testing.T) {
	if os.Getenv(xla.EnvPlugin) == "" {
		t.Skip("METRIX_XLA_PLUGIN names no plugin for a card")
	}
	gpu := step.OnXLA(t, 1)
	testenv.Seeds(t, len(metrix.Forms())+dealtSeeds, func(t *testing.T, seed uint64) {
		set, _ := drawRecipe(seed)
		t.Log(set)
		r := mustResolve(t, set...)
		shards := r.Batch.Shards
		got := train(t, r, gpu, shards)
		requireClose(t, train(t, r, gorgonia.New(), shards), got)
		require.True(t, slices.Equal(got.state, train(t, r, gpu, 1, shards-1).state), "two workers")
	})
}
