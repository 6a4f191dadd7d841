package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/eval/featurecache"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// At 64 pixels, the last feature map of a ResNet differs from the pooled features that a run caches.
func TestTheCacheOfARunNeverChangesAPretrainedModel(t *testing.T) {
	for isa, precision := range map[string]string{hasBF16: "bf16", onlyAVX2: "f32"} {
		t.Run(precision, func(t *testing.T) {
			withBF16(t)
			config := `{"architecture": "resnet18", "pretrained_cfg": {"input_size": [3, 64, 64], "mean": [0.5, 0.5, 0.5], "std": [0.2, 0.2, 0.2]}}`
			require.NoError(t, os.WriteFile("net/config.json", []byte(config), 0o644))
			embedded := func(file string) []float32 {
				computesIn(t, precision, isa, "embed", "net", "photos", "--out", file)
				set, err := vectors.Read(file)
				require.NoError(t, err)
				return set.X
			}
			cached := func() int {
				files, err := filepath.Glob(filepath.Join(featurecache.Folder(), "*", "*"))
				require.NoError(t, err)
				return len(files)
			}
			n, err := trained.Open(t.Context(), "net", nil)
			require.NoError(t, err)
			computesIn(t, precision, isa, "train", "photos", "--model", "net", "--out", "run", "--set=data.refit=no",
				"--set=model.search=whitening", "--set=model.pool=mean", "--set=data.decoder="+n.Recipe.Data.Decoder)
			ofRun := cached()
			tiled(t, "photos/%d/%d.png", 0, 1, 7, 8)
			first := embedded("first.npy")
			require.Equal(t, precision == "bf16", cached() > ofRun, "only the kernels of bf16 are those of the run")
			second := embedded("second.npy")
			require.NoError(t, os.RemoveAll(featurecache.Folder()))
			cold := embedded("cold.npy")
			require.Equal(t, cold, first)
			require.Equal(t, cold, second)
		})
	}
}

func TestARunOfTheLibraryStoresItsInstructionSet(t *testing.T) {
	withBF16(t)
	require.NoError(t, os.WriteFile("tiny.yaml", []byte(tinyRecipe), 0o644))
	set := []string{"train.steps=1", "batch.classes=4", "data.refit=no"}
	_, err := Library{Recipe: "tiny.yaml", Data: "photos", Out: "run", Set: set}.Train(t.Context())
	require.NoError(t, err)
	r, err := rundir.Begun("run")
	require.NoError(t, err)
	require.Equal(t, "avx512_core", r.Engine.ISA)
}
