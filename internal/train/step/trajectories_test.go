package step_test

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
	"github.com/metrixml/metrix/sampler"
)

// Built-in recipes train a tiny network for twelve steps. testdata/record_trajectories.py has trained it in PyTorch, from the same weights
// and pixels, with loops that are written from the recipes' sources. That script also explains the tolerances.

var trajectoryInputs = flag.String("inputs", "", "folder in which to write the files that testdata/record_trajectories.py reads")

const (
	trajectorySteps = 12
	// tinyTraining has epochs of two steps, and one shard as the sources have.
	tinyTraining = `model.arch=conv4 model.width=8 model.norm=batch model.pretrained= data.size=16 data.resize=16
		data.synth.classes=40 data.synth.images=6 batch.shards=1 train.steps=12`
	tinyPaper = "model.dim=16 schedule.every_epochs=4"
)

// trajectoryRecipes have the overrides that bring each change of phase into these steps.
var trajectoryRecipes = map[string]string{
	"sop/contrastive_baseline":            tinyPaper + " schedule.head_only_epochs=2",
	"sop/multi_similarity_baseline":       tinyPaper,
	"sop/proxy_anchor_baseline":           tinyPaper,
	"sop/multi_similarity_metrix_embed":   tinyPaper,
	"sop/multi_similarity_metrix_feature": tinyPaper,
	"sop/normsoftmax":                     "data.synth.classes=30 schedule.milestones=[4]",
	"sop/contrastive_xbm":                 "model.dim=16 memory.size=192 memory.start_step=3 schedule.milestone_steps=[9]",
}

// trajectory has a digest of each quantity in each step. The digest of "loss" is the loss, and the digest of a kind of tensor is
// projected(update).
type trajectory map[string][][]float64

// recording has PyTorch's trajectories, and the relative error that each quantity may have.
type recording struct {
	Recipes    map[string]trajectory
	Tolerances map[string]float64
}

