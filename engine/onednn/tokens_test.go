package onednn

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/engine"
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
		if !new(graph).gelu(&l, &value{}).again.(*notingOp).redoes {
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
