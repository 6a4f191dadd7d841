package command

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/cluster/runspec"
	"github.com/metrixml/metrix/recipe"
)

// No worker is replaced that ended for an image which its successor could not load either.
func TestTrainWithABrokenImage(t *testing.T) {
	trains(t)
	w := newWorkspace(t)
	set, err := dataset.Open(w.data, "sop")
	require.NoError(t, err)
	file := set.Train.File(7)
	require.NoError(t, os.WriteFile(file, []byte("no image"), 0o644))
	_, stderr, code, err := execute(NewMetrix(), "train", w.recipe, "--data", w.data, "--out", filepath.Join(w.dir, "run"), "--json")
	require.ErrorContains(t, err, "run tiny has failed")
	require.Regexp(t, "^"+regexp.QuoteMeta(file), err.Error())
	require.Equal(t, cli.ExitFailure, code)
	require.NotContains(t, stderr, "starting a new worker")
}

// What the recipe of a worker does not say is as it was when the run began, perhaps with an earlier version. What it says counts.
func TestAWorkerTakesTheDefaultsOfItsRun(t *testing.T) {
	space, ctx := newWorkspace(t), context.Background()
	_, client := coordinated(t)
	begun, err := recipe.Load(space.recipe, "optimizer.eps=1e-6")
	require.NoError(t, err)
	require.NoError(t, runspec.CreateRun(ctx, client, begun, api.Spec{Run: "tiny"}))
	require.NoError(t, client.Join(ctx, "tiny", api.Member{Worker: "w0"})) // otherwise another recipe could have its name
	for _, set := range [][]string{nil, {"optimizer.eps=1e-7"}} {
		r, err := recipe.Load(space.recipe, set...)
		require.NoError(t, err)
		err = runspec.Join(ctx, client, r, api.Spec{Run: "tiny", MinWorkers: r.Workers}, func(begun *recipe.Recipe) (*recipe.Recipe, error) {
			resumed, _, _, err := recipe.Resolve(space.recipe, set, recipe.Facts{Begun: begun})
			return resumed, err
		})
		if set != nil {
			require.ErrorIs(t, err, api.ErrConflict)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, begun.Hash(), r.Hash())
	}
}
