package command

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
)

func TestAnIndexAndItsQueriesMaySpellAClassDifferently(t *testing.T) {
	network, _ := savedNetwork(t)
	inFolder(t)
	tiled(t, "shelf/Ka\u0308se%d/%d.png", 0, 3, 0, 2)
	tiled(t, "new/K\u00e4se%d/%d.png", 0, 3, 2, 4)
	for _, folder := range []string{"shelf", "new"} {
		says(t, "embed", network, folder, "--out", folder+".npy")
	}
	type scores struct{ Metrics struct{ Queries int } }
	for queries, index := range map[string]string{"new": "shelf.npy", "shelf": "new.npy"} {
		require.Equal(t, 6, answers[scores](t, "eval", network, queries, "--index", index).Metrics.Queries)
		require.Equal(t, 6, answers[scores](t, "eval", "--embeddings", queries+".npy", "--gallery", index).Metrics.Queries)
	}
}

func TestEvalInAnIndexNamesSimilarLabelsOnce(t *testing.T) {
	network, _ := savedNetwork(t)
	inFolder(t)
	tiled(t, "shelf/red_tea%d/%d.png", 0, 2, 0, 2)
	tiled(t, "shelf/red-tea%d/%d.png", 0, 2, 2, 4)
	says(t, "data", "pack", "shelf", "packed")
	says(t, "embed", network, "shelf", "--out", "shelf.npy")
	for _, queries := range []string{"shelf", "packed"} {
		_, notes, _, err := execute(NewMetrix(), "eval", network, queries, "--index", "shelf.npy", "--split", "all")
		require.NoError(t, err)
		require.Equal(t, 1, strings.Count(notes, "labels that differ only by case"), notes)
	}
}

func TestEvalInAnIndexCountsWhatSearchAnswers(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 12, 0, 8)
	tiled(t, "new/c%02d/%d.png", 0, 14, 8, 12)
	train := append([]string{"train", "photos", "--out", "run"}, tinyBackbone...)
	require.Regexp(t, "hold only for images like them.*metrix eval .* --index", says(t, train...))
	says(t, "embed", "run", "photos", "--out", "index.npy")
	require.Regexp(t, "gallery: .*each other.*--index", says(t, "eval", "run", "new"))
	path, _, _, err := rundir.Checkpoint("run")
	require.NoError(t, err)
	hash, err := checkpoint.Hash(path)
	require.NoError(t, err)

	require.NoError(t, errors.Join(os.CopyFS("both", os.DirFS("photos")), os.CopyFS("both", os.DirFS("new"))))
	says(t, "embed", "run", "both", "--out", "both.npy")
	leftOut := answers[indexReport](t, "eval", "run", "new", "--index", "both.npy", "--calibrate")
	e := answers[indexReport](t, "eval", "run", "new", "--index", "index.npy", "--calibrate")
	require.InDelta(t, e.Errors.Threshold, leftOut.Errors.Threshold, 1e-5, "a calibration leaves its queries out of the index")
	require.Equal(t, e.Strangers, leftOut.Strangers)
	files, err := filepath.Glob("new/*/*")
	require.NoError(t, err)
	var correct, rejected, accepted int
	for _, f := range answers[serve.Results](t, append([]string{"search", "run", "--index", "index.npy", "--top", "1"}, files...)...).Results {
		p, class := f.Prediction, filepath.Base(filepath.Dir(f.Picture))
		require.Equal(t, e.Errors.Threshold, *p.Threshold)
		if p.Nearest == class {
			correct++
		}
		if stranger := class >= "c12"; stranger && p.Class != nil {
			accepted++
		} else if !stranger && p.Class == nil {
			rejected++
		}
	}
	require.Equal(t, []int{correct, 48, rejected, accepted, 8}, []int{e.Accuracy.Count, e.Accuracy.Of, e.Errors.Rejected.Count, e.Errors.Accepted.Count, e.Errors.Accepted.Of})
	require.Positive(t, rejected)
	after, err := checkpoint.Hash(path)
	require.NoError(t, err)
	require.Equal(t, hash, after, "runs that began from the checkpoint still know it")
	require.Contains(t, says(t, "eval", "run", "photos", "--index", "index.npy", "--split", "all"), "96 of the 96 queries are in the index themselves")

	delivered := func() *trained.Network {
		says(t, "export", "run", "--out", "m.safetensors", "--force")
		n, err := trained.Open(t.Context(), "m.safetensors", nil)
		require.NoError(t, err)
		return n
	}
	require.Contains(t, says(t, append(train, "--resume")...), fmt.Sprintf("search and serve use %.4f", e.Errors.Threshold))
	page, err := os.ReadFile(rundir.ReportFile("run"))
	require.NoError(t, err)
	require.Contains(t, string(page), fmt.Sprintf("%.3f, which was calibrated after training on the queries of", e.Errors.Threshold))
	require.Equal(t, e.Errors.Threshold, *delivered().Threshold(), "a repeated command keeps the calibration")
	require.NotContains(t, says(t, append(train, "--resume", "--set", "eval.threshold=0.987", "--set", "eval.recall=[1, 3]")...), "--calibrate has stored")
	n := delivered()
	require.Equal(t, 0.987, *n.Threshold())
	require.Contains(t, n.Manifest.Recipe, "prediction: local_mean")
	require.Len(t, answers[evalReport](t, "eval", "run", "new").Metrics.Recall, 2)
	require.Contains(t, refusal(t, "eval", "m.safetensors", "new", "--index", "index.npy", "--calibrate"), "cannot store a threshold")
}

