package worker

import (
	"bytes"
	"context"
	"fmt"
	"image"
	"image/png"
	"math"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/eval/featurecache"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/retrieval"
)

func searchingRecipe(t *testing.T, set ...string) *recipe.Recipe {
	return parse(t, append([]string{
		"model={arch: conv4, width: 8, head: residual, features: keep, search: auto}", "mix.level=none", "data.protocol=both", "train.steps=6", "train.eval_every_steps=3", "optimizer.lr=0.02",
	}, set...)...)
}

// lit are 24 classes of tiles under changing light, which a head can learn to ignore.
func lit(t *testing.T) *dataset.Set {
	dir := t.TempDir()
	for i := range uint64(24 * 6) {
		motif, own := random.Of(1, random.Test, i/6), random.Of(2, random.Test, i)
		img, light := image.NewRGBA(image.Rect(0, 0, 2, 2)), own.IntN(150)
		for p := range img.Pix {
			img.Pix[p] = byte(max(p%4/3*255, motif.IntN(60)+light+own.IntN(40)))
		}
		var file bytes.Buffer
		require.NoError(t, png.Encode(&file, img))
		class := filepath.Join(dir, fmt.Sprint(i/6))
		require.NoError(t, os.MkdirAll(class, 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(class, fmt.Sprint(i, ".png")), file.Bytes(), 0o644))
	}
	set, err := dataset.Open(dir, "auto")
	require.NoError(t, err)
	return set
}

func requireSameSearch(t *testing.T, want, got *scoring.Result) {
	t.Helper()
	require.Equal(t, want.ParameterHash, got.ParameterHash)
	got.Final.Seconds = want.Final.Seconds
	require.Equal(t, want.Final, got.Final)
}

func TestTheSearchHasTheSameBitsWhateverTheWorkers(t *testing.T) {
	t.Parallel()
	engines := []engine.Engine{gorgonia.New()}
	if e, err := onednn.Find(engine.F32); err == nil {
		engines = append(engines, e)
	}
	set := lit(t)
	for _, e := range engines {
		r := searchingRecipe(t, "optimizer.average=0.5")
		_, want := written(t, trainSet(t, set, e, 2, r, 1))
		var kinds []string
		for _, c := range want.Final.Candidates {
			kinds = append(kinds, fmt.Sprint(c.Shrinkage > 0, c.Steps > 0, c.Mixed))
		}
		require.Equal(t, []string{"false false false", "true false false", "false true false", "true true false", "true true true"}, kinds)
		require.NotEqual(t, "pretrained", want.Final.Chosen().String(), "or the hashes would say little")
		require.NotEqual(t, want.Final.Candidates[3].Jobs, want.Final.Candidates[4].Jobs, "Metrix is another training")
		require.Equal(t, want.Final, want.Best)
		_, got := written(t, trainSet(t, set, e, 1, r, 3))
		requireSameSearch(t, want, got)
	}
}

// announcing is an engine that calls a function before it opens a replica, as each fit of a trained head does.
type announcing struct {
	engine.Engine
	announce func()
}

func (a announcing) Open(c engine.Config) (engine.Replica, error) {
	a.announce()
	return a.Engine.Open(c)
}

func TestAJoinRepeatsNoFitOfTheSearch(t *testing.T) {
	t.Parallel()
	r, set := searchingRecipe(t), lit(t)
	var undisturbed, opened atomic.Int32
	_, want := written(t, trainSet(t, set, announcing{gorgonia.New(), func() { undisturbed.Add(1) }}, 1, r, 1))

	c, out := newCluster(t, 1, patient), t.TempDir()
	c.create("run", r, 1)
	first, second := c.config("run", "w0", r, out), c.config("run", "w1", r, out)
	first.Data, second.Data = set, set
	planned, plan := context.WithTimeout(t.Context(), patient)
	defer plan()
	connect := second.Connect
	second.Connect = func(rc allreduce.Config) (allreduce.Transport, error) {
		plan()
		return connect(rc)
	}
	var newcomer <-chan outcome
	first.Engine = announcing{gorgonia.New(), func() {
		if opened.Add(1) == undisturbed.Load()-1 {
			newcomer = start(t.Context(), second)
			<-planned.Done()
		}
	}}
	_, err := Run(t.Context(), first)
	require.NoError(t, err)
	require.Equal(t, undisturbed.Load(), opened.Load())
	require.NoError(t, (<-newcomer).err)
	_, got := written(t, out)
	requireSameSearch(t, want, got)
}

