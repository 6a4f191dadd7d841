package recipe

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func resume(t *testing.T, begun *Recipe, path string, set ...string) *Recipe {
	t.Helper()
	r, _, _, err := Resolve(path, set, Facts{Begun: begun})
	require.NoError(t, err)
	return r
}

func TestAResumePrefersTheRunsValuesToThoseOfABuiltInRecipe(t *testing.T) {
	begun, err := Load("finetune", "loss.form=triplet", "train.epochs=3", "data.augment.flip=0")
	require.NoError(t, err)
	require.Empty(t, resume(t, begun, "finetune").Changes(begun))
	require.Equal(t, []string{"schedule.name is constant instead of cosine"}, resume(t, begun, "finetune", "schedule.name=constant").Hindrances(begun))
	require.Contains(t, resume(t, begun, "features").Hindrances(begun), "name is features instead of finetune")
}

func TestAResumeDoesNotScaleAStatedValueThatTheRunHasToo(t *testing.T) {
	path := filepath.Join(writeRecipes(t, map[string]string{"r.yaml": "optimizer: {lr_batch_size: 64, ema_decay: 0.99}"}), "r.yaml")
	begun, err := Load(path, "batch.classes=64")
	require.NoError(t, err)
	require.NotEqual(t, 0.99, begun.Optimizer.Average)
	begun.Optimizer.Average = 0.99 // as stored by a release that did not scale the EMA decay
	require.Empty(t, resume(t, begun, path, "batch.classes=64").Changes(begun))
}

func TestAResolvedRecipeWithItsOwnKeysYieldsTheOthersToTheRun(t *testing.T) {
	submitted, origins, _, err := Resolve("finetune", []string{"optimizer.lr=0.002", "workers=2"}, Facts{})
	require.NoError(t, err)
	path := filepath.Join(writeRecipes(t, map[string]string{"pod.yaml": string(submitted.Canonical()) + OwnKeys(origins)}), "pod.yaml")
	require.Equal(t, submitted.Canonical(), resume(t, nil, path).Canonical())

	begun, err := Load("finetune", "optimizer.lr=0.003", "loss.form=triplet", "data.augment.flip=0")
	require.NoError(t, err)
	resumed := resume(t, begun, path)
	require.Equal(t, []string{"optimizer.lr is 0.002 instead of 0.003"}, resumed.Changes(begun))
	require.Equal(t, 2, resumed.Workers)
}
