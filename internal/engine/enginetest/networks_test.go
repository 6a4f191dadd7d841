package enginetest

import (
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/model"
	"github.com/stretchr/testify/require"
)

// networks returns small networks that between them hold every layer kind but External, with odd
// shapes, biases, overlapping pools, both kinds of residual and both norms.
func networks(t testing.TB) []*model.Network {
	specs := []model.Spec{
		{Arch: "conv4", Side: 16, Dim: 6, Width: 8},
		{Arch: "conv4", Side: 17, Dim: 6, Width: 8, Norm: "batch"},
		{Arch: "resnet18", Side: 64, Dim: 5, Width: 8},
		{Arch: "conv4", Side: 18, Dim: 6, Width: 8, Norm: "batch", Cut: "conv2"},
	}
	networks := []*model.Network{pieces(t), bottlenecks(t)}
	for _, s := range specs {
		m, err := model.Build(s)
		require.NoError(t, err)
		networks = append(networks, m)
	}
	return append(networks, windows(t))
}

// transformers returns small vision transformers that between them hold every layer for tokens: with channels
// that fill no vector, heads of 8 and of 32, registers, layer scale, every pooling and head, and a cut between blocks. Some are convolutional
// networks with the poolings and the heads that these layers make possible.
func transformers(t testing.TB) []*model.Network {
	var networks []*model.Network
	for _, s := range []model.Spec{
		{Arch: "vit4", Side: 24, Dim: 6, Width: 24, Registers: 3, Pool: "both", Cut: "blocks.1", DropPath: 0.5},
		{Arch: "vit4", Side: 32, Dim: 6, Width: 16, Pool: "mean", Cut: "patch_embed"},
		{Arch: "conv4", Side: 24, Dim: 32, Width: 8, Pool: "mean", Head: "residual"},
		{Arch: "vit4", Side: 16, Dim: 32, Width: 16, Pool: "both", Head: "none"},
		{Arch: "conv4", Side: 24, Dim: 6, Width: 8, Pool: "gem", Head: "norm_linear"},
		{Arch: "conv4", Side: 24, Dim: 5, Width: 8, Pool: "gem", Cut: model.AfterPooling},
		{Arch: "vit4", Side: 16, Dim: 6, Width: 24, Registers: 1, InnerBlocks: true},
		{Arch: "resnet18", Side: 64, Dim: 5, Width: 8, InnerBlocks: true},
		{Arch: "conv4", Side: 16, ImageWidth: 272, Dim: 6, Width: 8, Pool: "max", Head: "plain_norm_linear"}, // its map is wider than a tile of oneDNN
	} {
		m, err := model.Build(s)
		require.NoError(t, err)
		networks = append(networks, m)
	}
	features, err := model.BuildHead(model.Spec{Arch: "vit4", Side: 32, Dim: 32, Width: 16, Pool: "both", Head: "residual", Cut: model.AfterPooling})
	require.NoError(t, err)
	networks = append(networks, crowd(t), features)
	// The first layers of others, in which are all kinds of layers that they have.
	for _, s := range []model.Spec{
		{Arch: "vit_s14", Side: 28, Dim: 5, Width: 16},
		{Arch: "clip_b32", Side: 64, Dim: 6, Width: 24},
		{Arch: "siglip_b32", Side: 96, Dim: 6, Width: 24},
		{Arch: "dinov3_s16", Side: 48, Dim: 6, Width: 48, Registers: 2},
		{Arch: "convnext_tiny", Side: 36, Dim: 6, Width: 24, DropPath: 0.5},
	} {
		m, err := model.Build(s)
		require.NoError(t, err)
		backbone, head := m.Backbone, m.Head
		if s.Arch == "convnext_tiny" {
			backbone = slices.Concat(backbone[:2], backbone[4:8]) // a block of each of two stages, and what is between them
			head = []model.Layer{&model.PoolTokens{Mean: true}, &model.LayerNorm{Name: "head.norm", Channels: 48},
				&model.Linear{Name: "embedding", In: 48, Out: 6, Bias: true}, &model.L2Norm{}}
		} else {
			backbone = slices.Concat(backbone[:5], backbone[len(backbone)-1:])
		}
		m, err = model.Assemble(s.Arch, m.Input, backbone, head)
		require.NoError(t, err)
		networks = append(networks, m)
	}
	return networks
}

// crowd has more tokens than engines take at a time.
func crowd(t testing.TB) *model.Network { return oneHead(t, 11, 11, 32) }

