package enginetest

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/model"
)

// pairedLayers are backbones for onednn's kernels that multiply in bfloat16. They have no ReLU, whose decisions rounding would turn, so a
// tight tolerance holds for their gradients. Their sizes leave short strips, panels and chains, and an odd number of pixels.
func pairedLayers(t testing.TB) (networks []*model.Network) {
	backbones := [][]model.Layer{{
		&model.Conv{Name: "stem", In: 3, Out: 128, Kernel: 1, Stride: 1},
		&model.Conv{Name: "wide", In: 128, Out: 832, Kernel: 1, Stride: 1},
		&model.BatchNorm{Name: "bn", Channels: 832},
		&model.Conv{Name: "two chains", In: 832, Out: 128, Kernel: 1, Stride: 1, Bias: true},
	}, {
		&model.Conv{Name: "stem", In: 3, Out: 192, Kernel: 1, Stride: 1},
		&model.Conv{Name: "tiles", In: 192, Out: 192, Kernel: 3, Stride: 1, Pad: 1, Bias: true},
		&model.Conv{Name: "stride", In: 192, Out: 320, Kernel: 3, Stride: 3, Pad: 1},
		&model.BatchNorm{Name: "bn", Channels: 320},
		&model.Conv{Name: "narrow", In: 320, Out: 128, Kernel: 3, Stride: 1, Pad: 1},
	}}
	for i, name := range []string{"matrix products", "taps"} {
		head := []model.Layer{&model.Linear{Name: "embedding", In: 128 * []int{7 * 3, 3 * 1}[i], Out: 8, Bias: true}, &model.L2Norm{}}
		m, err := model.Assemble(name, model.Shape{C: 3, H: 7, W: 3}, backbones[i], head)
		require.NoError(t, err)
		networks = append(networks, m)
	}
	return networks
}

// The kernels that multiply in bfloat16 match the reference, and the bits of a row depend on neither the other rows nor the threads.
func TestOneDNNWithPairedKernels(t *testing.T) {
	testenv.Long(t)
	plain := onOneDNN(t, engine.BF16)
	e := plain.(interface{ Paired() engine.Engine }).Paired()
	hasPairs := strings.Contains(e.Description(), "avx512_core_bf16")
	smooth := append(pairedLayers(t), oneHead(t, 13, 1, 16), oneHead(t, 21, 1, 80), oneHead(t, 64, 1, 64), oneHead(t, 71, 1, 48))
	for _, m := range smooth {
		unpaired := compute(t, plain, m)
		require.Equal(t, hasPairs, !slices.Equal(unpaired.sums[engine.Train], compute(t, e, m).sums[engine.Train]), m.Name)
		t.Run(m.Name, func(t *testing.T) { testReference(t, e, m, tolerance{Output: 2e-2, Gradient: 3e-2}) })
	}

	rectified := largeWeights(t)
	testReference(t, e, rectified, tolerance{Output: 5e-2, Gradient: 0.6})
	testVersion(t, e, rectified)
	testVersion(t, e, smooth[0]) // Its weights are packed for inference.

	networks := append(smooth[:3:3], rectified)
	testBits(t, e, networks, 101) // several chains of the weight gradient, and several ranges of rows
	testBatchInvariance(t, e, networks)
}

// Narrow and strided convolutions of one pixel on large maps take our kernel for their weight gradient alone. The odd sizes leave a short
// chain, and a last line and column that the stride reaches.
func TestOneDNNWithPairedWeightGradients(t *testing.T) {
	testenv.Long(t)
	plain := onOneDNN(t, engine.BF16)
	e := plain.(interface{ Paired() engine.Engine }).Paired()
	m, err := model.Assemble("weight gradients", model.Shape{C: 3, H: 29, W: 31}, []model.Layer{
		&model.Conv{Name: "stem", In: 3, Out: 64, Kernel: 1, Stride: 1},
		&model.Conv{Name: "narrow", In: 64, Out: 320, Kernel: 1, Stride: 1},
		&model.BatchNorm{Name: "bn", Channels: 320},
		&model.Conv{Name: "strided", In: 320, Out: 256, Kernel: 1, Stride: 2},
	}, []model.Layer{&model.Linear{Name: "embedding", In: 256 * 16 * 15, Out: 8}, &model.L2Norm{}})
	require.NoError(t, err)
	unpaired, paired := compute(t, plain, m).sums[engine.Train], compute(t, e, m).sums[engine.Train]
	for _, p := range m.Params {
		ours := strings.HasPrefix(p.Name, "narrow") || strings.HasPrefix(p.Name, "strided")
		require.Equal(t, ours && strings.Contains(e.Description(), "avx512_core_bf16"), !slices.Equal(p.Slice(unpaired), p.Slice(paired)), p.Name)
	}
	testReference(t, e, m, tolerance{Output: 2e-2, Gradient: 3e-2})
	testBits(t, e, []*model.Network{m}, 9)
}
