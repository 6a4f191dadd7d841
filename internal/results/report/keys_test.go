package report

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/recipe"
)

func TestDifferencesShowKeysOutsideTheHash(t *testing.T) {
	ran := func(out string, overrides ...string) StoredRun {
		r, err := recipe.Load("demo", overrides...)
		require.NoError(t, err)
		return StoredRun{Name: "run", out: out, Recipe: r}
	}
	header := []string{"key", "run", "run"}
	require.Nil(t, Differences("key", []StoredRun{ran("a"), ran("b", "workers=2")}))
	require.Equal(t, [][]string{header, {"data.label", `""`, "brand"}, {"data.refit", "auto", "no"}},
		Differences("key", []StoredRun{ran("a"), ran("b", "data.label=brand", "data.refit=no")}))
	require.Nil(t, Differences("key", []StoredRun{ran(rundir.Twin("a"), "data.refit=no"), ran("a")}), "a twin is never refitted")
}
