package command

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/job"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
)

func oneOf(draw *random.Rand, choices ...string) string { return choices[draw.IntN(len(choices))] }

// randomModel returns the sections model and data of a small model.
func randomModel(draw *random.Rand) (model, data string) {
	model = oneOf(draw, "arch: conv4, width: 8", "arch: conv4, width: 8, norm: batch, pool: gem", "arch: resnet18, width: 8, pool: mean",
		"arch: vit4, width: 32", "arch: vit4, width: 32, pool: mean, registers: 2", "arch: vit4, width: 32, lora: 2, pretrained: elsewhere")
	model += oneOf(draw, ", head: none", ", head: residual", ", head: residual, dim: 8", ", head: linear, dim: 8", ", head: linear, dim: 32", ", head: norm_linear, dim: 8")
	data = oneOf(draw, "size: 32", "size: 32, resize: 32, fit: squeeze", "size: 48, resize: 50, fit: crop_down", "size: 48, width: 32, resize: 48, fit: squeeze")
	data += oneOf(draw, ", filter: bicubic", ", filter: exact, mean: [0.5, 0.4, 0.3]", ", filter: lanczos, std: [0.5, 0.5, 0.5], augment: {flip: 0}")
	return model, data
}

// resaved writes the model of a checkpoint with a threshold and a class.
func resaved(t *testing.T, folder string) string {
	path, m, _, err := rundir.Checkpoint(folder)
	require.NoError(t, err)
	_, files, err := checkpoint.Load(path)
	require.NoError(t, err)
	m.Files, m.Extra = nil, map[string]string{"threshold": `{"threshold": 0.25}`}
	trained.Classes{}.Write(&m, []string{"boots"})
	dir := t.TempDir()
	_, err = checkpoint.Save(dir, m, files, 1)
	require.NoError(t, err)
	return dir
}

// initialModel resolves a run that starts from a model, and saves what it has before its first step. It also returns the notes.
func initialModel(t *testing.T, file, from string, set []string) (folder, said string, err error) {
	q, err := job.Resolve(t.Context(), job.Request{File: file, From: from, Set: set, Datasets: new(split.Opener),
		Events: func(e event.Event) { said += e.Line() }})
	if err != nil {
		return "", said, err
	}
	r := q.Recipe
	n, err := r.NewNetwork()
	require.NoError(t, err)
	params, buffers := make([]float32, n.NumParams()), make([]float32, n.NumBuffers())
	n.Init(params, buffers, r.Seed)
	if _, err := trained.BeginRun(r, r.Model, n, params, buffers, ""); err != nil {
		return "", said, err
	}
	folder = t.TempDir()
	m := checkpoint.Manifest{Run: "child", RecipeHash: r.Hash(), Recipe: string(r.Canonical())}
	_, err = checkpoint.Save(folder, m, map[string][]checkpoint.Tensor{rundir.ModelFile: weights.Tensors(n, params, buffers)}, 1)
	require.NoError(t, err)
	return folder, said, nil
}

// A model keeps its embeddings, its threshold and its classes through every export and through --from, or the difference is stated.
func TestAModelStaysTheSameModel(t *testing.T) {
	testenv.Long(t)
	trains(t)
	images, _ := patterned(t)
	embedded := func(model string) []float32 {
		file := filepath.Join(t.TempDir(), "x.npy")
		_, errs, _, err := execute(NewMetrix(), "embed", model, images, "--out", file, "--engine", "gorgonia")
		require.NoError(t, err, errs)
		s, err := vectors.Read(file)
		require.NoError(t, err)
		return s.X
	}
	plain := filepath.Join(t.TempDir(), "plain.yaml")
	require.NoError(t, os.WriteFile(plain, []byte("name: plain"), 0o644))
	draw, outcomes := random.Of(80, random.Init), map[string]int{}
	for range 14 {
		model, data := randomModel(draw)
		what := model + "; " + data
		run, dir := resaved(t, disturbed(t, model, data)), t.TempDir()
		want, sources := embedded(run), []string{run}

		for format, out := range map[string]string{"safetensors": dir + "/m.safetensors", "huggingface": dir + "/folder", "onnx": dir + "/m.onnx"} {
			_, _, _, err := execute(newExport(), run, "--format", format, "--out", out)
			if err != nil {
				require.ErrorContains(t, err, "timm and transformers cannot compute this model", what)
				continue
			}
			outcomes[format]++
			if format == "onnx" { // package weights runs its graph
				n, err := trained.Open(t.Context(), run, nil)
				require.NoError(t, err)
				m, err := n.Exported()
				require.NoError(t, err)
				description, err := json.Marshal(n.Description(m))
				require.NoError(t, err)
				file, err := os.ReadFile(out)
				require.NoError(t, err)
				require.Contains(t, string(file), string(description), what)
				continue
			}
			require.Equal(t, want, embedded(out), "%s as %s", what, format)
			n, err := trained.Open(t.Context(), out, nil)
			require.NoError(t, err)
			require.Equal(t, new(0.25), n.Threshold(), format)
			require.Equal(t, []string{"boots"}, trained.ClassesOf(n.Manifest).Among([]string{"boots", "hats"}), format)
		}
		for _, out := range []string{dir + "/m.safetensors", dir + "/folder"} {
			if _, err := os.Stat(out); err == nil {
				sources = append(sources, out)
			}
		}

		for _, from := range sources {
			for _, change := range []string{"seed=2", oneOf(draw, "model.dim=4", "model.head=linear", "model.head=residual", "model.head=none", "model.pool=mean",
				"data.size=64", "data.fit=crop", "data.filter=bilinear", "data.mean=[0, 0, 0]", "data.augment.flip=1", "loss.form=arcface")} {
				file := oneOf(draw, plain, "finetune")
				child, said, err := initialModel(t, file, from, []string{change})
				unchanged := change == "seed=2" && file == plain
				switch {
				case err != nil:
					require.False(t, unchanged, "%s: %v", what, err)
					outcomes["refused"]++
				case strings.Contains(said, "does not begin with the embeddings of"):
					require.False(t, unchanged, "%s: %s", what, said)
					outcomes["stated"]++
				default:
					require.InDeltaSlice(t, want, embedded(child), 1e-4, "%s from %s with %s and %s", what, from, file, change)
					outcomes["same"]++
				}
			}
		}
	}
	for _, outcome := range []string{"safetensors", "huggingface", "onnx", "stated", "same"} {
		require.Greater(t, outcomes[outcome], 2, "%v", outcomes)
	}
}

