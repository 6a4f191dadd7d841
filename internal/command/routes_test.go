package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/rundir"
)

// Equal resolved recipes train equal parameters, whichever way leads to them. The larger batch makes several keys follow it.
func TestEveryRouteTrainsTheSameParameters(t *testing.T) {
	w := newWorkspace(t)
	set := []string{"--set", "batch.classes=12", "--set", "optimizer.lr=0.002", "--set", "train.steps=6", "--set", "seed=1"}
	first := filepath.Join(w.dir, "overridden")
	want := w.train(t, append(set, "--out", first)...)

	extended, resolved := w, w
	extended.recipe = filepath.Join(w.dir, "child.yaml")
	resolved.recipe = filepath.Join(first, "recipe.yaml")
	text := "extends: tiny.yaml\nseed: 1\nbatch: {classes: 12}\noptimizer: {lr: 0.002}\ntrain: {steps: 6}"
	require.NoError(t, os.WriteFile(extended.recipe, []byte(text), 0o644))
	for name, route := range map[string]workspace{"extended": extended, "resolved": resolved} {
		got := route.train(t, "--out", filepath.Join(w.dir, name))
		require.Equal(t, want.Recipe, got.Recipe, name)
		require.Equal(t, want.ParameterHash, got.ParameterHash, name)
	}

	table, _, err := w.sweep(t, filepath.Join(w.dir, "sweep"), "--seeds", "1", "--grid", "batch.classes=12", "--grid", "optimizer.lr=0.002")
	require.NoError(t, err)
	require.Equal(t, want.ParameterHash, table.Rows[0].Runs[0].ParameterHash, "a sweep")

	out := filepath.Join(w.dir, "standalone")
	cluster := startByHand(t, w, 1)
	require.NoError(t, cluster.worker("w0", out, append(set, "--min-workers", "1")...).Wait())
	result, err := rundir.ReadResult(out)
	require.NoError(t, err)
	require.Equal(t, want.ParameterHash, result.ParameterHash, "a standalone worker")
}
