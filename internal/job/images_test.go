package job

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/event"
)

// What can stand for a recipe is told apart: images of this folder, a file, and a recipe of the program.
func TestWhatTrainTakes(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, dataset.Synth(t.Context(), "icons", dataset.SynthConfig{Classes: 2, Images: 3, Side: 16, Seed: 1}))
	require.NoError(t, os.Mkdir("one", 0o755))
	image, err := filepath.Glob("icons/*/*.[Jj][Pp][Gg]")
	require.NoError(t, err)
	require.NoError(t, os.Link(image[0], "one/picture.jpg"))
	require.NoError(t, os.MkdirAll("done/checkpoints", 0o755))
	require.NoError(t, os.WriteFile("demo", []byte("name: own"), 0o644))
	take := func(arg, data string) (p *preparation, said string, err error) {
		p = newPreparation(Request{File: arg, Data: data, Datasets: new(split.Opener), Events: func(e event.Event) { said = e.Line() }})
		err = p.takeImages(t.Context())
		return p, said, err
	}
	for arg, want := range map[string]string{"icons": featuresRecipe, "icons/": featuresRecipe, "demo": "demo", "glyphs": "glyphs", "recipes/icons.yaml": "recipes/icons.yaml"} {
		p, _, err := take(arg, "")
		require.NoError(t, err)
		require.Equal(t, want, p.File)
		require.Equal(t, want == featuresRecipe, p.Data == arg)
	}
	for arg, want := range map[string]string{"icons": "recipes/icons.yaml is the recipe", "glyphs": "recipes/glyphs.yaml", "demo": "^$"} {
		_, said, _ := take(arg, "")
		require.Regexp(t, want, said)
	}
	_, _, err = take("one", "")
	require.ErrorContains(t, err, "metrix embed facebook/dinov2-small one --out one.npy")
	_, _, err = take("done", "")
	require.ErrorContains(t, err, "--resume")
	_, _, err = take("icons", "icons")
	require.ErrorContains(t, err, "--data")
	for file, text := range map[string]string{"a.jsonl": "{}\n{}", "a.json": " [{}]", "a.arrow": "ARROW1\x00\x00", "a.npy": "\x93NUMPY\x01\x00", "recipe.json": "{}",
		"train.txt": "a b.jpg 0\n", "recipe.txt": "name: a\n", "commas.txt": "a.jpg,0\n", "paths": "a.jpg\n", "recipe.cfg": "# for a.jpg\nname: a\n"} {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
		require.Equal(t, !strings.HasPrefix(file, "recipe"), IsImages(file), file)
	}
	for path, want := range map[string]string{"Fotos für Shop 2024": "Fotos-f-r-Shop-2024", "写真": "images", "a/b.csv": "b"} {
		require.Equal(t, want, RunName(path))
	}
}
