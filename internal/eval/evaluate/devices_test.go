package evaluate

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/optim"
)

// Several devices embed a block each at the same time, and images have the bits that one device gives them.
func TestBlocksOnSeveralDevices(t *testing.T) {
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 6, Width: 8})
	require.NoError(t, err)
	form, err := metrix.NewForm("multi_similarity", nil)
	require.NoError(t, err)
	loss, err := metrix.New(form, 1)
	require.NoError(t, err)
	embed := func(e engine.Engine) []float32 {
		b := engine.NewBlocks(m, 0)
		m.Init(b.Weights, b.Buffers, 1)
		training := &engine.Training{Shards: 1, Loss: engine.Supervised{Loss: loss}, Optimizer: optim.DefaultConfig(), Groups: []optim.Group{{Hi: len(b.Weights), LRScale: 1}}}
		o, err := optim.New(training.Optimizer, len(b.Weights), training.Groups)
		require.NoError(t, err)
		b.Train(o, 0)
		r, err := e.Open(engine.Config{Network: m, Blocks: b, Threads: 1, Training: training})
		require.NoError(t, err)
		defer func() { require.NoError(t, r.Close()) }()
		const images = 5*BlockRows + 7
		out := make([]float32, images*m.Dim)
		x := Embedder{Replica: r, Network: m, Threads: 2}
		require.NoError(t, x.EmbedEach(t.Context(), out, images, func(_ context.Context, pixels []float32, i int) error {
			random := random.Of(1, random.Test, uint64(i))
			for k := range pixels {
				pixels[k] = float32(random.Norm())
			}
			return nil
		}))
		return out
	}
	one := gorgonia.New()
	require.Equal(t, embed(one), embed(multidevice.Of(one, one, one)))
}

// waiting is an accelerator that embeds an image as its first value, once the next block is being loaded.
type waiting struct {
	engine.Replica
	engine.Tape
	loading chan struct{}
	rows    []float32
}

func (w waiting) Accelerators() []engine.Accelerator { return make([]engine.Accelerator, 1) }
func (w waiting) Embeddings() []float32              { return w.rows }
func (w waiting) Release()                           {}

func (w waiting) Forward(x engine.Input, _ int, _ engine.Forward) (engine.Tape, error) {
	<-w.loading
	w.rows = slices.Clone(x.Floats)
	return w, nil
}

func TestImagesAreLoadedWhileAcceleratorsCompute(t *testing.T) {
	const images = 3*BlockRows + 1
	w, got := waiting{loading: make(chan struct{})}, make([]float32, images)
	x := Embedder{Replica: w, Network: &model.Network{Input: model.Shape{C: 1, H: 1, W: 1}, Dim: 1}, Threads: 2}
	require.NoError(t, x.EmbedEach(t.Context(), got, images, func(_ context.Context, pixels []float32, i int) error {
		if pixels[0] = float32(i); i == 2*BlockRows-1 {
			close(w.loading)
		}
		return nil
	}))
	for i, v := range got {
		require.EqualValues(t, i, v)
	}
}

// locking is an accelerator that notes its page-locked memory.
type locking struct {
	engine.Accelerator
	memory *[]byte
}

func (l locking) LockPixels(x []byte) func() {
	*l.memory = x
	return func() { *l.memory = nil }
}

// lockedOnly is a replica that refuses images outside of that memory.
type lockedOnly struct {
	echoing
	device locking
}

func (r lockedOnly) Accelerators() []engine.Accelerator { return []engine.Accelerator{r.device} }

func (r lockedOnly) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	memory := *r.device.memory
	if len(memory) == 0 || &x.Pixels[0] != &memory[0] && &x.Pixels[0] != &memory[len(memory)/2] {
		return nil, errors.New("the images are not locked")
	}
	return r.echoing.Forward(x, n, opt)
}

func TestALongEvaluationLocksItsImages(t *testing.T) {
	r := lockedOnly{echoing{bytes: new(int)}, locking{memory: new([]byte)}}
	e := Embedder{Replica: r, Network: &model.Network{Input: echoed, Dim: echoed.Size()}, Transform: new(dataset.Transform), Threads: 2}
	embed := func(images int) error {
		return e.EmbedSource(t.Context(), make([]float32, images*echoed.Size()), images, Source{LoadBytes: func(context.Context, []byte, int) error { return nil }})
	}
	require.NoError(t, embed(minRoundsToPageLock*BlockRows))
	require.Nil(t, *r.device.memory)
	require.ErrorContains(t, embed(2*BlockRows), "not locked")
}

// echoing is a replica whose embedding of an image is the image. It counts the bytes that it gets.
type echoing struct {
	engine.Replica
	engine.Tape
	devices    int
	normalizes bool
	bytes      *int
	rows       []float32
}

func (e echoing) Accelerators() []engine.Accelerator { return make([]engine.Accelerator, e.devices) }
func (e echoing) NormalizesImages() bool             { return e.normalizes }
func (e echoing) Embeddings() []float32              { return e.rows }
func (e echoing) Release()                           {}

var echoed = model.Shape{C: 3, H: 7, W: 5}

func (e echoing) Forward(x engine.Input, n int, _ engine.Forward) (engine.Tape, error) {
	if err := x.Check(n, echoed); err != nil {
		return nil, err
	}
	*e.bytes += len(x.Pixels)
	e.rows = make([]float32, n*echoed.Size())
	x.Write(e.rows, echoed.W)
	return e, nil
}

func TestGPUsGetImagesAsBytes(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, dataset.Synth(t.Context(), dir, dataset.SynthConfig{Classes: 20, Images: 5, Side: 16, Seed: 1}))
	set, err := dataset.Open(dir, "")
	require.NoError(t, err)
	transform := &dataset.Transform{Size: echoed.H, Width: echoed.W, Mean: [3]float32{0.4, 0.5, 0.6}, Std: [3]float32{0.3, 0.2, 0.25}}
	room := new([]float32)
	embed := func(r echoing, images int) (rows []float32, bytes int) {
		r.bytes = &bytes
		e := Embedder{Replica: r, Network: &model.Network{Input: echoed, Dim: echoed.Size()}, Transform: transform, Threads: 2, Pixels: room}
		rows = make([]float32, images*echoed.Size())
		require.NoError(t, e.Embed(t.Context(), rows, set.Test, 0, images))
		return rows, bytes
	}
	for _, images := range []int{1, 2*BlockRows + 3} {
		want, bytes := embed(echoing{}, images)
		require.Zero(t, bytes, "a CPU takes floats")
		for _, gpu := range []echoing{{devices: 1}, {normalizes: true}} {
			got, bytes := embed(gpu, images)
			require.Equal(t, want, got)
			require.Equal(t, len(want), bytes)
		}
	}
}
