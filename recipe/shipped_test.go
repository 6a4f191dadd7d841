package recipe

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/recipes"
)

// shipped returns the recipes of the project, as paths from its root. Those in recipes/base are only extended.
func shipped(t *testing.T) (found []string) {
	t.Helper()
	for _, pattern := range []string{"*.yaml", "*/*.yaml"} {
		paths, err := filepath.Glob("../recipes/" + pattern)
		require.NoError(t, err)
		for _, path := range paths {
			if path = strings.TrimPrefix(path, "../"); !strings.HasPrefix(path, "recipes/base/") {
				found = append(found, path)
			}
		}
	}
	require.Greater(t, len(found), 50)
	return found
}

// header returns the comment that a file starts with, as one line without '#'.
func header(t *testing.T, path string) string {
	t.Helper()
	src, err := os.ReadFile("../" + path)
	require.NoError(t, err)
	var words []string
	for line := range strings.Lines(string(src)) {
		require.LessOrEqual(t, len(line), 101, line)
		if text, ok := strings.CutPrefix(line, "#"); ok {
			words = append(words, strings.Fields(text)...)
		}
	}
	return strings.Join(words, " ")
}

// Every recipe is valid, is named after its file, and its header has its purpose and its command.
func TestShippedRecipes(t *testing.T) {
	for _, path := range shipped(t) {
		t.Run(path, func(t *testing.T) {
			r, err := Load("../" + path)
			require.NoError(t, err)
			name := strings.TrimSuffix(strings.TrimPrefix(path, "recipes/"), ".yaml")
			require.Equal(t, strings.ReplaceAll(name, "/", "_"), r.Name)
			require.Empty(t, r.Advice())
			head := header(t, path)
			for _, part := range []string{"Trains: ", "Command: metrix train " + path} {
				require.Contains(t, head, part)
			}
		})
	}
}

// The headers of the paper's experiments give recall that grows with K, and more of it with mixing than without.
func TestPublishedScoresArePlausible(t *testing.T) {
	recall := func(path string) float64 {
		var k [3]int
		var r [3]float64
		_, score, _ := strings.Cut(header(t, path), "Score: ")
		_, err := fmt.Sscanf(score, "R@%d %f, R@%d %f, R@%d %f published", &k[0], &r[0], &k[1], &r[1], &k[2], &r[2])
		require.NoError(t, err, path)
		require.True(t, k[0] == 1 && k[1] > 1 && k[2] > k[1], "%s: %v", path, k)
		require.True(t, 60 < r[0] && r[0] < r[1] && r[1] <= r[2] && r[2] < 100, "%s: %v", path, r)
		return r[0]
	}
	for _, path := range shipped(t) {
		if experiment, _, mixed := strings.Cut(path, "_metrix_"); mixed {
			require.Greater(t, recall(path), recall(experiment+"_baseline.yaml"), path)
		}
	}
}

// The recipes of this folder are in the program, under their names and under the paths that they have here, with those
// that they extend. A file that is there comes first.
func TestRecipesAreInTheProgram(t *testing.T) {
	want, err := Load("../recipes/cub/contrastive_baseline.yaml")
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	for _, path := range []string{"cub/contrastive_baseline", "recipes/cub/contrastive_baseline.yaml"} {
		got, err := Load(path)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	for _, name := range recipes.Names() {
		_, err := Load(name)
		require.NoError(t, err)
	}
	require.NoError(t, os.Mkdir("icons", 0o755))
	_, err = Load("icons")
	require.NoError(t, err, "a folder is no recipe")
	_, err = Load("iconz")
	require.ErrorContains(t, err, "did you mean icons?")
	require.ErrorContains(t, err, "demo, ")
	require.NoError(t, os.WriteFile("demo", []byte("name: own"), 0o644))
	own, err := Load("demo")
	require.NoError(t, err)
	require.Equal(t, "own", own.Name)
}

// The authors give the settings of the baseline for these rows.
func TestMixupRecipesTrainAsTheirBaselines(t *testing.T) {
	for _, name := range recipes.Names() {
		if experiment, _, mixed := strings.Cut(name, "_metrix_"); mixed && !strings.HasPrefix(name, "cub/") && !strings.Contains(name, "contrastive") {
			r, err := Load(name)
			require.NoError(t, err)
			baseline, err := Load(experiment + "_baseline")
			require.NoError(t, err)
			r.Name, r.Mix = baseline.Name, baseline.Mix
			require.Empty(t, r.Changes(baseline), name)
		}
	}
}
