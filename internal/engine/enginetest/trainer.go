package enginetest

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
)

// Trainer takes whole training steps on one engine, without a worker: multi-similarity with
// embedding-level mixing, AdamW with a weight decay of 0.01.
type Trainer struct {
	engine.Replica
	*engine.Blocks
	// Labels has the class of each row of a batch. By default there are four rows of each class.
	Labels []int32
	// Calls is the number of forward passes that a batch is split into.
	Calls int
	// Alone simulates a worker without peers, whose replica may leave the gradients where it computed them, instead of in Sums.
	Alone bool
	// Rows are the embeddings of the last step.
	Rows []float32

	network *model.Network
	mix     metrix.Mix
}

// NewTrainer opens m until the end of the test. batch is the number of rows of a batch.
func NewTrainer(t testing.TB, e engine.Engine, m *model.Network, batch, threads int, mix metrix.Mix) *Trainer {
	form, err := metrix.NewForm("multi_similarity", nil)
	require.NoError(t, err)
	loss, err := metrix.New(form, threads)
	require.NoError(t, err)
	// The loss has no proxies.
	tr := &Trainer{Blocks: engine.NewBlocks(m, 0), Calls: 1, Rows: make([]float32, batch*m.Dim), network: m, mix: mix}
	for i := range batch {
		tr.Labels = append(tr.Labels, int32(i/4))
	}
	// The seed, 3, is fixed, so all trainers of a network start from the same weights.
	m.Init(tr.Blocks.Params().Of(tr.Weights), tr.Buffers, 3)
	training := &engine.Training{
		Shards: 1, Loss: engine.Supervised{Loss: loss}, Optimizer: optim.DefaultConfig(),
		Groups: []optim.Group{{Hi: len(tr.Weights), LRScale: 1, WeightDecay: 0.01}},
	}
	training.Optimizer.Threads = threads
	o, err := optim.New(training.Optimizer, len(tr.Weights), training.Groups)
	require.NoError(t, err)
	// The trainer adds no sums of its own to those of a step.
	tr.Train(o, 0)
	tr.Replica, err = e.Open(engine.Config{Network: m, Blocks: tr.Blocks, Threads: threads, Training: training})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, tr.Close()) })
	return tr
}

// Step takes a step on a batch x of images and returns the loss before the update. The gradients stay in
// Sums.
func (tr *Trainer) Step(t testing.TB, x []float32, lr float64) float64 {
	// The whole batch is one shard.
	require.NoError(t, tr.Begin(1))
	n, dim := len(tr.Labels)/tr.Calls, tr.network.Dim
	var tapes []engine.Tape
	for i := range tr.Calls {
		tape, err := tr.Forward(engine.Input{Floats: x}.Slice(i*n, (i+1)*n, tr.network.Input.Size()), n, engine.Forward{})
		require.NoError(t, err)
		copy(tr.Rows[i*n*dim:], tape.Embeddings())
		tapes = append(tapes, tape)
	}
	// Compare returns the gradient with respect to the embeddings as exact fixed-point sums, and Backward takes it as floats.
	sums, grads := make([]int64, len(tr.Rows)), make([]float32, len(tr.Rows))
	b := metrix.Batch{Embeddings: tr.Rows, Labels: tr.Labels, Dim: dim}
	values, err := tr.Compare(engine.Comparison{Batch: b, Mix: tr.mix, Count: 1, Rows: sums})
	require.NoError(t, err)
	exact.Float32(grads, sums)
	for i, tape := range tapes {
		var opt engine.Backward
		// The last pass completes the shard.
		if i == tr.Calls-1 {
			opt = engine.Backward{Whole: true, Ready: func(_, _ int) {}}
		}
		_, err = tr.Backward(tape, grads[i*n*dim:][:n*dim], opt)
		require.NoError(t, err)
	}
	// Unless the trainer is Alone, it acts as a worker whose peers add only zeros, which brings the gradients to Sums.
	for _, part := range []engine.Part{tr.Backbone, tr.Rest()} {
		var sum func(engine.Summands) error
		if !tr.Alone {
			sum = func(s engine.Summands) error { return s.Finish(make([]int64, part.Len()), 0) }
		}
		require.NoError(t, tr.Reduce(part, sum))
	}
	// The update is of all weights, not of the head alone.
	require.NoError(t, tr.Update(lr, false))
	return values[0].Total()
}

// Params returns the parameters as they are now.
func (tr *Trainer) Params(t testing.TB) []float32 {
	require.NoError(t, tr.Fetch())
	return slices.Clone(tr.Blocks.Params().Of(tr.Weights))
}
