package inputs

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/engine/lower"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/models/weights"
	"github.com/metrixml/metrix/internal/semi"
	"github.com/metrixml/metrix/internal/storage/checkpoint"
	"github.com/metrixml/metrix/internal/train/step"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
	"github.com/metrixml/metrix/run"
)

// These internal packages check their arguments too, because recipes, files and registered extensions reach them.
func TestInternalPackagesRefuseSpoiltArguments(t *testing.T) {
	for name, try := range map[string]trial{
		"engine": replicas, "host": hostSteps, "step": steps, "semi": semiSupervised, "weights": exports, "checkpoint": checkpoints,
	} {
		t.Run(name, try)
	}
}

func headOf(dim int) *model.Network {
	return must(model.Assemble("head", model.Shape{C: 4, H: 1, W: 1}, nil, model.EmbeddingHead(4, dim)))
}

// training returns the blocks of a network, and how they are trained.
func training(n *model.Network) (*engine.Blocks, *engine.Training) {
	b := engine.NewBlocks(n, 0)
	copy(b.Weights, wave(len(b.Weights)))
	t := &engine.Training{
		Shards: 1, Threads: 1, Loss: engine.Supervised{Loss: must(metrix.New(must(metrix.NewForm("contrastive", nil)), 1))},
		Optimizer: optim.DefaultConfig(), Groups: []optim.Group{{Hi: len(b.Weights), LRScale: 1}}, ClipNorm: 1,
	}
	b.Train(must(optim.New(t.Optimizer, len(b.Weights), t.Groups)), 0)
	return b, t
}

func replicas(t *testing.T) {
	valid := func() engine.Config {
		n := headOf(4)
		b, tr := training(n)
		return engine.Config{Network: n, Blocks: b, Threads: 1, Training: tr}
	}
	spoiling(valid, func(c engine.Config) ([]float32, error) {
		r, err := gorgonia.New().Open(c)
		if err != nil {
			return nil, err
		}
		defer r.Close()
		tape, err := r.Forward(engine.Input{Floats: wave(24)}, 6, engine.Forward{Mode: engine.Eval})
		if err != nil {
			return nil, err
		}
		return append([]float32{}, tape.Embeddings()...), nil
	})(t)

	c := valid()
	_, err := host.Open(c, nil)
	assert.ErrorContains(t, err, "is nil")
	c.Blocks = engine.NewBlocks(c.Network, 0)
	_, err = gorgonia.New().Open(c)
	assert.ErrorContains(t, err, "Blocks.Train")
	c.Network = headOf(8)
	_, err = gorgonia.New().Open(c)
	assert.ErrorContains(t, err, "NewBlocks of this network")

	assert.ErrorContains(t, lower.Check(nil), "is nil")
	_, err = onednn.Find(unknown)
	assert.ErrorContains(t, err, "no precision")
	_, err = cuda.Find(unknown, 0)
	assert.Error(t, err)
}

// hostSteps calls each part of a step by itself, so that none relies on the checks of another.
func hostSteps(t *testing.T) {
	type args struct {
		Blocks   *engine.Blocks
		Training *engine.Training
	}
	valid := func() args {
		b, tr := training(headOf(4))
		copy(b.Sums, wave(len(b.Weights)))
		return args{b, tr}
	}
	all := host.Active(valid().Blocks, false)
	for _, call := range []func(args) error{
		func(a args) error { return host.CountForward(a.Blocks, a.Training) },
		func(a args) error { return host.ClipNorm(a.Blocks, a.Training, all) },
		func(a args) error { return host.Update(a.Blocks, a.Training, 0.1, false) },
		func(a args) error {
			_, _, err := host.NextMoves(a.Blocks, a.Training, 0.1, all)
			return err
		},
		func(a args) error {
			c := engine.Comparison{Batch: metrix.Batch{Embeddings: unitRows(6), Labels: labels(), Dim: 4}, Count: 1, Rows: make([]int64, 24)}
			_, err := host.Compare(a.Blocks, a.Training, c, nil)
			return err
		},
	} {
		spoiling(valid, func(a args) ([]float32, error) { return nil, call(a) })(t)
		spoiling(func() engine.Training { return *valid().Training }, func(tr engine.Training) ([]float32, error) {
			b := valid().Blocks
			return b.Weights, call(args{b, &tr})
		}, ".Optimizer.Name")(t) // the host takes Blocks.Optimizer
		assert.ErrorContains(t, call(args{engine.NewBlocks(headOf(4), 0), valid().Training}), "Blocks.Train")
	}

	type reduction struct {
		Of     args
		Part   engine.Part
		Acc    []int64
		Latest []float32
	}
	spoiling(func() reduction { return reduction{valid(), all, make([]int64, all.Len()), wave(all.Len())} }, func(a reduction) ([]float32, error) {
		return nil, host.Reduce(a.Of.Blocks, a.Of.Training, a.Part, a.Acc, a.Latest, nil)
	})(t)
}

