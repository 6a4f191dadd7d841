package recipe

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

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

// hasValuesOfVersion9 reports whether that version had a built-in recipe, with the same values.
func hasValuesOfVersion9(t *testing.T, path string) bool {
	name := strings.TrimSuffix(strings.TrimPrefix(path, "recipes/"), ".yaml")
	texts, err := frozen.ReadFile("version9/texts.txt")
	require.NoError(t, err)
	changed, err := fs.Glob(frozen, "version*/"+name+".yaml")
	require.NoError(t, err)
	return len(changed) == 0 && slices.Contains(strings.Fields(string(texts)), name)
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
	require.Equal(t, 512, want.rows())
	copied := reworded(t, name, text)
	require.Contains(t, copied, "1e-4")
	for _, other := range []string{copied, strings.Replace(copied, "1e-4", "0.0001", 1), copied + "version: 12"} {
		require.Equal(t, want, loadText(t, other, "batch.gpus=8"))
	}
	own := loadText(t, strings.Replace(copied, "1e-4", "2e-4", 1), "batch.gpus=8")
	require.Equal(t, 64, own.rows(), "with another value, it is the user's extension")
}

func TestVersion9HasItsOwnBuiltInRecipes(t *testing.T) {
	changed, err := fs.Glob(frozen, "version9/*/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, changed)
	set := []string{"batch.gpus=64", "version=9"}
	for _, path := range changed {
		name := strings.TrimSuffix(strings.TrimPrefix(path, "version9/"), ".yaml")
		text, err := frozen.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, name, nameOfText(text))
		copies := map[string]string{name + ".yaml": string(text), "sop/commented.yaml": string(text) + "# for the cluster\n", "own.yaml": "extends: " + name}
		for _, base := range []string{"rsk.yaml", "base/sop.yaml", "base/resnet50.yaml"} {
			_, text, _ := recipes.Find(base)
			copies[base] = string(text)
		}
		dir := writeRecipes(t, copies)
		want, err := Load(dir+"/"+name+".yaml", set...)
		require.NoError(t, err)
		require.Greater(t, want.rows(), 4000)
		for _, other := range []string{name, dir + "/own.yaml"} {
			got, err := Load(other, set...)
			require.NoError(t, err)
			require.Equal(t, want, got, other)
			resumed, err := LoadFor(want, other, set[0])
			require.NoError(t, err)
			require.Equal(t, want, resumed, other)
		}
		now, err := Load(dir+"/sop/commented.yaml", set[0])
		require.NoError(t, err)
		now.Batch.Spread = want.Batch.Spread // a default of the latest version
		require.Equal(t, want.Batch, now.Batch, "a copy of the earlier file is still built in")
	}
}

func TestVersion9RecognisesOnlyTheSameBytes(t *testing.T) {
	_, text, _ := recipes.Find("sop/contrastive_xbm")
	r := loadText(t, reworded(t, "sop/contrastive_xbm", text), "batch.gpus=8", "version=9")
	require.Equal(t, 64, r.rows())
}

// The release of each version has recorded the hashes of all built-in recipes, under these settings.
func TestEarlierVersionsKeepTheirBuiltInRecipes(t *testing.T) {
	for version, columns := range map[string][]string{
		"version10": {"version=10", "version=10 batch.gpus=8", "version=9", "version=4"},
		"version11": {"version=11", "version=11 batch.gpus=8", "version=11 batch.gpus=64", "version=11 batch.classes=200"},
	} {
		recorded, err := os.ReadFile("testdata/" + version + ".txt")
		require.NoError(t, err)
		for line := range strings.Lines(string(recorded)) {
			want := strings.Fields(line)
			got := want[:1:1]
			for _, set := range columns {
				hash := "refused"
				if r, err := Load(want[0], strings.Fields(set)...); err == nil {
					hash = r.Hash()[:12]
				}
				got = append(got, hash)
			}
			require.Equal(t, want, got, "before a value changes, copy the file into recipe/%s", version)
		}
	}
}

func TestACopyWithALaterChangeIsTheUsersOwnInVersion10(t *testing.T) {
	_, text, _ := recipes.Find("sop/recall_at_k")
	require.EqualValues(t, 1, loadText(t, reworded(t, "sop/recall_at_k", text), "version=10").Loss.Params["by_k"])
	_, text, _ = recipes.Find("sop/normsoftmax")
	require.Equal(t, "no", loadText(t, reworded(t, "sop/normsoftmax", text), "version=10").Batch.Independent, "that release refused this file")
}
