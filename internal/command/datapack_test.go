package command

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/results/scoring"
)

// runPack runs `metrix data pack` in this process.
func runPack(ctx context.Context, args ...string) (string, error) {
	var out bytes.Buffer
	cmd := newDataPack()
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(args)
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	err := cmd.ExecuteContext(ctx)
	return out.String(), err
}

func TestDataPack(t *testing.T) {
	dir := t.TempDir()
	files, pack := filepath.Join(dir, "files"), filepath.Join(dir, "pack")
	require.NoError(t, dataset.Synth(t.Context(), files, dataset.SynthConfig{Classes: 2, Images: 3, Side: 32, Seed: 1}))
	out, err := runPack(t.Context(), files, pack, "--side", "24")
	require.NoError(t, err)
	require.Contains(t, out, "data.store: 24 and data.decoder: go")
	set, err := dataset.Open(pack, "auto")
	require.NoError(t, err)
	made, packed := set.Packed()
	require.True(t, packed)
	require.Equal(t, dataset.Delivery{Store: 24, Decoder: dataset.DecoderGo, ExifRotation: dataset.RotationOff}, made)
	require.NoError(t, set.Close())

	_, err = runPack(t.Context(), files, pack)
	require.ErrorContains(t, err, "already exists; remove it or give another folder")
	for want, args := range map[string][]string{
		"store is -1":            {files, pack + "2", "--side", "-1"},
		`unknown decoder "fast"`: {files, pack + "2", "--decoder", "fast"},
		"does not exist":         {filepath.Join(dir, "none"), pack + "2"},
		"is a pack already":      {pack, pack + "2"},
	} {
		_, err := runPack(t.Context(), args...)
		require.ErrorContains(t, err, want)
		require.Equal(t, cli.ExitUsage, cli.ExitCode(err), want)
	}
	set, err = dataset.Open(files, "auto")
	require.NoError(t, err)
	require.NoError(t, os.Truncate(set.Test.File(0), 200))
	_, err = runPack(t.Context(), files, pack+"2")
	require.ErrorContains(t, err, "`metrix data verify` lists all such files")
	require.NoDirExists(t, pack+"2")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = runPack(ctx, files, pack+"2")
	require.Equal(t, cli.ExitInterrupted, cli.ExitCode(err))
}

// The score of a dataset in a combined pack is the one that the same model gets on that dataset alone.
func TestEachDatasetOfAPackHasItsOwnGalleryAndScore(t *testing.T) {
	inFolder(t)
	tiled(t, "new/train/%d/%d.png", 0, 4, 0, 3)
	tiled(t, "new/test/%d/%d.png", 4, 8, 0, 3)
	tiled(t, "known/train/%d/%d.png", 2, 7, 3, 6)
	tiled(t, "known/test/%d/%d.png", 2, 7, 6, 8)
	tiled(t, "reid/train/%d/%d.png", 0, 4, 8, 11)
	tiled(t, "reid/query/%d/%d.png", 4, 8, 8, 9)
	tiled(t, "reid/gallery/%d/%d.png", 4, 8, 9, 11)
	const recipe = `name: t
data: {size: 16, resize: 16}
model: {arch: conv4, width: 8, dim: 16, norm: group}
batch: {classes: 4, images: 2, shards: 1}
mix: {level: none}
train: {steps: 1, eval_every_epochs: 0}
`
	require.NoError(t, os.WriteFile("r.yaml", []byte(recipe), 0o600))
	for _, other := range []string{"known", "reid"} {
		pack, run := other+".pack", other+".run"
		says(t, "data", "pack", other, "new", pack)
		trained := answers[trainReport](t, "train", "r.yaml", "--data", pack, "--out", run)
		together := answers[scores](t, "eval", run, pack).Datasets
		require.Len(t, together, 2)
		for k, name := range slices.Sorted(slices.Values([]string{other, "new"})) {
			args := []string{"eval", run, name, "--split", "test"}
			if name == "known" { // Its gallery is its training split.
				says(t, "embed", run, "known/train", "--out", "known.npy")
				args = append(args, "--index", "known.npy")
			}
			alone := answers[scores](t, args...).Metrics
			for _, got := range []scoring.DatasetScores{trained.Tested.Datasets[k], together[k]} {
				require.Equal(t, name, got.Name)
				require.Equal(t, alone.Queries, got.Metrics.Queries, name)
				require.Equal(t, alone.MAPAtR, got.Metrics.MAPAtR, name)
			}
		}
	}
}

// The rows of an index are in the order of the table, and include images without a label. Each row is found again in the pack.
func TestIndexOfAPackShowsEveryRow(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/%d-%d.png", 0, 3, 0, 1)
	require.NoError(t, os.WriteFile("t.csv", []byte("path,label,size\nphotos/2-0.png,,1\nphotos/1-0.png,b,2\nphotos/0-0.png,a,3\n"), 0o600))
	says(t, "data", "pack", "t.csv", "pack")
	images, err := serve.OpenImages(&vectors.Table{Data: "pack", Paths: []string{"2-0.png", "1-0.png", "other.png"}, Reading: &vectors.Reading{Found: dataset.LayoutPack}})
	require.NoError(t, err)
	defer images.Close()
	for row, file := range []string{"photos/2-0.png", "photos/1-0.png"} {
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		want, err := images.Decode(data)
		require.NoError(t, err)
		got, err := images.Image(row)
		require.NoError(t, err)
		require.Equal(t, want.Pix, got.Pix)
	}
	_, err = images.Image(2)
	require.ErrorContains(t, err, "another pack")
}