func readRecording(t *testing.T) (all recording) {
	text, err := os.ReadFile("testdata/trajectories.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &all))
	require.ElementsMatch(t, slices.Collect(maps.Keys(trajectoryRecipes)), slices.Collect(maps.Keys(all.Recipes)))
	return all
}

// errorsOf returns the largest relative error of each quantity over the steps. Where PyTorch has moved nothing, any update is infinitely wrong.
func (want trajectory) errorsOf(t *testing.T, got trajectory) map[string]float64 {
	worst := map[string]float64{}
	require.Len(t, got, len(want))
	for quantity, digests := range want {
		require.Len(t, got[quantity], len(digests), quantity)
		for at, digest := range digests {
			var difference, norm float64
			for k, x := range digest {
				difference = math.Hypot(difference, got[quantity][at][k]-x)
				norm = math.Hypot(norm, x)
			}
			if difference != 0 {
				worst[quantity] = max(worst[quantity], difference/norm)
			}
		}
	}
	return worst
}

// projected returns the products of after - before with eight cosines.
func projected(before, after []float32) []float64 {
	digest := make([]float64, 8)
	for k := range digest {
		for i, x := range after {
			digest[k] += (float64(x) - float64(before[i])) * math.Cos((0.37+0.35*float64(k))*float64(i))
		}
	}
	return digest
}

// byKind copies the state, and sorts it by the kinds of tensors that have their own phases, rates or decay.
func byKind(t *testing.T, w worker, network *model.Network) map[string][]float32 {
	state, err := w.State()
	require.NoError(t, err)
	kinds := map[string][]float32{"statistics": slices.Clone(state.Buffers)}
	if len(state.Proxies) > 0 {
		kinds["proxies"] = slices.Clone(state.Proxies)
	}
	for _, p := range network.Params {
		kind := "convolutions"
		if strings.HasPrefix(p.Name, "embedding.") {
			kind = "head"
		} else if len(p.Shape) == 1 {
			kind = "norms"
		}
		kinds[kind] = append(kinds[kind], state.Params[p.Offset:][:p.Size]...)
	}
	return kinds
}

// patternBatch is the sampler's batch of a step. An image is its class's colour and pattern, with noise.
func patternBatch(w worker, at run.Step, input model.Shape) (*step.Batch, []float32) {
	b := &step.Batch{Step: at, Items: w.batches.Batch(at), Loaded: true}
	var pixels []float32
	for row, item := range b.Items {
		b.Labels = append(b.Labels, int32(item.Class))
		class, own := random.Of(1, random.Test, uint64(item.Class)), random.Of(2, random.Test, uint64(at), uint64(row))
		for range input.C {
			colour := class.Norm()
			for range input.H * input.W {
				pixels = append(pixels, float32(0.5*(colour+class.Norm()+own.Norm())))
			}
		}
	}
	b.Images = func(lo, hi int) (engine.Input, error) {
		return engine.Input{Floats: pixels[lo*input.Size() : hi*input.Size()]}, nil
	}
	b.Load = func(context.Context, []float32, []sampler.Item) error { panic("one worker has all images") }
	return b, pixels
}

// openTiny returns the only worker of a recipe of trajectoryRecipes.
func openTiny(t *testing.T, e engine.Engine, name, set string) (worker, *model.Network) {
	r, err := recipe.Load(name, strings.Fields(strings.Join([]string{tinyTraining, trajectoryRecipes[name], set}, " "))...)
	require.NoError(t, err)
	network, err := r.NewNetwork()
	require.NoError(t, err)
	return workersOf(t, r, e, 1)[0], network
}

func trajectoryOf(t *testing.T, e engine.Engine, name, set string) trajectory {
	w, network := openTiny(t, e, name, set)
	got, before := trajectory{}, byKind(t, w, network)
	for at := range run.Step(trajectorySteps) {
		b, _ := patternBatch(w, at, network.Input)
		outcome, err := w.Step(t.Context(), w.place, b)
		require.NoError(t, err)
		got["loss"] = append(got["loss"], []float64{outcome.Loss.Total()})
		after := byKind(t, w, network)
		for kind := range after {
			got[kind] = append(got[kind], projected(before[kind], after[kind]))
		}
		before = after
	}
	return got
}

func requirePyTorchsTrajectories(t *testing.T, e engine.Engine) {
	recorded := readRecording(t)
	for name, want := range recorded.Recipes {
		t.Run(name, func(t *testing.T) {
			for quantity, found := range want.errorsOf(t, trajectoryOf(t, e, name, "")) {
				t.Logf("%s: relative error %.1e of at most %.1e", quantity, found, recorded.Tolerances[quantity])
				assert.LessOrEqual(t, found, recorded.Tolerances[quantity], quantity)
			}
		})
	}
}

func TestRecipesTakePyTorchsStepsOnOneDNN(t *testing.T) {
	requirePyTorchsTrajectories(t, step.OnOneDNN(t))
}

func TestRecipesTakePyTorchsStepsOnXLA(t *testing.T) {
	testenv.Long(t)
	requirePyTorchsTrajectories(t, step.OnXLA(t, 1))
}

// The errors are AdamW for Adam, running statistics in the head-only epoch, and a drop of the rate that is one epoch late.
func TestPlantedErrorsLeavePyTorchsTrajectory(t *testing.T) {
	const name = "sop/multi_similarity_baseline"
	e, recorded := step.OnOneDNN(t), readRecording(t)
	for _, planted := range []string{"optimizer.name=adamw", "schedule.head_only_statistics=running", "schedule.every_epochs=5"} {
		var most float64
		for quantity, found := range recorded.Recipes[name].errorsOf(t, trajectoryOf(t, e, name, planted)) {
			most = max(most, found/recorded.Tolerances[quantity])
		}
		t.Logf("%s: %.3g times the tolerance", planted, most)
		assert.Greater(t, most, 2.0, planted)
	}
}

// With -inputs, this test writes what PyTorch needs of each recipe: the tensors' shapes, and each step's labels and draws of mixup as JSON,
// and the initial state and the pixels as float32.
func TestTheInputsOfTheTrajectories(t *testing.T) {
	folder := *trajectoryInputs
	if folder == "" {
		folder = t.TempDir()
	}
	type drawn struct {
		Labels       []int32
		Lambda       float64
		MixesAnchors bool
	}
	e := step.OnOneDNN(t)
	for name := range trajectoryRecipes {
		w, network := openTiny(t, e, name, "")
		state, err := w.State()
		require.NoError(t, err)
		floats := slices.Concat(state.Params, state.Buffers, state.Proxies)
		var steps []drawn
		pairTypes := map[metrix.PairType]bool{}
		for at := range run.Step(trajectorySteps) {
			b, pixels := patternBatch(w, at, network.Input)
			mix := w.MixOf(w.place, b)
			steps = append(steps, drawn{b.Labels, mix.Lambda, mix.Pairs == metrix.AnchorNegative})
			floats = append(floats, pixels...)
			pairTypes[mix.Pairs] = true
		}
		if strings.Contains(name, "metrix") {
			require.Len(t, pairTypes, 2, "the steps of %s mix anchors, and positives", name)
		}
		text, err := json.Marshal(map[string]any{"Params": network.Params, "Buffers": network.Buffers, "Proxies": []int{len(state.Proxies) / network.Dim, network.Dim}, "Steps": steps})
		require.NoError(t, err)
		raw, err := binary.Append(nil, binary.LittleEndian, floats)
		require.NoError(t, err)
		path := filepath.Join(folder, filepath.Base(name))
		require.NoError(t, os.WriteFile(path+".json", text, 0o644))
		require.NoError(t, os.WriteFile(path+".f32", raw, 0o644))
	}
}
