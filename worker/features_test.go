package worker

import (
	"context"
	"fmt"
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
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// unchanging are overrides under which an image is always the same, and only the head is trained.
func unchanging(set ...string) []string {
	return append([]string{
		"data.resize=16", "data.augment={scale: [1, 1], ratio: [1, 1], flip: 0}", "model.batchnorm=frozen", "schedule.head_only_epochs=1000", "train.steps=12",
	}, set...)
}

// small are images of as many pixels as the network takes.
func small(t *testing.T) *dataset.Set {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "set")
	require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: 12, Images: 5, Side: 16, Seed: 1}))
	set, err := dataset.Open(dir, "sop")
	require.NoError(t, err)
	return set
}

// A run of three workers with kept features has the bits of one that computes them anew in every step.
func TestKeptFeaturesChangeNoBit(t *testing.T) {
	testenv.Long(t)
	set := small(t)
	for name, with := range map[string][]string{
		"embeddings mixed, geometry":  {"eval.geometry=yes"},
		"features mixed":              {"mix.level=feature", "mix.feature.hardest=2"},
		"features mixed in shards":    {"mix.level=feature", "mix.partners=shard", "batch.micro=6"},
		"proxies, memory, batch norm": {"loss.form=proxy_anchor", "model.norm=batch", "mix.level=none", "memory.size=60"},
		"correction of the features":  {"model={arch: conv4, width: 8, head: residual, batchnorm: frozen}", "optimizer.clip_norm=0.1"},
		"tokens":                      {"model={arch: vit4, width: 16, pool: both}", "optimizer.name=sgd"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := parse(t, unchanging(append(with, "model.cut=pool")...)...)
			want, wantResult := written(t, trainSet(t, set, gorgonia.New(), 1, r, 1))
			require.NotEqual(t, losses(want)[0], losses(want)[11])
			keep := parse(t, unchanging(append(with, "model.features=keep")...)...)
			got, gotResult := written(t, trainSet(t, set, gorgonia.New(), 1, keep, 3))
			requireSameRun(t, want, got, wantResult, gotResult)
		})
	}
}

// watched counts how often an engine is opened to compute features.
type watched struct {
	engine.Engine
	embed atomic.Int32
}

func (w *watched) Open(c engine.Config) (engine.Replica, error) {
	if c.Network.Input.H > 1 {
		w.embed.Add(1)
	}
	return w.Engine.Open(c)
}

// keepingRecipe trains on kept features.
func keepingRecipe(t *testing.T, set ...string) *recipe.Recipe {
	return parse(t, append([]string{"model.features=keep", "model.norm=batch"}, set...)...)
}

// Workers compute features once for all of them, and for later runs. Those who join get them, and a run that is resumed
// has the bits of one that was not interrupted.
func TestFeaturesAreComputedOnce(t *testing.T) {
	t.Parallel()
	r, kept, out, eng := keepingRecipe(t), t.TempDir(), t.TempDir(), &watched{Engine: gorgonia.New()}
	c := newCluster(t, 1, patient)
	configure := func(id run.ID, name, out string) Config {
		cfg := c.config(id, name, r, out)
		cfg.Features, cfg.Engine = kept, eng
		return cfg
	}
	c.create("run", r, 1)
	stop := make(chan struct{})
	first := configure("run", "w0", out)
	first.Stop, first.OnStep = stop, at(5, func() { close(stop) })
	require.ErrorIs(t, (<-start(context.Background(), first)).err, ErrStopped)
	require.EqualValues(t, 1, eng.embed.Load(), "once for all images")

	reached, joined := make(chan struct{}), make(chan struct{})
	second, third := configure("run", "w1", out), configure("run", "w2", out)
	second.OnStep = at(10, func() { close(reached); <-joined })
	connect := third.Connect
	third.Connect = func(rc allreduce.Config) (allreduce.Transport, error) {
		close(joined)
		return connect(rc)
	}
	third.Features = "" // so that it has them from the other
	a := start(context.Background(), second)
	await(t, reached, a)
	b := start(context.Background(), third)
	requireUndisturbed(t, r, out, a, b)
	require.EqualValues(t, 1, eng.embed.Load(), "they were kept")

	c.create("again", r, 1)
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o644))
	kept = file // a file, so no features can be cached in it
	out = t.TempDir()
	requireUndisturbed(t, r, out, start(context.Background(), configure("again", "w3", out)))
}

// Nor do they on the fast engine, which folds batch norm into convolutions where nothing is trained. The cache has each image
// once, with the rounding of a training step, so only the training has the same bits.
func TestKeptFeaturesOnOneDNN(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	set := small(t)
	for _, arch := range []string{"{arch: conv4, width: 8, norm: batch, head: residual, batchnorm: frozen}", "{arch: vit4, width: 16, head: residual}"} {
		for _, p := range []engine.Precision{engine.F32, engine.BF16} {
			t.Run(fmt.Sprint(arch, p), func(t *testing.T) {
				e, err := onednn.Find(p)
				if err != nil {
					t.Skip(err)
				}
				with := unchanging("model=" + arch)
				want, wantResult := written(t, trainSet(t, set, e, 2, parse(t, append(with, "model.cut=pool")...), 1))
				got, gotResult := written(t, trainSet(t, set, e, 1, parse(t, append(with, "model.features=keep")...), 3))
				require.Equal(t, losses(want), losses(got))
				require.Equal(t, wantResult.ParameterHash, gotResult.ParameterHash)
			})
		}
	}
}

type corrected struct {
	engine.Engine
	name string
}

func (c corrected) Corrections(*model.Network) []string { return []string{c.name} }

// A correction that is newer than the feature cache gets features of its own. An older one discards none.
func TestCorrectionsAreInTheKeyOfCachedFeatures(t *testing.T) {
	t.Parallel()
	set, cache, r := small(t), t.TempDir(), parse(t, unchanging("model.features=keep", "train.steps=1")...)
	stores := func(e engine.Engine) int {
		c := newCluster(t, 1, patient)
		c.create("run", r, 1)
		cfg := c.config("run", "w0", r, t.TempDir())
		cfg.Data, cfg.Engine, cfg.Features = set, e, cache
		require.NoError(t, (<-start(t.Context(), cfg)).err)
		entries, err := os.ReadDir(cache)
		require.NoError(t, err)
		return len(entries)
	}
	n := stores(gorgonia.New())
	require.Equal(t, n, stores(corrected{gorgonia.New(), "class token alone"}))
	require.Greater(t, stores(corrected{gorgonia.New(), "five tokens in emulated bf16"}), n)
}
