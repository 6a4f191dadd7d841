package command

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/testenv"
)

// searchOnViT is the command of a head search on a small backbone.
func searchOnViT(backbone, data, out string, more ...string) []string {
	return slices.Concat([]string{"train", "features", "--data", data, "--out", out, "--set=model.pretrained=" + backbone, "--set=train.steps=4"}, more)
}

func TestInnerBlocksFromTheSearchToFineTuning(t *testing.T) {
	t.Run("transformer", func(t *testing.T) { followInnerBlocks(t, "arch: vit4, width: 16", "size: 16, resize: 16", 16) })
	t.Run("resnet", func(t *testing.T) { followInnerBlocks(t, "arch: resnet18, width: 8", "size: 64, resize: 64", 64) })
}

func TestInnerBlocksOfEveryFamilyOnEveryEngine(t *testing.T) {
	for family, model := range map[string]string{
		"clip":   "arch: clip_b16, width: 24",
		"siglip": "arch: siglip_b16, width: 24",
		"dinov3": "arch: dinov3_s16, width: 24, registers: 2",
	} {
		for _, engine := range []string{"auto", "xla"} {
			t.Run(family+"/"+engine, func(t *testing.T) {
				if engine == "xla" {
					testenv.Long(t)
					onXLA(t)
				}
				inFolder(t)
				tiled(t, "photos/train/c%02d/%d.png", 0, 6, 0, 5)
				tiled(t, "photos/test/c%02d/%d.png", 0, 6, 5, 7)
				backbone := disturbed(t, model+", head: none, pretrained: elsewhere", "size: 32, resize: 32")
				run := answers[trainReport](t, searchOnViT(backbone, "photos", "run", "--workers=1", "--set=engine.name="+engine,
					"--set=engine.precision=f32", "--set=model.inner_blocks=yes", "--set=model.dim=8", "--set=data.refit=no")...)
				require.True(t, run.Final.Chosen().InnerBlocks)

				embedded := func(model, engine string) []float32 {
					says(t, "embed", model, "photos/test", "--engine", engine, "--out", engine+".npy")
					set, err := vectors.Read(engine + ".npy")
					require.NoError(t, err)
					require.Len(t, set.X, 12*8)
					return set.X
				}
				want := embedded("run", engine)
				says(t, "export", "run", "--out", "run.safetensors")
				t.Setenv("XDG_CACHE_HOME", t.TempDir()) // the reference engine gets no cached features
				require.InDeltaSlice(t, want, embedded("run.safetensors", "gorgonia"), 1e-3)
			})
		}
	}
}

// followInnerBlocks takes a backbone with dim pooled features from a search that chooses its inner blocks to exports and further runs.
func followInnerBlocks(t *testing.T, model, data string, dim int) {
	inFolder(t)
	tiled(t, "photos/train/c%02d/%d.png", 0, 12, 0, 6)
	tiled(t, "photos/test/c%02d/%d.png", 0, 12, 6, 9)
	backbone := disturbed(t, model+", head: none, pretrained: elsewhere", data)
	train := func(out string, more ...string) trainReport {
		return answers[trainReport](t, searchOnViT(backbone, "photos", out, more...)...)
	}
	one := train("one", "--workers=1")
	require.True(t, one.Final.Chosen().InnerBlocks, one.Final.Candidates)
	require.Equal(t, one.ParameterHash, train("two", "--workers=2").ParameterHash)
	require.NoError(t, os.Remove("two/result.json"))
	require.Equal(t, one.ParameterHash, train("two", "--resume").ParameterHash)

	embedded := func(model, out string) []byte {
		says(t, "embed", model, "photos/test", "--out", out)
		vectors, err := os.ReadFile(out)
		require.NoError(t, err)
		return vectors[:128+4*36*dim] // the header and the rows
	}
	says(t, "export", "one", "--out", "one.safetensors")
	require.Equal(t, embedded("one", "run.npy"), embedded("one.safetensors", "export.npy"))

	// A model without inner blocks reads the features that were cached with them.
	plain := train("plain", "--set=model.inner_blocks=no")
	require.Equal(t, plain.Untrained.Metrics, one.Untrained.Metrics)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	require.Equal(t, plain.ParameterHash, train("uncached", "--set=model.inner_blocks=no").ParameterHash)

	tuned := answers[trainReport](t, "train", "photos", "--from", "one", "--out", "tuned", "--set=train.steps=2", "--set=data.refit=no")
	require.Positive(t, tuned.Untrained.Margin, "it begins as the earlier model")
	for _, run := range []string{"one", "tuned"} {
		n, err := trained.Open(t.Context(), run, nil)
		require.NoError(t, err)
		require.Equal(t, "yes", n.Recipe.Model.InnerBlocks)
		require.Equal(t, dim, n.Recipe.Model.Dim)
	}
	again := answers[trainReport](t, "train", "features", "--data", "photos", "--from", "one", "--out", "again", "--set=train.steps=4")
	require.True(t, again.Final.Candidates[2].InnerBlocks, "a new search tries them again")
	says(t, "train", "photos", "--from", "one", "--out", "without", "--set=train.steps=1", "--set=data.refit=no", "--set=model.inner_blocks=no")
}
