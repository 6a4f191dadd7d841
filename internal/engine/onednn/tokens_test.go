package onednn

import (
	"math"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// The compiler fuses products and sums as it likes in each kernel. Where the backward stands in for the forward, both must agree.
func TestGELUHasTheSameBitsOnTheWayBack(t *testing.T) {
	const n = 1 << 16
	lib, w, compared := available(t, engine.F32).(*opener).lib, &worker{}, 0
	all := noise(5 * n)
	all = all[-floats(all)%alignment/4:]
	x, y, again, dx := all[:n], all[n:2*n], all[2*n:3*n], all[3*n:4*n]
	for _, l := range []model.GELU{{}, {Slope: 1.702}, {Slope: 1.596, Cube: 0.0714}} {
		if !new(graph).gelu(&l, &value{}).recomputer.(*kernelOp).recomputesInBackward {
			continue
		}
		numbers := [8]int64{n, int64(math.Float32bits(float32(l.Slope))), int64(math.Float32bits(float32(l.Cube)))}
		w.run(lib.find("gelu", 0), [10]uintptr{floats(y), floats(x)}, numbers)
		w.run(lib.find("gelu_back", 0), [10]uintptr{0: floats(dx), 1: floats(x), 5: floats(x), 8: floats(again)}, numbers)
		require.True(t, slices.Equal(y, again), "%+v", l)
		compared++
	}
	require.NotZero(t, compared)
}

func TestDenormalsAreFlushedOnlyInTheWrapper(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("other processors keep denormal numbers")
	}
	runtime.LockOSThread() // the mode belongs to the thread
	defer runtime.UnlockOSThread()
	lib := available(t, engine.F32).(*opener).lib
	product := func(w *worker) float32 {
		x := noise(3)
		x[1], x[2] = 1e-30, 1e-10
		w.run(lib.find("scale", 0), [10]uintptr{floats(x), floats(x[1:]), floats(x[2:])}, [8]int64{1, 1})
		return x[0]
	}
	require.Zero(t, product(&worker{wrapper: lib.flushing}))
	require.InEpsilon(t, 1e-40, product(&worker{}), 1e-3)
}
