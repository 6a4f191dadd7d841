package worker

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/models/hub"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/run"
)

// trainerConfig is what Run gives to a trainer.
func trainerConfig(t *testing.T, out string, set ...string) *Config {
	t.Helper()
	cfg := &Config{Run: "tiny", Recipe: parse(t, set...), Data: images(t), Engine: gorgonia.New(), Threads: 1, Out: out, Logger: discard()}
	cfg.patience = cfg.patience.orDefault()
	cfg.folder = rundir.NewWriter(t.Context(), out, nil, "")
	require.NoError(t, cfg.openImages(t.Context()))
	t.Cleanup(cfg.images.close)
	return cfg
}

func newTestTrainer(t *testing.T, out string, set ...string) *trainer {
	t.Helper()
	tr, err := newTrainer(t.Context(), trainerConfig(t, out, set...))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, tr.close()) })
	return tr
}

// stateOf is the trainer's state, to be read or written.
func stateOf(t *testing.T, tr *trainer) step.State {
	t.Helper()
	s, err := tr.steps.State()
	require.NoError(t, err)
	return s
}

// store saves the trainer's state as a checkpoint of the given step, and returns the checkpoint's folder.
func store(t *testing.T, tr *trainer, step run.Step) string {
	t.Helper()
	tr.step = step
	m, err := tr.manifest(nil)
	require.NoError(t, err)
	path, err := checkpoint.Save(rundir.Checkpoints(tr.cfg.Out), m, map[string][]checkpoint.Tensor{rundir.ModelFile: tr.modelTensors(stateOf(t, tr)), optimizerFile: tr.optimizerTensors(stateOf(t, tr))}, 1)
	require.NoError(t, err)
	return path
}

func TestCheckpointOfAnotherRecipeIsRefused(t *testing.T) {
	t.Parallel()
	out := t.TempDir()
	tr := newTestTrainer(t, out)
	store(t, tr, 7)
	require.NoError(t, tr.restore(t.Context()))
	require.EqualValues(t, 7, tr.step)

	_, err := newTrainer(t.Context(), trainerConfig(t, out, "seed=4"))
	require.ErrorIs(t, err, ErrOtherRecipe)
}

// A run that is shorter than what was done ends with a sentence, and leaves the folder as it is.
func TestAShorterRunDoesNotGoOn(t *testing.T) {
	t.Parallel()
	out := trainInto(t, gorgonia.New(), 1, parse(t, "train.steps=4"), 1)
	c, r := newCluster(t, 1, patient), parse(t, "train.steps=3")
	c.create("short", r, 1)
	require.ErrorContains(t, (<-start(context.Background(), c.config("short", "w0", r, out))).err, "choose another output folder or a longer run")
	records, err := rundir.ReadJournal(out)
	require.NoError(t, err)
	require.EqualValues(t, 4, records[len(records)-1].Step)
}

// A run starts from the network of another one: its folder of checkpoints, a checkpoint, an exported
// file. With another number of dimensions the backbone alone is taken; another backbone is refused.
func TestStartsFromAnotherRunsNetwork(t *testing.T) {
	t.Parallel()
	out := t.TempDir()
	from := newTestTrainer(t, out, "seed=8")
	saved := store(t, from, 0)
	file := filepath.Join(out, "net.safetensors")
	net := weights.Model{Network: from.network, Params: stateOf(t, from).Params, Buffers: stateOf(t, from).Buffers}
	require.NoError(t, weights.Export(file, weights.Safetensors, net, false))
	want := stateOf(t, from).Params
	backbone, _ := from.network.StageRange(model.Head)
	for _, path := range []string{rundir.Checkpoints(out), saved, file} {
		same := newTestTrainer(t, t.TempDir(), "seed=9", "model.pretrained="+path)
		require.Equal(t, want, stateOf(t, same).Params, path)
		plain := newTestTrainer(t, t.TempDir(), "seed=9", "model.dim=20")
		wider := newTestTrainer(t, t.TempDir(), "seed=9", "model.dim=20", "model.pretrained="+path)
		got, start := stateOf(t, wider).Params, stateOf(t, plain).Params
		require.Equal(t, want[:backbone], got[:backbone], path)
		require.Equal(t, start[backbone:], got[backbone:], path)

		_, err := newTrainer(t.Context(), trainerConfig(t, t.TempDir(), "model.width=16", "model.pretrained="+path))
		require.ErrorIs(t, err, trained.ErrPretrained)
		require.ErrorContains(t, err, path+": weights: they do not fit the model conv4")
	}
}

// A server that does not give the network to this worker is no reason to end the run of all.
func TestWeightsThatOthersMayHave(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "0")
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	defer s.Close()
	t.Setenv("HF_ENDPOINT", s.URL)
	t.Setenv("HF_HUB_CACHE", t.TempDir())
	cfg := trainerConfig(t, t.TempDir(), "model.pretrained=owner/network")
	_, err := newTrainer(t.Context(), cfg)
	require.ErrorIs(t, err, hub.ErrAway)
	require.Equal(t, err, cfg.failRun(t.Context(), err), "there is no coordinator to ask")
}

// A broken image ends the worker with the file's name; nothing hangs.
func TestABrokenImageIsNamed(t *testing.T) {
	t.Parallel()
	set := images(t)
	copied := *set.Train
	copied.Root = t.TempDir()
	for i, img := range copied.Images {
		b, err := os.ReadFile(set.Train.File(i))
		require.NoError(t, err)
		path := filepath.Join(copied.Root, img.Path)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		if i == 3 {
			b = b[:len(b)/3]
		}
		require.NoError(t, os.WriteFile(path, b, 0o644))
	}
	data := *set
	data.Train = &copied
	for _, cache := range []string{"off", "on"} { // loaded ahead, or when a shard is embedded
		r := parse(t, "batch.classes=12", "batch.shards=4", "batch.images=5", "batch.gradient_cache="+cache)
		c, out := newCluster(t, 1, patient), t.TempDir()
		c.create("run", r, 1)
		cfg := c.config("run", "w0", r, out)
		cfg.Data = &data
		_, err := Run(context.Background(), cfg)
		require.Error(t, err)
		require.Regexp(t, `^\S*`+regexp.QuoteMeta(copied.Images[3].Path)+" cannot be decoded", err.Error())
	}
}

// A worker that waited, or was cut off, while others went on and were lost, begins where they were.
func TestCatchUpTakesALaterCheckpoint(t *testing.T) {
	t.Parallel()
	out := t.TempDir()
	waited, others := newTestTrainer(t, out), newTestTrainer(t, out)
	stateOf(t, others).Params[0] = 7
	store(t, others, 7)
	g := meeting(t, allreduce.Memory(1)[0], 0, 1)
	g.committedStep = 7
	require.NoError(t, waited.meet(t.Context(), g))
	require.EqualValues(t, 7, waited.step)
	require.Equal(t, stateOf(t, others).Params, stateOf(t, waited).Params)
	waited.step, stateOf(t, waited).Params[0] = 9, 9
	require.NoError(t, waited.meet(t.Context(), g))
	require.EqualValues(t, 9, waited.step)
	require.EqualValues(t, 9, stateOf(t, waited).Params[0])
}
