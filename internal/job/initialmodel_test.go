package job

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/recipe"
)

func load(t *testing.T, file string, set []string, from string) (*recipe.Recipe, error) {
	q, err := Resolve(t.Context(), Request{File: file, Set: set, From: from, Datasets: new(split.Opener)})
	return q.Recipe, err
}

// Here from the files of a published network.
func TestRecipesGetWhatTheyDoNotSay(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"model.safetensors": "weights", "config.json": `{"architecture": "resnet50", "pretrained_cfg":
		{"input_size": [3, 224, 224], "interpolation": "bicubic", "crop_pct": 0.95, "mean": [0.5, 0.5, 0.5], "std": [0.2, 0.2, 0.2]}}`} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	file := filepath.Join(t.TempDir(), "r.yaml")
	require.NoError(t, os.WriteFile(file, []byte("model: {pretrained: "+dir+"}\ndata: {mean: [0.1, 0.2, 0.3]}"), 0o600))
	r, err := load(t, file, nil, "")
	require.NoError(t, err)
	assert.Equal(t, []any{"resnet50", "residual", 2048, 224, 235, "bicubic", 0.1}, []any{r.Model.Arch, r.Model.Head, r.Model.Dim, r.Data.Size, r.Data.Resize, r.Data.Filter, r.Data.Mean[0]})
	assert.Len(t, r.Model.Parent, 64)

	r, err = load(t, file, []string{"data.size=112", "data.filter=bilinear"}, "")
	require.NoError(t, err)
	assert.Equal(t, []any{112, 118, "bilinear"}, []any{r.Data.Size, r.Data.Resize, r.Data.Filter}, "the same part of the image")

	// Written out, it needs the files no more and means the same.
	require.NoError(t, os.WriteFile(file, r.Canonical(), 0o600))
	require.NoError(t, os.RemoveAll(dir))
	again, err := load(t, file, nil, "")
	require.NoError(t, err)
	assert.Equal(t, r, again)
}

// A recipe that is written out in full stays what it is, also if the name of its weights could be one on huggingface.co.
func TestAFileIsNoPublishedNetwork(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("weights", 0o700))
	require.NoError(t, os.WriteFile("weights/r18.safetensors", []byte("weights"), 0o600))
	r, err := recipe.Parse("r", []byte("model: {arch: resnet18, pretrained: weights/r18.safetensors}"), nil)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile("full.yaml", r.Canonical(), 0o600))
	again, err := load(t, "full.yaml", nil, "")
	require.NoError(t, err)
	assert.Equal(t, r.Hash(), again.Hash())
}

// A recipe that begins from a run of metrix has its network, with the trained embedding layer, and its pixels.
func TestRecipesGetTheNetworkOfARun(t *testing.T) {
	own, err := recipe.Parse("own", []byte("{model: {arch: conv4, width: 8, dim: 6}, data: {size: 32, filter: lanczos}}"), nil)
	require.NoError(t, err)
	network, err := own.NewNetwork()
	require.NoError(t, err)
	tensors := weights.Tensors(network, make([]float32, network.NumParams()), nil)
	m := checkpoint.Manifest{Run: "own", RecipeHash: own.Hash(), Recipe: string(own.Canonical()), Step: 7, Seed: 1}
	path, err := checkpoint.Save(t.TempDir(), m, map[string][]checkpoint.Tensor{"model": tensors}, 1)
	require.NoError(t, err)
	hash, err := checkpoint.Hash(path)
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "r.yaml")
	require.NoError(t, os.WriteFile(file, []byte("train: {steps: 3}"), 0o600))
	for _, r := range []func() (*recipe.Recipe, error){
		func() (*recipe.Recipe, error) {
			return load(t, file, []string{"model.pretrained=" + filepath.Dir(path)}, "")
		},
		func() (*recipe.Recipe, error) { return load(t, file, nil, path) },
	} {
		r, err := r()
		require.NoError(t, err)
		assert.Equal(t, []any{8, 6, 32, "lanczos", path, hash}, []any{r.Model.Width, r.Model.Dim, r.Data.Size, r.Data.Filter, r.Model.Pretrained, r.Model.Parent})
	}
	r, err := load(t, file, []string{"model.arch=resnet18", "data.size=64"}, path)
	require.NoError(t, err, "another architecture is refused only with its weights")
	assert.Equal(t, []any{64, 128, 64}, []any{r.Model.Width, r.Model.Dim, r.Data.Size})
}

// A new run would otherwise draw its own split, and be tested on the parent's training images.
func TestOnlyABegunRunDoesWithoutAnUnreadableParent(t *testing.T) {
	r := recipe.Default()
	m := checkpoint.Manifest{Recipe: string(r.Canonical()), Step: 7}
	path, err := checkpoint.Save(t.TempDir(), m, map[string][]checkpoint.Tensor{"model": nil}, 1)
	require.NoError(t, err)
	// Unlike a lack of permission, a loop of links also stops root.
	file := filepath.Join(path, "model.safetensors")
	require.NoError(t, os.Remove(file))
	require.NoError(t, os.Symlink(file, file))

	p := newPreparation(Request{From: path})
	_, err = p.source(t.Context(), r).Parent()
	require.ErrorIs(t, err, checkpoint.ErrUnreadable)
	_, err = p.parentForKeys(r)
	require.ErrorIs(t, err, checkpoint.ErrUnreadable)

	p.Begun = r
	_, err = p.parentForKeys(r)
	require.NoError(t, err)
	begun := &initialModel{ctx: t.Context(), begun: r, parent: new(split.Parent)}
	_, err = begun.recognisesParent(path, nil)
	require.NoError(t, err)
}
