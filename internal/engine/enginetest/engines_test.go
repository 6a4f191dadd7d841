package enginetest

import (
	"io"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/internal/engine/onednn"
	"github.com/metrixml/metrix/internal/engine/xla"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/model"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

func TestGorgonia(t *testing.T) {
	e := gorgonia.New()
	t.Log(e.Description())
	conform(t, e, single())
	conformWithNonSquareImages(t, e, single())
	conformWithTokens(t, e, single())
	stepsOfTransformer(t, e)
}

// onOneDNN returns the engine, or skips the test where oneDNN is not installed or does without bfloat16.
func onOneDNN(t *testing.T, p engine.Precision) engine.Engine {
	t.Helper()
	e, err := onednn.Find(p)
	if err != nil {
		t.Skip(err)
	}
	return e
}

func TestOneDNN(t *testing.T) {
	e := onOneDNN(t, engine.F32)
	t.Log(e.Description())
	conform(t, e, single())
	conformWithNonSquareImages(t, e, single())
	conformWithTokens(t, e, single())
	testBatchInvariance(t, e, append(networks(t), transformers(t)...))
	stepsOfResNet(t, e)
	stepsOfTransformer(t, e)
}

// The kernels for large weights keep the contract, and the bits of a row depend on neither the other rows nor the threads.
func TestOneDNNWithBatchedKernels(t *testing.T) {
	testenv.Long(t)
	e, m := onOneDNN(t, engine.F32), largeWeights(t)
	plain := compute(t, e, m)
	m.BatchedKernels = true
	require.NotEqual(t, plain.eval, compute(t, e, m).eval, "other kernels round differently")
	networks := []*model.Network{m}
	testReference(t, e, m, single())
	testBits(t, e, networks, 41) // several chains of the weight gradient, and several ranges of rows
	testFrozen(t, e, networks, single())
	testVersion(t, e, m)
	testRows(t, e, networks)
	testBatchInvariance(t, e, networks)
}

// A transformer's linear layers take these kernels with AVX-512, or if there are few tokens. They read recomputed activations.
func TestOneDNNWithBatchedKernelsAndTokens(t *testing.T) {
	testenv.Long(t)
	e := onOneDNN(t, engine.F32)
	m, err := model.Build(model.Spec{Arch: "vit_s14", Side: 28, Dim: 128, Width: 256})
	require.NoError(t, err)
	m, err = model.Assemble("few tokens", m.Input, slices.Concat(m.Backbone[:5], m.Backbone[len(m.Backbone)-1:]), m.Head)
	require.NoError(t, err)
	m.BatchedKernels = true
	networks := []*model.Network{m}
	testReference(t, e, m, single())
	testBits(t, e, networks, 9)
	testBatchInvariance(t, e, networks)
}

// With AVX-512, convolutions of one pixel are blocked matrix products. Their sizes here leave short strips, panels and chains.
func TestOneDNNWithMatrixProducts(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	backbone := []model.Layer{
		&model.Conv{Name: "stem", In: 3, Out: 128, Kernel: 1, Stride: 1},
		&model.Conv{Name: "wide", In: 128, Out: 448, Kernel: 1, Stride: 1},
		&model.BatchNorm{Name: "bn", Channels: 448},
		&model.ReLU{},
		&model.Conv{Name: "deep", In: 448, Out: 128, Kernel: 1, Stride: 1, Bias: true},
	}
	head := []model.Layer{&model.AvgMaxPool{}, &model.Linear{Name: "embedding", In: 128, Out: 128, Bias: true}, &model.L2Norm{}}
	m, err := model.Assemble("matrix products", model.Shape{C: 3, H: 7, W: 5}, backbone, head)
	require.NoError(t, err)
	m.BatchedKernels = true
	e, networks := onOneDNN(t, engine.F32), []*model.Network{m}
	testReference(t, e, m, single())
	testBits(t, e, networks, 61)
	testVersion(t, e, m)
	testBatchInvariance(t, e, networks)
}

// With AVX-512, attention is computed in tiles. These sizes take tiles of every height and width, with and without padded keys.
func TestOneDNNWithTilesOfAttention(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	e := onOneDNN(t, engine.F32)
	for _, size := range []struct{ tokens, channels int }{{13, 16}, {21, 80}, {64, 64}, {71, 64}} {
		testReference(t, e, oneHead(t, size.tokens, 1, size.channels), single())
	}
}

// channelsLast is the engine of engine.layout: channels_last.
func channelsLast(e engine.Engine) engine.Engine {
	return e.(onednn.Tunable).ChannelsLast()
}

// wholeBlocks are networks whose channels all fill whole vectors, as channels last needs, with each kind of norm and each op that is fused.
func wholeBlocks(t testing.TB) (networks []*model.Network) {
	for _, s := range []model.Spec{
		{Arch: "conv4", Side: 18, Dim: 6, Width: 16},
		{Arch: "conv4", Side: 17, Dim: 6, Width: 16, Norm: "batch"},
		{Arch: "resnet18", Side: 40, Dim: 6, Width: 16, Cut: "layer2"},
		{Arch: "vit_s14", Side: 56, Dim: 6, Width: 32, LoRA: 16, DropPath: 0.5},
		{Arch: "clip_b32", Side: 64, Dim: 6, Width: 32},
	} {
		m, err := model.Build(s)
		require.NoError(t, err)
		switch s.Arch {
		case "resnet18":
			m, err = model.Assemble(s.Arch, m.Input, m.Backbone, []model.Layer{&model.AvgMaxPool{}, &model.L2Norm{}})
		case "vit_s14", "clip_b32":
			m, err = model.Assemble(s.Arch, m.Input, slices.Concat(m.Backbone[:6], m.Backbone[len(m.Backbone)-1:]), m.Head)
		}
		require.NoError(t, err)
		networks = append(networks, m)
	}
	return networks
}

// The layout for AMX keeps the contract. It is the same code in f32, which any processor has.
func TestOneDNNWithChannelsLast(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	blocked := onOneDNN(t, engine.F32)
	e, own := channelsLast(blocked), wholeBlocks(t)
	for _, m := range slices.Concat(own, []*model.Network{pieces(t), bottlenecks(t), crowd(t)}) {
		t.Run(m.Name, func(t *testing.T) { testReference(t, e, m, single()) })
	}
	testBits(t, e, own, 33)
	testFrozen(t, e, own, single())
	testVersion(t, e, own[2])
	testRows(t, e, own)
	testBatchInvariance(t, e, slices.Concat(own, transformers(t)))
}

func TestOneDNNWithChannelsLastInBF16(t *testing.T) {
	testenv.LongConcurrent(t)
	e, own := channelsLast(onOneDNN(t, engine.BF16)), wholeBlocks(t)
	if testing.Short() { // the race detector needs the threads, but not the slow reference
		testBits(t, e, own, 9)
		return
	}
	for _, m := range own {
		most := tolerance{Output: 5e-2, Gradient: 0.6} // ReLUs and maxima decide otherwise than in double precision
		if m.Tokens {
			most.Gradient = 5e-2
		}
		t.Run(m.Name, func(t *testing.T) { testReference(t, e, m, most) })
	}
	conformSmoothly(t, e, 2e-2)
	testBits(t, e, own, 33)
	testBatchInvariance(t, e, own)
}

func TestNoToleranceAcceptsAGradientOfZero(t *testing.T) {
	const widest = 1.5
	m := pieces(t)
	want := compute(t, newReference(), m).sums[engine.Train]
	require.Empty(t, wrongGradients(m, want, want, widest))
	for _, p := range m.Params {
		got := slices.Clone(want)
		clear(p.Slice(got))
		require.NotEmpty(t, wrongGradients(m, want, got, widest), p.Name)
	}
}

// In bfloat16 a ReLU or a maximum now and then decides otherwise than in double precision, and each such
// decision is off by a whole value. So networks with decisions are held to the contract, and each gradient
// to about the size of the true one, within the limits of wrongGradients; smooth ones are held to 2 %.
func TestOneDNNInBF16(t *testing.T) {
	testenv.Long(t)
	e := onOneDNN(t, engine.BF16)
	coarse := tolerance{Output: 5e-2, Gradient: 1.5}
	conform(t, e, coarse)
	conformSmoothly(t, e, 2e-2)
	conformWithTokens(t, e, tolerance{Output: 2e-2, Gradient: 5e-2, Deciding: 0.2, ResNet: &coarse})
	testBatchInvariance(t, e, append(networks(t), transformers(t)...))
}

// onXLA returns the engine on the plugin that METRIX_XLA_PLUGIN names, as on a card, or on the one for the CPU.
func onXLA(t *testing.T, p engine.Precision) engine.Engine {
	t.Helper()
	if os.Getenv(xla.EnvPlugin) == "" {
		const folder = "../../../.gpu/xla"
		if _, err := os.Stat(folder); err != nil {
			t.Skip("needs XLA's plugin for the CPU, which 'make test' fetches")
		}
		t.Setenv(xla.EnvPlugin, folder)
	}
	plugin, err := xla.Look()
	require.NoError(t, err)
	e, err := plugin.Open(p, 0)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, e.(io.Closer).Close()) })
	return e
}

func TestXLA(t *testing.T) {
	onCPU := os.Getenv(xla.EnvPlugin) == ""
	e, most := onXLA(t, engine.F32), single()
	most.Compiles = true
	conform(t, e, most)
	if testing.Short() {
		return
	}
	conformWithNonSquareImages(t, e, most)
	conformWithTokens(t, e, most)
	conformInShort(t, e)
	testBatchInvariance(t, e, transformers(t)[:1])
	stepsOfTransformer(t, e)
	if onCPU {
		gradientsOfResNet(t, e)
		return
	}
	stepsOfResNet(t, e)
}

func TestXLAInBF16(t *testing.T) {
	testenv.Long(t)
	e := onXLA(t, engine.BF16)
	conformSmoothly(t, e, 2e-2)
	conformExactly(t, e)
	testReference(t, e, transformers(t)[0], tolerance{Output: 2e-2, Gradient: 5e-2})
	testBatchInvariance(t, e, []*model.Network{smooth(t), transformers(t)[0]})
}
