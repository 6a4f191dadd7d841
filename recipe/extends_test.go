package recipe

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// writeRecipes makes a folder of recipes and returns it.
func writeRecipes(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return dir
}

// A recipe that extends others is the recipe in which everything is written out.
func TestExtends(t *testing.T) {
	dir := writeRecipes(t, map[string]string{
		"a.yaml":      "seed: 4\ndata: {size: 64, augment: {flip: 0}}\nloss: {params: {beta: 3}}",
		"base/b.yaml": "extends: ../a.yaml\nname: b\ndata: {resize: 70}\neval: {recall: [1, 2]}",
		"sop/c.yaml":  "name: c\ndata:\n  augment: {color: 0.5}\nloss: {form: contrastive, params: {margin: 0.4}}\neval: {recall: [5]}\nextends: ../base/b.yaml",
	})
	got, err := Load(dir+"/sop/c.yaml", "seed=5")
	require.NoError(t, err)
	want, err := Parse("whole", []byte(`
name: c
seed: 5
data: {size: 64, resize: 70, augment: {flip: 0, color: 0.5}}
loss: {form: contrastive, params: {margin: 0.4}}
eval: {recall: [5]}
`), nil)
	require.NoError(t, err)
	require.Equal(t, want, got)
}

// Errors name the file and the line that a value comes from.
func TestExtendsErrors(t *testing.T) {
	dir := writeRecipes(t, map[string]string{
		"base.yaml":    "name: b\n\nbatch: {classes: 12}\n",
		"wrong.yaml":   "seed: 1\noptimizer: {lr: fast}\n",
		"child.yaml":   "seed: 1\nextends: wrong.yaml\n",
		"rule.yaml":    "extends: base.yaml\nbatch:\n  shards: 5\n",
		"type.yaml":    "extends: base.yaml\nbatch: 3\n",
		"missing.yaml": "seed: 1\nextends: no/such.yaml\n",
		"list.yaml":    "extends: [base.yaml]\n",
		"empty.yaml":   "extends:\n",
		"circle.yaml":  "\nextends: ./circle.yaml\n",
	})
	for file, want := range map[string]string{
		"child.yaml":   "/wrong.yaml:2: optimizer.lr is fast; it must be a number",
		"rule.yaml":    "/rule.yaml:3: batch.shards is 5; it must divide batch.classes, which is 12",
		"type.yaml":    "/type.yaml:2: batch must be a mapping",
		"missing.yaml": "/missing.yaml:2: open " + dir + "/no/such.yaml: no such file",
		"list.yaml":    "/list.yaml:1: extends is [base.yaml]; it must be the path of a recipe, relative to this file",
		"empty.yaml":   "/empty.yaml:1: extends is nothing; it must be",
		"circle.yaml":  "/circle.yaml:2: extends is circular",
	} {
		_, err := Load(filepath.Join(dir, file))
		require.ErrorContains(t, err, dir+want)
	}
}

func TestTheParametersOfALossAreMerged(t *testing.T) {
	for set, want := range map[string]map[string]float64{
		"loss.params.margin=0.6": {"beta": 17.97, "gamma": 75.66, "margin": 0.6, "miner": 1, "epsilon": 0.39},
		"loss.params={}":         {"beta": 2, "gamma": 50, "margin": 0.5},
		"loss.form=supcon":       {},
	} {
		r, err := Load("sop/multi_similarity_baseline", set)
		require.NoError(t, err)
		require.Equal(t, want, r.Loss.Params, set)
	}
}