// A worker dies at a frame of the features, of the search or of its evaluations, and the other one finishes.
func TestTheSearchSurvivesAWorker(t *testing.T) {
	testenv.Long(t) // make chaos runs it with the race detector
	t.Parallel()
	require.False(t, survivesAWorker(t, searchingRecipe(t), 5).InnerBlocks)
}

func TestTheSearchWithInnerBlocksSurvivesAWorker(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	r := searchingRecipe(t, "model={arch: vit4, width: 8, head: residual, features: keep, search: whitening, inner_blocks: auto}")
	require.True(t, survivesAWorker(t, r, 9).InnerBlocks)
}

// stride is the number of frames between two points at which a test kills a worker. Only make chaos tries them as densely as given.
func stride(frames int32) int32 {
	if os.Getenv(chaosFaults) != "" {
		return frames
	}
	return 2*frames + 1
}

// survivesAWorker lets a worker die after every so many frames, and returns the chosen head.
func survivesAWorker(t *testing.T, r *recipe.Recipe, every int32) *scoring.Candidate {
	set := lit(t)
	_, want := written(t, trainSet(t, set, gorgonia.New(), 1, r, 1))
	for frames, died := int32(8), true; died; frames += stride(every) {
		c, out := newCluster(t, 1, patient), t.TempDir()
		c.create("run", r, 2)
		ctx, die := context.WithCancel(context.Background())
		dies, lives := c.config("run", "w0", r, out), c.config("run", "w1", r, out)
		dies.Data, dies.Connect = set, dieAfter(frames, die, dies.Connect)
		lives.Data, lives.Connect = set, dieAfter(math.MaxInt32, nil, lives.Connect)
		first, second := start(ctx, dies), start(context.Background(), lives)
		require.NoError(t, (<-second).err)
		died = (<-first).err != nil
		require.True(t, died || frames > 13, "it was to die after %d frames", frames)
		die()
		_, got := written(t, out)
		requireSameSearch(t, want, got)
	}
	return want.Final.Chosen()
}

// With a given test split, the reported scores are the scores of the checkpoint.
func TestTheSearchReportsTheDeliveredModel(t *testing.T) {
	t.Parallel()
	r, set := searchingRecipe(t, "data.protocol=halves", "model.search=whitening"), lit(t)
	out := trainSet(t, set, gorgonia.New(), 1, r, 1)
	_, result := written(t, out)
	require.Len(t, result.Final.Candidates, 2)
	require.NotEqual(t, result.Untrained.Metrics, result.Final.Metrics)
	got := scoreCheckpoint(t, out, set)
	require.InDelta(t, result.Final.Metrics.MAPAtR, got, 1e-6)
}

func scoreCheckpoint(t *testing.T, out string, set *dataset.Set) float64 {
	n, err := trained.Open(t.Context(), out, nil)
	require.NoError(t, err)
	rows, err := n.EmbedSplit(t.Context(), []engine.Engine{gorgonia.New()}, set.Test, 1)
	require.NoError(t, err)
	results, err := retrieval.Evaluate(t.Context(), rows, rows, 0, rows.Len(), retrieval.Options{})
	require.NoError(t, err)
	m := retrieval.Summarize(results, nil)
	return m.MAPAtR
}

// The text is part of the names of the folders in which commit 23867ca cached features.
func TestTheKeyOfCachedFeaturesStays(t *testing.T) {
	t.Parallel()
	require.Equal(t, "{Size:224 Resize:256 Scale:[0 0] Ratio:[0 0] Flip:0 Color:0 Erase:0 Mean:[0.485 0.456 0.406] Std:[0.229 0.224 0.225] Filter:bilinear Fit:crop Operations:0 Magnitude:0}",
		featurecache.Preprocessing(recipe.Default().Data.Transform()))
}
