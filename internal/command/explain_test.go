package command

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipes"
)

// A built-in recipe fits its batches to the data by name and as the file of a checkout, and --explain says where that came from.
func TestExplainABuiltInRecipe(t *testing.T) {
	testenv.Long(t)
	w := newWorkspace(t)
	plan := func() string {
		text, _, _, err := execute(NewMetrix(), "train", "recipes/oml.yaml", "--data", w.data, "--dry-run", "--explain", "--set=model.pretrained=", "--set=model.arch=vit4", "--set=data.size=32")
		require.NoError(t, err)
		return regexp.MustCompile(`(?m)^time .*\n`).ReplaceAllString(text, "") // it is measured
	}
	t.Chdir(w.dir)
	byName := plan()
	require.Regexp(t, `batch.classes +12 +recipes/oml.yaml:\d+, fitted to the data`, byName)
	require.Regexp(t, `seed +42 +recipes/oml.yaml:\d+`, byName)
	require.Regexp(t, `optimizer.ema_decay +0 +default`, byName)
	file, text, _ := recipes.Find("oml")
	require.NoError(t, os.Mkdir("recipes", 0o755))
	require.NoError(t, os.WriteFile(file, text, 0o644))
	require.Contains(t, byName, plan())
}
