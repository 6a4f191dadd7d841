package onednn

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// withVectors returns the engine, if it has the kernels of shim/vectors.h.
func withVectors(t *testing.T) *opener {
	ours := available(t, engine.F32).(*opener)
	if ours.lib.vectors == 0 {
		t.Skip("these kernels need AVX-512")
	}
	return ours
}

// Tiles and chains are whole and cut short. A failed probe would cost only time, so nothing else would show it.
func TestVectorsPassTheirProbe(t *testing.T) {
	lib := withVectors(t).lib
	for _, shape := range []struct{ in, out, bias int64 }{{384, 384, 1}, {16, 32, 0}, {1040, 272, 1}} {
		c := &convolution{lib: lib, weightCount: shape.in * shape.out, probed: map[probeKey]bool{}}
		c.base = geometry{
			in: shape.in, out: shape.out, bias: shape.bias,
			height: 1, width: 1, outHeight: 1, outWidth: 1, kernelHeight: 1, kernelWidth: 1, stride: 1,
		}
		for _, direction := range []int{forward, backwardData, backwardWeights} {
			for _, rows := range []int{leastVectors, 8, 19} {
				require.NoError(t, c.prepare(direction, rows))
				c.prepareVectors(direction, rows)
				require.True(t, c.usesVectors[direction][rows], "%+v, direction %d, %d rows", shape, direction, rows)
			}
		}
		c.close()
	}
}

// The pieces of 45 rows have two sizes, and one piece of 3 rows has a single row.
func TestVectorsHaveTheBitsOfOneDNN(t *testing.T) {
	ours := withVectors(t)
	without := *ours.lib
	without.vectors = 0
	m, err := model.Build(model.Spec{Arch: "conv4", Side: 16, Dim: 272, Width: 64})
	require.NoError(t, err)
	sameBits := func(a, b float32) bool { return math.Float32bits(a) == math.Float32bits(b) }
	for _, rows := range []int{3, 45} {
		t.Run(fmt.Sprint(rows, " rows"), func(t *testing.T) {
			want := stepAndEmbed(t, &opener{lib: &without, precision: engine.F32}, m, rows, 2)
			got := stepAndEmbed(t, ours, m, rows, 3)
			for name := range want {
				require.True(t, slices.EqualFunc(want[name], got[name], sameBits), name)
			}
		})
	}
}
