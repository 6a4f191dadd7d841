package recipe

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"

	"github.com/metrixml/metrix/recipes"
)

// reworded has the values of a recipe in reverse order, with other comments, and extends its base by name.
func reworded(t *testing.T, name string, text []byte) string {
	var reverse func(n *yaml.Node)
	reverse = func(n *yaml.Node) {
		n.HeadComment, n.LineComment, n.FootComment = "", "", ""
		if n.Kind == yaml.MappingNode {
			pairs := slices.Collect(slices.Chunk(n.Content, 2))
			slices.Reverse(pairs)
			n.Content = slices.Concat(pairs...)
		}
		for _, inner := range n.Content {
			reverse(inner)
		}
	}
	root, err := parseRecipe(name, text)
	require.NoError(t, err)
	extends := ""
	if base := takeExtends(root); base != nil {
		file, _, _ := recipes.Find(name + "/../" + base.Value)
		extends = "extends: " + file + "\n"
	}
	reverse(root)
	other, err := yaml.Marshal(root)
	require.NoError(t, err)
	return "# for the cluster\n" + string(other) + extends
}

func loadText(t *testing.T, text string, set ...string) *Recipe {
	r, err := Load(writeRecipes(t, map[string]string{"copy.yaml": text})+"/copy.yaml", set...)
	require.NoError(t, err)
	return r
}

func TestEveryBuiltInRecipeIsRecognisedByItsValues(t *testing.T) {
	for _, name := range recipes.Names() {
		_, text, _ := recipes.Find(name)
		files, err := load(writeRecipes(t, map[string]string{"copy.yaml": reworded(t, name, text)}) + "/copy.yaml")
		require.NoError(t, err)
		require.True(t, files[len(files)-1].builtIn, name)
	}
}

func TestWordingChangesNothingThatARecipeTrains(t *testing.T) {
	const name = "sop/contrastive_xbm"
	_, text, _ := recipes.Find(name)
	want, err := Load(name, "batch.gpus=8")
	require.NoError(t, err)
	require.Equal(t, 512, want.batchSize())
	copied := reworded(t, name, text)
	require.Contains(t, copied, "1e-4")
	for _, other := range []string{copied, strings.Replace(copied, "1e-4", "0.0001", 1), copied + "version: 12"} {
		require.Equal(t, want, loadText(t, other, "batch.gpus=8"))
	}
	own := loadText(t, strings.Replace(copied, "1e-4", "2e-4", 1), "batch.gpus=8")
	require.Equal(t, 64, own.batchSize(), "with another value, it is the user's extension")
}
