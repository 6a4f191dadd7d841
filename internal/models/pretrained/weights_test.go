package pretrained

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/model"
)

func conv4(t *testing.T) []checkpoint.Tensor {
	n, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 2})
	require.NoError(t, err)
	params, buffers := make([]float32, n.NumParams()), make([]float32, n.NumBuffers())
	n.Init(params, buffers, 1)
	return weights.Tensors(n, params, buffers)
}

func safetensors(t *testing.T, tensors []checkpoint.Tensor) string {
	var file strings.Builder
	require.NoError(t, checkpoint.WriteTensors(&file, tensors))
	return file.String()
}

func TestShardedWeights(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	want := conv4(t)
	const index = "model.safetensors.index.json"
	all := files{
		index:           `{"weight_map": {"a": "2.safetensors", "b": "1.safetensors", "c": "2.safetensors"}}`,
		"1.safetensors": safetensors(t, want[:3]), "2.safetensors": safetensors(t, want[3:]),
	}
	load := func(name, hash string) (string, []checkpoint.Tensor, error) {
		n, err := Find(t.Context(), name, nil)
		if err != nil {
			return "", nil, err
		}
		tensors, err := n.Tensors(t.Context(), hash)
		return n.SHA256, tensors, err
	}
	dir, hash := write(t, all), ""
	for _, name := range []string{dir, filepath.Join(dir, index), "file://" + dir} {
		sum, got, err := load(name, hash)
		require.NoError(t, err)
		assert.ElementsMatch(t, want, got)
		hash = sum
	}

	all["2.safetensors"] = safetensors(t, want[2:])
	_, _, err := load(write(t, all), hash)
	assert.ErrorContains(t, err, "not those with which the run began")
	_, _, err = load(write(t, all), "")
	assert.ErrorContains(t, err, "is in both")
	all["2.safetensors"] = ""
	_, _, err = load(write(t, all), "")
	assert.ErrorContains(t, err, "lacks the shard 2.safetensors")
	_, _, err = load(write(t, files{index: `{"weight_map": {"a": "../b"}}`}), "")
	assert.ErrorContains(t, err, "is no file beside it")
}

const commit = "0123456789abcdef0123456789abcdef01234567"

// publish serves files as the model a/net, and returns its folder in an empty cache.
func publish(t *testing.T, all files) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Repo-Commit", commit)
		text := all[path.Base(r.URL.Path)]
		if text == "" {
			w.Header().Set("X-Error-Code", "EntryNotFound")
			w.WriteHeader(http.StatusNotFound)
			return
		}
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, sha256.Sum256([]byte(text))))
		_, _ = w.Write([]byte(text))
	}))
	t.Cleanup(s.Close)
	cache := t.TempDir()
	for variable, value := range map[string]string{"HF_ENDPOINT": s.URL, "HF_HUB_CACHE": cache, "HF_HUB_OFFLINE": "", "TRANSFORMERS_OFFLINE": "", "HF_TOKEN": "none"} {
		t.Setenv(variable, value)
	}
	return filepath.Join(cache, "models--a--net")
}

func TestNamesOnTheHub(t *testing.T) {
	publish(t, files{"open_clip_config.json": openCLIPSigLIP, "open_clip_model.safetensors": "weights"})
	for _, name := range []string{"a/net", "hf-hub:a/net", "https://huggingface.co/a/net"} {
		n, err := Find(t.Context(), name, nil)
		require.NoError(t, err)
		r, err := n.Recipe(t.Context())
		require.NoError(t, err)
		assert.Equal(t, []string{"a/net@" + commit, "siglip_b16"}, []string{r.Model.Pretrained, r.Model.Arch})
		assert.True(t, Shared(name))
	}
}

func TestWeightsOfARefusedModelAreNotFetched(t *testing.T) {
	cache := publish(t, files{"config.json": `{"model_type": "swin"}`, "model.safetensors": "weights"})
	_, _, err := settingsOf(t.Context(), "a/net")
	require.ErrorContains(t, err, "swin")
	assert.NoFileExists(t, filepath.Join(cache, "snapshots", commit, "model.safetensors"))

	n, err := Find(t.Context(), "a/net", nil) // a worker whose recipe has model.arch does the same
	require.NoError(t, err)
	_, err = n.Tensors(t.Context(), "")
	assert.ErrorContains(t, err, "neither a safetensors file")
}

// `hf download` leaves no marks for the files that a model does not have.
func TestOfflineWithTheCacheOfPython(t *testing.T) {
	cache := publish(t, nil)
	t.Setenv("HF_HUB_OFFLINE", "1")
	snapshot := filepath.Join(cache, "snapshots", commit)
	all := transformers("vit", "", `{"size": 64}`)
	all["pytorch_model.bin"] = "weights"
	require.NoError(t, os.CopyFS(snapshot, os.DirFS(write(t, all))))
	require.NoError(t, os.CopyFS(filepath.Join(cache, "refs"), os.DirFS(write(t, files{"main": commit}))))
	settings, _, err := settingsOf(t.Context(), "a/net")
	require.NoError(t, err)
	assert.Contains(t, settings, "data.size=64")

	require.NoError(t, os.Remove(filepath.Join(snapshot, "preprocessor_config.json")))
	_, _, err = settingsOf(t.Context(), "a/net")
	assert.ErrorIs(t, err, hub.ErrNotCached, "what the server may know is not guessed")
}

func TestAWrongMarkInTheCacheCausesNoGuess(t *testing.T) {
	all := transformers("vit", "", `{"size": 64}`)
	all["model.safetensors"] = "weights"
	marks := filepath.Join(publish(t, all), ".no_exist", commit)
	require.NoError(t, os.CopyFS(marks, os.DirFS(write(t, files{"preprocessor_config.json": " "}))))
	settings, _, err := settingsOf(t.Context(), "a/net")
	require.NoError(t, err)
	assert.Contains(t, settings, "data.size=64")
}