func TestARateThatTheQueriesCannotShowIsMarked(t *testing.T) {
	file := writeEmbeddings(t, embeddingsOf(2, 1, 0, 0.8, 0.6, 0, 1, -0.6, 0.8), labelsOf(0, 0, 1, 1))
	points := evaluateEmbeddings(t, file, "--far", "0.24,0.25").TARAtFAR
	require.Equal(t, []bool{true, true, false, false}, []bool{points[0].TooFewPairs, points[0].TooFewQueries, points[1].TooFewPairs, points[1].TooFewQueries})
	require.Regexp(t, `(?s)0.24 +- +- +- +-\s.*1 in 4 for pairs, or 1 in 4 for searches`, says(t, "eval", "--embeddings", file, "--far", "0.24"))
}

func TestAnExportAndItsRunShareTheirIndexes(t *testing.T) {
	inFolder(t)
	tiled(t, "photos/c%02d/%d.png", 0, 3, 0, 3)
	run := disturbed(t, "arch: vit4, width: 32, lora: 2, pretrained: elsewhere, head: linear, dim: 8", "size: 32, filter: bilinear")
	says(t, "export", run, "--out", "m.safetensors")
	says(t, "export", run, "--out", "folder", "--format", "huggingface")
	models := []string{run, "m.safetensors", "folder"}
	for i, maker := range models {
		index := fmt.Sprint(i, ".npy")
		says(t, "embed", maker, "photos", "--out", index)
		for _, model := range models {
			hit := answers[serve.Results](t, "search", model, "--index", index, "photos/c01/1.png").Results[0].Hits[0]
			require.Equal(t, "c01/1.png", hit.Path)
			require.InDelta(t, 1, hit.Similarity, 1e-5)
		}
	}
	require.Contains(t, says(t, "embed", "folder", "photos", "--out", "0.npy", "--update"), "0 added, 0 changed")

	file, err := os.ReadFile("m.safetensors")
	require.NoError(t, err)
	file[len(file)-4]++
	require.NoError(t, os.WriteFile("m.safetensors", file, 0o644))
	require.Contains(t, refusal(t, "search", "m.safetensors", "--index", "0.npy", "photos/c01/1.png"), "another model", "its weights were changed")
}

func TestAnExportWithLoRAHasTheBitsOfItsRun(t *testing.T) {
	inFolder(t)
	images, _ := patterned(t)
	embedded := func(model string) []float32 {
		file := filepath.Join(t.TempDir(), "x.npy")
		says(t, "embed", model, images, "--out", file)
		s, err := vectors.Read(file)
		require.NoError(t, err)
		return s.X
	}
	run := disturbed(t, "arch: vit4, width: 32, lora: 2, pretrained: elsewhere, head: residual", "size: 32")
	want := embedded(run)
	says(t, "export", run, "--out", "folder", "--format", "huggingface")
	says(t, "export", "folder", "--out", "m.safetensors")
	require.Equal(t, want, embedded("folder"))
	require.Equal(t, want, embedded("m.safetensors"))

	file, err := os.ReadFile("m.safetensors")
	require.NoError(t, err)
	file[len(file)-1]++ // The unmerged tensors come last.
	require.NoError(t, os.WriteFile("m.safetensors", file, 0o644))
	merged := embedded("m.safetensors")
	require.NotEqual(t, want, merged)
	require.InDeltaSlice(t, want, merged, 1e-5, "the merged weights count in a file that has changed")
}

func TestAnUpdateKeepsHowLabelsAreRead(t *testing.T) {
	inFolder(t)
	model := disturbed(t, "arch: conv4, width: 8, dim: 8", "size: 32")
	labels := func(index string) string {
		table, err := vectors.ReadTable(index)
		require.NoError(t, err)
		return strings.Join(table.Labels, " ")
	}
	tiled(t, "shelf/2024/shot%[2]d-sku%[1]d.png", 0, 2, 0, 2)
	for _, index := range []string{"shelf.npy", "shelf.parquet"} {
		says(t, "embed", model, "shelf", "--out", index, "--pattern", `sku(\d)`)
		before := labels(index)
		require.NotContains(t, says(t, "embed", model, "shelf", "--out", index, "--update"), "relabelled")
		require.Equal(t, before, labels(index))
		require.Contains(t, says(t, "embed", model, "shelf", "--out", index, "--update", "--pattern", `(sku\d)`), "4 relabelled")
	}

	tiled(t, "mixed/all/item%d_%d.png", 0, 3, 0, 2)
	says(t, "embed", model, "mixed", "--out", "mixed.npy")
	before := labels("mixed.npy")
	require.Contains(t, before, "item2")
	tiled(t, "mixed/more/item%d_%d.png", 0, 1, 2, 4) // two folders suggest the layout folder
	require.NotContains(t, says(t, "embed", model, "mixed", "--out", "mixed.npy", "--update"), "relabelled")
	require.Equal(t, before+" item0 item0", labels("mixed.npy"))

	tiled(t, "listed/f%d/%d.png", 0, 2, 0, 2)
	require.NoError(t, os.WriteFile("listed/labels.csv", []byte("path,label\nf0/0.png,a\nf0/1.png,b\nf1/0.png,c\nf1/1.png,c\n"), 0o644))
	says(t, "embed", model, "listed", "--out", "listed.npy")
	require.NoError(t, os.Remove("listed/labels.csv"))
	require.Contains(t, refusal(t, "embed", model, "listed", "--out", "listed.npy", "--update"), "would relabel")
	require.Contains(t, says(t, "embed", model, "listed", "--out", "listed.npy", "--update", "--force"), "4 relabelled")
}
