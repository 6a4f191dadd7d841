package method_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/internal/train/method"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/recipe"
	"github.com/metrixml/metrix/run"
)

// This file drives a method as package worker does, with ranks in one process.

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

type evaluation = scoring.Evaluation

const tinyRecipe = `
name: tiny
data: {size: 16, resize: 16, protocol: both}
model: {arch: conv4, width: 8, norm: group, head: residual, search: auto}
loss: {form: supcon}
mix: {level: none}
batch: {classes: 4, images: 2, shards: 2}
optimizer: {lr: 0.01}
schedule: {name: cosine, warmup_epochs: 0}
train: {steps: 3, eval_every_epochs: 0}
`

// dataFolder has images, and weights to start from.
type dataFolder struct{ images, weights string }

func photos(t *testing.T) dataFolder { return photosOf(t, 16) }

// photosOf writes classes of 5 images: four tiles under changing light.
func photosOf(t *testing.T, classes uint64) dataFolder {
	d := dataFolder{images: t.TempDir()}
	for i := range classes * 5 {
		motif := random.Of(1, random.Test, i/5)
		own := random.Of(2, random.Test, i)
		light := own.IntN(150)
		file := []byte("P6 2 2 255\n")
		for range 12 {
			file = append(file, byte(motif.IntN(60)+light+own.IntN(40)))
		}
		class := filepath.Join(d.images, fmt.Sprint("class", i/5))
		require.NoError(t, os.MkdirAll(class, 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(class, fmt.Sprint(i, ".ppm")), file, 0o644))
	}
	r, err := recipe.Parse("tiny.yaml", []byte(tinyRecipe), []string{"model.head=none", "model.search=none"})
	require.NoError(t, err)
	n, err := r.NewNetwork()
	require.NoError(t, err)
	params := make([]float32, n.NumParams())
	n.Init(params, nil, 7)
	d.weights = writeWeights(t, weights.Tensors(n, params, nil))
	return d
}

func writeWeights(t *testing.T, tensors []checkpoint.Tensor) string {
	file, err := os.Create(filepath.Join(t.TempDir(), "initial.safetensors"))
	require.NoError(t, err)
	require.NoError(t, errors.Join(checkpoint.WriteTensors(file, tensors), file.Close()))
	return file.Name()
}

type builder func(method.Config, *faults) (method.Method, *method.Training, error)

// setup is a run.
type setup struct {
	data  dataFolder
	build builder
	set   []string // overrides tinyRecipe
}

// rank is what one process knows. It implements method.Monitor and method.Checkpoints.
type rank struct {
	method.Method
	training *method.Training
	faults   *faults
	folder   string

	step        run.Step
	evaluations map[run.Step]*evaluation
	selection   scoring.Selection
	best        string              // the checkpoint of the best model
	initial     []checkpoint.Tensor // the tensors to save as the model of step 0, or nil
	findings    *evaluate.Findings
}

func (s setup) newRank(t *testing.T, failing bool) *rank {
	r, err := recipe.Parse("tiny.yaml", []byte(tinyRecipe), append([]string{"model.pretrained=" + s.data.weights}, s.set...))
	require.NoError(t, err)
	data, plan, err := new(split.Opener).Open(t.Context(), split.Source{Data: s.data.images}, r)
	require.NoError(t, err)
	k := &rank{
		faults: &faults{enabled: failing, failed: map[string]bool{}}, folder: t.TempDir(),
		evaluations: map[run.Step]*evaluation{}, selection: scoring.Selection{Best: -1},
	}
	k.Method, k.training, err = s.build(method.Config{
		Run: "tiny", Recipe: r, Data: data, Plan: plan, Engine: gorgonia.New(), Threads: 1,
		Log: slog.New(slog.DiscardHandler), Monitor: k, Loaded: new(atomic.Int64), Checkpoints: k,
	}, k.faults)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, k.training.Steps.Close()) })
	require.NoError(t, k.training.Initialize())
	now, err := k.training.Steps.State()
	require.NoError(t, err)
	whole := k.training.Whole(now)
	_, err = trained.BeginRun(r, r.Model, whole.Network, whole.Params, whole.Buffers, "")
	require.NoError(t, err)
	k.training.Written(now)
	k.training.FromEarlierHead = r.Model.Pretrained != s.data.weights
	return k
}

func trainAlone(t *testing.T, s setup) *rank {
	k := s.newRank(t, false)
	require.NoError(t, runGroup(t, []*rank{k}))
	return k
}