func semiSupervised(t *testing.T) {
	type args struct {
		Config                   semi.Config
		Rows, Matrix             []float32
		Labels                   []int32
		Dim, Height, Width, Keep int
		Fraction                 float64
	}
	for _, form := range []string{semi.Margin, semi.Angular} {
		spoiling(func() args {
			c := semi.DefaultConfig()
			c.Form = form
			return args{c, unitRows(6), wave(6), []int32{0, 0, 1, 1, -1, -1}, 4, 2, 3, 2, 0.5}
		}, func(a args) ([]float32, error) {
			if _, err := semi.SplitLabels(1, a.Fraction, a.Keep, classes()); err != nil {
				return nil, err
			}
			if err := semi.Retract(a.Matrix, a.Height, a.Width); err != nil {
				return nil, err
			}
			loss, grad := semi.New(a.Config, 1), make([]float32, len(a.Rows))
			if err := loss.Prepare(a.Rows, a.Labels, a.Dim); err != nil {
				return nil, err
			}
			loss.Evaluate(grad, 0, len(a.Labels), 1)
			return grad, nil
		})(t)
	}
}

func exports(t *testing.T) {
	type args struct {
		Model  weights.Model
		Format weights.Format
	}
	spec := tinySpec()
	spec.Norm = "batch"
	network, path := must(model.Build(spec)), filepath.Join(t.TempDir(), "model")
	valid := func() args {
		return args{weights.Model{Network: network, Params: wave(network.NumParams()), Buffers: wave(network.NumBuffers())}, weights.ONNX}
	}
	spoiling(valid, func(a args) ([]float32, error) { return nil, weights.Export(path, a.Format, a.Model, true) })(t)
	tensors := weights.Tensors(network, valid().Model.Params, valid().Model.Buffers)
	spoiling(func() weights.Model { return valid().Model }, func(m weights.Model) ([]float32, error) {
		_, err := weights.Apply(m.Network, m.Params, m.Buffers, tensors)
		return m.Params, err
	})(t)
}

func checkpoints(t *testing.T) {
	type args struct {
		Tensor checkpoint.Tensor
		Step   int64
		Keep   int
	}
	spoiling(func() args { return args{checkpoint.Tensor{Name: "w", Shape: []int{2, 3}, Data: wave(6)}, 1, 1} }, func(a args) ([]float32, error) {
		files := map[string][]checkpoint.Tensor{"model": {a.Tensor}}
		path, err := checkpoint.Save(t.TempDir(), checkpoint.Manifest{Step: a.Step}, files, a.Keep)
		if err == nil {
			_, _, unreadable := checkpoint.Load(path)
			assert.NoError(t, unreadable, "%+v", a)
		}
		return nil, err
	}, ".Tensor.Name")(t)
}

func steps(t *testing.T) {
	type args struct {
		Config    step.Config
		Labels    []int32
		ShardRows int
	}
	input := model.Shape{C: 4, H: 1, W: 1}
	network := must(model.Assemble("head", input, nil, model.EmbeddingHead(4, 4)))
	spoiling(func() args {
		return args{step.Config{
			Network: network, Engine: gorgonia.New(), Threads: 1, Rows: 6, Shards: 1, Loss: must(metrix.NewForm("proxy_anchor", nil)), Classes: 3,
			Mix: step.Mix{MixConfig: metrix.PaperMix(metrix.LevelEmbed)}, Optimizer: optim.DefaultConfig(), ProxyRate: 1,
			Schedule: optim.Schedule{Name: "cosine", Base: 0.1, Epochs: 1}, PerEpoch: 4,
		}, labels(), 6}
	}, func(a args) ([]float32, error) {
		trainer, err := step.New(a.Config)
		if err != nil {
			return nil, err
		}
		defer trainer.Close()
		place := step.NewPlace(must(allreduce.New(ringConfig(), nil)), 0, []run.Shards{{Count: 1}}, a.ShardRows)
		images := func(lo, hi int) (engine.Input, error) { return engine.Input{Floats: wave(24)[4*lo : 4*hi]}, nil }
		var out step.Outcome
		err = trainer.Initialize()
		for i := run.Step(0); i < 2 && err == nil; i++ {
			out, err = trainer.Step(t.Context(), place, &step.Batch{Step: i, Labels: a.Labels, Images: images})
		}
		assert.NotErrorIs(t, err, step.ErrDiverged, "%+v", a.Config)
		return []float32{float32(out.Loss.Total())}, err
	}, ".Config.Scratch")(t)
}