// oneHead is attention between the pixels of an image, with so many channels.
func oneHead(t testing.TB, height, width, channels int) *model.Network {
	backbone := []model.Layer{&model.Linear{Name: "qkv", In: 3, Out: 3 * channels, Bias: true, Each: true}, &model.Attention{Name: "attention", Heads: 1}}
	head := []model.Layer{&model.PoolTokens{Class: true, Mean: true}, &model.Linear{Name: "embedding", In: 2 * channels, Out: 5, Bias: true}, &model.L2Norm{}}
	m, err := model.Assemble("crowd", model.Shape{C: 3, H: height, W: width}, backbone, head)
	require.NoError(t, err)
	return m
}

// windows returns a network with 3 x 3 windows, for which engines have special paths. It has every
// padding, and image sizes and channel counts that fill no whole tile or vector.
func windows(t testing.TB) *model.Network {
	backbone := []model.Layer{
		&model.Conv{Name: "outside", In: 5, Out: 20, Kernel: 3, Stride: 1, Pad: 2, Bias: true},
		&model.GroupNorm{Name: "gn1", Channels: 20, Groups: 4},
		&model.ReLU{},
		&model.Conv{Name: "inside", In: 20, Out: 17, Kernel: 3, Stride: 1, Bias: true},
		&model.Residual{Name: "same", Main: []model.Layer{
			&model.Conv{Name: "up", In: 17, Out: 33, Kernel: 3, Stride: 1, Pad: 1},
			&model.BatchNorm{Name: "bn1", Channels: 33},
			&model.ReLU{},
			&model.Conv{Name: "down", In: 33, Out: 17, Kernel: 3, Stride: 1, Pad: 1},
		}},
		&model.Conv{Name: "stride", In: 17, Out: 18, Kernel: 3, Stride: 2, Pad: 1, Bias: true},
	}
	head := []model.Layer{&model.AvgMaxPool{}, &model.Linear{Name: "embedding", In: 18, Out: 5, Bias: true}, &model.L2Norm{}}
	m, err := model.Assemble("windows", model.Shape{C: 5, H: 13, W: 18}, backbone, head)
	require.NoError(t, err)
	return m
}

// largeWeights is a network whose weights are much larger than its feature maps. It has Winograd's tiles that the map does not fill, a
// stride, taps that see only padding, biases, and channels that fill no slab of onednn's batched kernels.
func largeWeights(t testing.TB) *model.Network {
	backbone := []model.Layer{
		&model.Conv{Name: "stem", In: 3, Out: 192, Kernel: 1, Stride: 1},
		&model.Conv{Name: "tiles", In: 192, Out: 192, Kernel: 3, Stride: 1, Pad: 1, Bias: true},
		&model.BatchNorm{Name: "bn1", Channels: 192},
		&model.ReLU{},
		&model.Residual{Name: "down", Main: []model.Layer{
			&model.Conv{Name: "stride", In: 192, Out: 256, Kernel: 3, Stride: 3, Pad: 1},
			&model.BatchNorm{Name: "bn2", Channels: 256},
			&model.ReLU{},
			&model.Conv{Name: "narrow", In: 256, Out: 256, Kernel: 3, Stride: 1, Pad: 1},
		}, Shortcut: []model.Layer{
			&model.Conv{Name: "point", In: 192, Out: 256, Kernel: 1, Stride: 3},
		}},
	}
	head := []model.Layer{&model.AvgMaxPool{}, &model.Linear{Name: "embedding", In: 256, Out: 128, Bias: true}, &model.L2Norm{}}
	m, err := model.Assemble("large weights", model.Shape{C: 3, H: 7, W: 3}, backbone, head)
	require.NoError(t, err)
	return m
}