// runGroup runs ranks on a new ring until all have finished or failed.
func runGroup(t *testing.T, ranks []*rank) error {
	world := len(ranks)
	shards := ranks[0].training.Recipe.Batch.Shards
	var owned []run.Shards
	var speeds []float64
	for r := range world {
		owned = append(owned, run.Shards{First: run.Shard(r * shards / world), Count: shards / world})
		speeds = append(speeds, 1)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // ends a rank that waits for one that has failed alone
	defer cancel()
	errs := make([]error, world)
	var running sync.WaitGroup
	for r, transport := range allreduce.Memory(world) {
		defer transport.Close()
		c := allreduce.DefaultConfig()
		c.Run, c.Generation, c.Rank, c.World = "tiny", 1, run.Rank(r), world
		ring, err := allreduce.New(c, transport)
		require.NoError(t, err)
		k := ranks[r]
		place := step.NewPlace(ring, run.Rank(r), owned, k.training.Sampler.Rows()/shards)
		running.Go(func() {
			errs[r] = k.run(ctx, &method.Group{Place: place, Collectives: failingRing{ring, k.faults}, Speeds: speeds, Step: k.step})
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// run goes on from the rank's step to the end of the test.
func (k *rank) run(ctx context.Context, g *method.Group) error {
	k.faults.begin("start")
	stepper, err := k.Start(ctx, g)
	if err != nil {
		return err
	}
	defer stepper.Close()
	for ; ; k.step++ {
		g.Step = k.step
		if k.evaluations[k.step] == nil {
			if err := k.training.Steps.Averaged(k.step, func() error { return k.evaluate(ctx, g) }); err != nil {
				return err
			}
		}
		if k.step == k.training.Total {
			break
		}
		k.faults.begin(fmt.Sprint("advance ", k.step))
		if _, err := stepper.Advance(ctx, g); err != nil {
			return err
		}
	}
	k.faults.begin("test")
	k.findings, err = k.Test(ctx, g, k.selection, func(f *evaluate.Findings, test method.Embedded) (err error) {
		f.Scores, err = k.score(ctx, g, "test", test)
		return err
	})
	return err
}

// evaluate also saves the model as the best one, unless it is the last of several: the test then has to load an earlier one.
func (k *rank) evaluate(ctx context.Context, g *method.Group) error {
	k.faults.begin(fmt.Sprint("evaluate ", k.step))
	e, err := k.Evaluate(ctx, g, func(test method.Embedded) (*evaluation, error) { return k.score(ctx, g, "score", test) })
	if err != nil {
		return err
	}
	k.evaluations[k.step] = e
	if k.step > 1 {
		return nil
	}
	tensors, err := k.tensors()
	if err != nil {
		return err
	}
	if k.step == 0 && k.initial != nil {
		tensors = k.initial
	}
	r := k.training.Recipe
	k.selection = scoring.Selection{Best: e.RecallAt1(), BestAt: k.step}
	m := checkpoint.Manifest{Run: "tiny", Step: int64(k.step), Recipe: string(r.Canonical()), RecipeHash: r.Hash()}
	k.best, err = checkpoint.Save(k.folder, m, map[string][]checkpoint.Tensor{rundir.ModelFile: tensors}, 1)
	return err
}

func (k *rank) score(ctx context.Context, g *method.Group, point string, test method.Embedded) (*evaluation, error) {
	if err := k.faults.at(point); err != nil {
		return nil, err
	}
	queries, gallery := evaluate.Queries(test.Split, test.Rows)
	results, err := k.training.Score(ctx, g, queries, gallery, false)
	if err != nil {
		return nil, err
	}
	return scoring.NewEvaluation(k.step, results, queries, test.Known, []int{1}), nil
}

// tensors returns a copy of the model.
func (k *rank) tensors() ([]checkpoint.Tensor, error) {
	now, err := k.training.Steps.State()
	if err != nil {
		return nil, err
	}
	whole := k.training.Whole(now)
	return weights.Tensors(whole.Network, slices.Clone(whole.Params), slices.Clone(whole.Buffers)), nil
}

func (k *rank) blocks(t *testing.T) [][]float32 {
	now, err := k.training.Steps.State()
	require.NoError(t, err)
	return k.training.Blocks(now)
}

func (*rank) WithProgress(ctx context.Context) context.Context { return ctx }
func (*rank) WithLiveness(ctx context.Context) context.Context { return ctx }
func (*rank) EndPhase(string)                                  {}
func (*rank) BeginPhase(string, int) func(int)                 { return func(int) {} }

func (k *rank) TimeStep(ctx context.Context, load func() error, compute func(context.Context) error) error {
	if err := errors.Join(load(), k.faults.at("step")); err != nil {
		return err
	}
	return compute(ctx)
}

func (k *rank) HoldInitial() (err error) {
	if err := k.faults.at("hold the initial model"); err != nil {
		return err
	}
	k.initial, err = k.tensors()
	return err
}

func (k *rank) ReplaceInitial(parent method.ParentModel) {
	tensors := parent.Tensors
	k.initial = tensors
}

// Readable makes the other ranks get the best model from rank 0.
func (*rank) Readable(r run.Rank) bool { return r == 0 }

func (k *rank) FindBest(run.Step) (string, error) { return k.best, nil }

// failingRing makes every collective of a method a point of failure.
type failingRing struct {
	ring   *allreduce.Ring
	faults *faults
}

func (f failingRing) AllGather(ctx context.Context, at run.Step, phase string, x []float32, parts []int) error {
	if err := f.faults.at(phase); err != nil {
		return err
	}
	return f.ring.AllGather(ctx, at, phase, x, parts)
}

func (f failingRing) Broadcast(ctx context.Context, at run.Step, phase string, has []bool, x []float32) error {
	if err := f.faults.at(phase); err != nil {
		return err
	}
	return f.ring.Broadcast(ctx, at, phase, has, x)
}