func TestAFileWithoutADescriptionSaysThatItsHeadIsNotUsed(t *testing.T) {
	n, err := trained.Open(t.Context(), disturbed(t, "arch: conv4, dim: 8", "size: 32"), nil)
	require.NoError(t, err)
	m, err := n.Exported()
	require.NoError(t, err)
	m.Metadata = nil // Earlier releases wrote no metadata.
	file := filepath.Join(t.TempDir(), "old.safetensors")
	require.NoError(t, weights.Export(file, weights.Safetensors, m, false))
	notes := new(keptNotes)
	_, err = trained.Open(t.Context(), file, notes)
	require.NoError(t, err)
	require.Regexp(t, "guessing as for ImageNet.*data.size=224.*head is not used", notes.String())
}

// keptNotes is a hub.Progress.
type keptNotes struct{ strings.Builder }

func (n *keptNotes) Note(text string) { n.WriteString(text) }

func (*keptNotes) Arrived(string, int64, int64) {}

// Both default recipes take a smaller model.dim, with one hash for any number of workers, and the model can go on.
func TestShortEmbeddings(t *testing.T) {
	testenv.Long(t)
	w := newWorkspace(t)
	pretrained := disturbed(t, "arch: vit4, width: 48, head: none, pretrained: elsewhere", "size: 16, resize: 16")
	for _, w.recipe = range []string{"features", "finetune"} {
		train := func(name string, args ...string) trainReport {
			common := []string{"--out", filepath.Join(w.dir, w.recipe+name), "--set", "data.validation=0.3", "--set", "batch.classes=4", "--set", "batch.shards=2",
				"--set", "train.steps=12", "--set", "train.eval_every_epochs=0", "--set", "train.eval_every_steps=6", "--set", "optimizer.ema_decay=0.5", "--set", "data.refit=no"}
			return w.train(t, append(common, args...)...)
		}
		short := []string{"--set", "model.pretrained=" + pretrained, "--set", "model.dim=8"}
		one := train("1", short...)
		two := train("2", append(short, "--workers", "2")...)
		require.Equal(t, one.ParameterHash, two.ParameterHash, w.recipe)
		require.Positive(t, one.Untrained.Metrics.MAPAtR, "step 0 has a projection")

		out := filepath.Join(w.dir, w.recipe+"1")
		r, err := rundir.ReadRecipe(out)
		require.NoError(t, err)
		require.Equal(t, recipe.Model{Head: "residual", Dim: 8, Search: "auto"}, recipe.Model{Head: r.Model.Head, Dim: r.Model.Dim, Search: r.Model.Search})
		text, errs, _, err := execute(NewMetrix(), "eval", out, w.data, "--json")
		require.NoError(t, err, errs)
		var scored struct {
			Metrics struct {
				MAPAtR float64 `json:"map_at_r"`
			}
		}
		require.NoError(t, json.Unmarshal([]byte(text), &scored))
		require.InDelta(t, one.Test.MAPAtR, scored.Metrics.MAPAtR, 1e-3, "%s delivers the model that it has tested", w.recipe)

		full := train("full", "--set", "model.pretrained="+pretrained)
		sizes := full.Final.Sizes
		require.Equal(t, []int{32, 48}, []int{sizes[0].Dim, sizes[1].Dim}, w.recipe)
		if w.recipe == "finetune" {
			require.InDelta(t, full.Final.Metrics.MAPAtR, sizes[1].New.MAPAtR, 1e-3, "a rotation changes no score")
			require.Equal(t, full.Best.Step > 0, full.Tested.Initial != nil)
		}
	}
	w.recipe = "finetune"
	again := w.train(t, "--from", filepath.Join(w.dir, "features1"), "--out", filepath.Join(w.dir, "again"), "--set", "train.steps=2", "--set", "batch.classes=4", "--set", "data.refit=no")
	require.Positive(t, again.Untrained.Margin, "step 0 is the short model of the earlier run")
	shorter := w.train(t, "--from", filepath.Join(w.dir, "featuresfull"), "--out", filepath.Join(w.dir, "shorter"), "--set", "train.steps=2", "--set", "batch.classes=4",
		"--set", "data.refit=no", "--set", "model.dim=8")
	require.Zero(t, shorter.Untrained.Margin, "step 0 is another model")
}
