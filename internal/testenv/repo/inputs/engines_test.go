package inputs

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/assert"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/engine/lower"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
)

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

// clients has no valid call, which needs a coordinator.
func clients(t *testing.T) {
	ctx, none := context.Background(), api.Dial(nil, "group")
	_, status := none.Status(ctx)
	_, watch := none.Watch(ctx, "run", "worker", func() api.Progress { return api.Progress{} })
	_, follow := none.Follow(func(string, []byte) {})
	greet := api.Greet(ctx, nil, "group", func(api.Hello) bool { return false })
	for i, err := range []error{status, watch, follow, greet, none.Finish(ctx, "run", 1), none.AddNode(ctx, "a", "a:1"), none.Publish("run", "news", 1)} {
		assert.ErrorContains(t, err, "connection", "call %d", i)
	}

	unused := new(nats.Conn)
	_, watch = api.Dial(unused, "group").Watch(ctx, "run", "worker", nil)
	_, follow = api.Dial(unused, "group").Follow(nil)
	for i, err := range []error{watch, follow, api.Greet(ctx, unused, "group", nil)} {
		assert.ErrorContains(t, err, "is nil", "call %d", i)
	}
	_, err := api.Encode(make(chan int))
	assert.Error(t, err)
}
