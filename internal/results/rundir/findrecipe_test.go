package rundir

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/storage/simstore"
	"github.com/metrixml/metrix/recipe"
)

// Each file is added to those before it.
func TestFindRecipeOnADiskAndInABucket(t *testing.T) {
	resolved := func(name string) []byte {
		r, err := recipe.Load("demo", "name="+name)
		require.NoError(t, err)
		return r.Canonical()
	}
	manifest := func(name string) []byte {
		text, err := json.Marshal(checkpoint.Manifest{Recipe: string(resolved(name))})
		require.NoError(t, err)
		return text
	}
	out := t.TempDir()
	for _, file := range []struct {
		name string
		text []byte
		want string
	}{
		{"recipe.yaml", []byte("name: users\nengine:\n  threads: 1\n"), ""},
		{"refit/checkpoints/step-00000009/manifest.json", manifest("refit"), ""},
		{"best/step-00000001/manifest.json", manifest("best"), "best"},
		{"checkpoints/step-00000003/manifest.json", manifest("newest"), "newest"},
		{"checkpoints/step-00000002/manifest.json", manifest("older"), "newest"},
		{"checkpoints/step-00000004/manifest.json", manifest("damaged")[:300], "newest"},
		{"recipe.yaml", resolved("cut")[:len("version: 11\nname: cut\n")], "newest"},
		{"recipe.yaml", resolved("whole"), "whole"},
	} {
		path := filepath.Join(out, file.name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o777))
		require.NoError(t, os.WriteFile(path, file.text, 0o666))
		for _, address := range []string{out, "file://" + out} {
			r, err := FindRecipe(t.Context(), address)
			require.NoError(t, err)
			require.Equal(t, file.want != "", r != nil, file.name)
			if r != nil {
				require.Equal(t, file.want, r.Name)
			}
		}
	}
}

func TestAStoreThatIsAwayMayHaveARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := simstore.New(simstore.Amazon(), 1).Client("")
		client.Fail(simstore.Unavailable, time.Hour)
		_, err := FindRecipe(client.Context(t.Context()), "sim://bucket/run")
		require.ErrorIs(t, err, bucket.ErrAway)
	})
}