// pieces is a network of what the built architectures do not have.
func pieces(t testing.TB) *model.Network {
	backbone := []model.Layer{
		&model.Conv{Name: "wide", In: 2, Out: 6, Kernel: 5, Stride: 3, Pad: 2, Bias: true},
		&model.ReLU{},
		&model.GroupNorm{Name: "gn", Channels: 6, Groups: 3},
		&model.Residual{Name: "plain", Main: []model.Layer{
			&model.Conv{Name: "even", In: 6, Out: 4, Kernel: 2, Stride: 1},
			&model.BatchNorm{Name: "bn", Channels: 4},
		}, Shortcut: []model.Layer{
			&model.MaxPool{Name: "shrink", Kernel: 2, Stride: 1},
			&model.Conv{Name: "point", In: 6, Out: 4, Kernel: 1, Stride: 1},
		}},
		&model.MaxPool{Name: "overlap", Kernel: 3, Stride: 2, Pad: 1},
		&model.Residual{Name: "identity", Main: []model.Layer{
			&model.Conv{Name: "skip", In: 4, Out: 4, Kernel: 3, Stride: 1, Pad: 1},
		}},
	}
	head := []model.Layer{
		&model.GroupNorm{Name: "headgn", Channels: 4, Groups: 2},
		&model.AvgMaxPool{},
		&model.Linear{Name: "hidden", In: 4, Out: 7},
		&model.ReLU{},
		&model.BatchNorm{Name: "headbn", Channels: 7},
		&model.Linear{Name: "embedding", In: 7, Out: 5, Bias: true},
		&model.L2Norm{},
	}
	m, err := model.Assemble("pieces", model.Shape{C: 2, H: 19, W: 14}, backbone, head)
	require.NoError(t, err)
	return m
}

// bottlenecks is the beginning of a narrow ResNet-50 with group norm: deep enough to have both kinds
// of shortcut, small enough for the reference.
func bottlenecks(t testing.TB) *model.Network {
	m, err := model.Build(model.Spec{Arch: "resnet50", Side: 32, Dim: 5, Width: 8, Norm: "group"})
	require.NoError(t, err)
	const untilLayer2 = 4 + 2*3 // stem and the three blocks of layer1, each with its ReLU
	m, err = model.Assemble("bottlenecks", m.Input, m.Backbone[:untilLayer2+2], model.EmbeddingHead(64, 5))
	require.NoError(t, err)
	return m
}

// fill makes weights and statistics such that no term of a layer's gradient vanishes: norms with scales
// other than 1, biases and means other than 0.
func fill(m *model.Network, b *engine.Blocks) {
	m.Init(b.Params().Of(b.Weights), b.Buffers, 3)
	r := random.Of(3, random.Test)
	unsettle(r, m.Params, b.Weights)
	unsettle(r, m.Buffers, b.Buffers)
	copy(b.Proxies.Of(b.Weights), noise(21, b.Proxies.Len()))
}

func unsettle(r *random.Rand, views []model.Param, block []float32) {
	for _, p := range views {
		view := p.Slice(block)
		for i := range view {
			switch p.Start {
			case model.Zero:
				view[i] = float32(0.2 * r.Norm())
			case model.One:
				view[i] = float32(r.Range(0.6, 1.4))
			}
		}
	}
}

// drawn has the longest noise of each seed so far, which begins with every shorter one.
var drawn sync.Map

// noise returns n normal values that depend on seed.
func noise(seed, n int) []float32 {
	if x, ok := drawn.Load(seed); ok && len(x.([]float32)) >= n {
		return slices.Clip(slices.Clone(x.([]float32)[:n]))
	}
	r := random.Of(uint64(seed), random.Test, 7)
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(r.Norm())
	}
	drawn.Store(seed, slices.Clone(x))
	return x
}

// distance is |a - b| / |b|, the relative difference of two vectors; |a| if b is 0.
func distance(a, b []float32) float64 {
	var diff, size float64
	for i := range b {
		d := float64(a[i]) - float64(b[i])
		diff += d * d
		size += float64(b[i]) * float64(b[i])
	}
	if size == 0 {
		size = 1
	}
	return math.Sqrt(diff / size)
}
func smooth(t testing.TB) *model.Network {
	conv := func(name string, in, out, kernel, stride int) model.Layer {
		return &model.Conv{Name: name, In: in, Out: out, Kernel: kernel, Stride: stride, Pad: kernel / 2}
	}
	backbone := []model.Layer{
		conv("stem", 3, 16, 3, 1),
		&model.BatchNorm{Name: "bn", Channels: 16},
		&model.Residual{Name: "block", Main: []model.Layer{
			conv("down", 16, 32, 3, 2), &model.GroupNorm{Name: "gn", Channels: 32, Groups: 4},
			conv("same", 32, 32, 3, 1), &model.BatchNorm{Name: "bn2", Channels: 32},
		}, Shortcut: []model.Layer{conv("short", 16, 32, 1, 2), &model.BatchNorm{Name: "bn3", Channels: 32}}},
		conv("last", 32, 24, 1, 1),
	}
	head := []model.Layer{&model.Linear{Name: "embedding", In: 24 * 6 * 6, Out: 10, Bias: true}, &model.L2Norm{}}
	m, err := model.Assemble("smooth", model.Shape{C: 3, H: 12, W: 12}, backbone, head)
	require.NoError(t, err)
	return m
}
