package onednn

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
)

// BenchmarkConvolution runs convolutions of ResNets in all directions, with one thread, in the ways that the engine takes:
// by Winograd, by oneDNN and, without AVX-512, directly.
func BenchmarkConvolution(b *testing.B) {
	lib := available(b, engine.F32).(*opener).lib
	for _, c := range []struct {
		way                        string
		rows, in, side, out        int64
		kernel, stride, pad, first int64
	}{
		{"winograd", 1, 64, 56, 64, 3, 1, 1, 0},
		{"winograd", 1, 128, 28, 128, 3, 1, 1, 0},
		{"winograd", 5, 256, 14, 256, 3, 1, 1, 0},
		{"onednn", 1, 64, 56, 256, 1, 1, 0, 0},
		{"onednn", 5, 1024, 14, 256, 1, 1, 0, 0},
		{"onednn", 5, 256, 14, 256, 3, 2, 1, 0},
		{"direct", 2, 512, 2, 512, 3, 1, 1, 2},
		{"direct", 8, 512, 2, 512, 3, 1, 1, 2},
	} {
		to := (c.side+2*c.pad-c.kernel)/c.stride + 1
		g := geometry{
			rows: c.rows, in: c.in, height: c.side, width: c.side, out: c.out, outHeight: to, outWidth: to,
			kernelHeight: c.kernel, kernelWidth: c.kernel, stride: c.stride, pad: c.pad,
		}
		for g.direction = c.first; g.direction <= backwardWeights; g.direction++ {
			name := fmt.Sprintf("%s/%dx%dx%d/%dx%d/stride=%d/images=%d/%s", c.way, c.in, c.side, c.side, c.kernel, c.kernel, c.stride, c.rows,
				[]string{"forward", "data", "weights"}[g.direction])
			b.Run(name, func(b *testing.B) { benchmarkConvolution(b, lib, g) })
		}
	}
}

func benchmarkConvolution(b *testing.B, lib *library, g geometry) {
	conv := lib.newConv(&g, 0)
	defer lib.freeConv(conv)
	require.Empty(b, lib.errorOf(conv))
	take := func(bytes int64) uintptr {
		address, err := lib.take(bytes + 64)
		require.NoError(b, err)
		b.Cleanup(func() { lib.free(address, bytes+64) })
		return address
	}
	x, y := take(4*g.rows*g.in*g.height*g.width), take(4*g.rows*g.out*g.outHeight*g.outWidth)
	w := &worker{p: [10]uintptr{conv, x, take(lib.convWeights(conv)), 0, y, take(lib.convScratch(conv))}}
	start := cpuSeconds()
	for b.Loop() {
		require.Zero(b, w.call(lib.run))
	}
	products := g.rows * g.in * g.out * g.kernelHeight * g.kernelWidth * g.outHeight * g.outWidth
	b.ReportMetric(2e-9*float64(products)*float64(b.N)/(cpuSeconds()-start), "GFLOP/cpu-s")
}
