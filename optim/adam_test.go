package optim

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// values of very different sizes, some of them zero, negative zero, tiny or huge.
func values(n int, seed uint64) []float32 {
	r := random.Of(seed, random.Test)
	x := make([]float32, n)
	special := []float32{0, float32(math.Copysign(0, -1)), math.SmallestNonzeroFloat32, 1e-38, math.MaxFloat32}
	for i := range x {
		if x[i] = float32(r.Norm() * math.Pow(10, r.Range(-12, 3))); i%17 == 0 {
			x[i] = special[r.IntN(len(special))]
		}
	}
	return x
}

func bits(x []float32) []uint32 {
	b := make([]uint32, len(x))
	for i, v := range x {
		b[i] = math.Float32bits(v)
	}
	return b
}

// The update of this processor has the bits of the plain one, at any length and alignment.
func TestUpdateEqualsThePlainOne(t *testing.T) {
	for name, c := range map[string]AdamConstants{
		"adamw": {Shrink: 0.999, Keep1: 0.9, New1: 0.1, Keep2: 0.999, New2: 0.001, Rate: 1e-3, Correction: 0.03, Eps: 1e-8},
		"adam":  {Shrink: 1, Decay: 1e-2, Keep1: 0.9, New1: 0.1, Keep2: 0.999, New2: 0.001, Rate: 3e-2, Correction: 0.9, Eps: 1e-8},
	} {
		for _, n := range []int{0, 1, 7, 8, 9, 31, 1000, 4099} {
			params, grads, mean, square := values(n+1, 1)[1:], values(n+3, 2)[3:], values(n, 3), values(n, 4)
			for i, v := range square {
				square[i] = float32(math.Abs(float64(v)))
			}
			p, g, m, s := clone(params), clone(grads), clone(mean), clone(square)
			c.update(params, grads, mean, square)
			c.updatePlain(p, g, m, s)
			require.Equal(t, bits(p), bits(params), "%s, %d parameters", name, n)
			require.Equal(t, bits(m), bits(mean), "%s, %d means", name, n)
			require.Equal(t, bits(s), bits(square), "%s, %d squares", name, n)
			require.Equal(t, bits(g), bits(grads), "%s, %d gradients", name, n)
		}
	}
}

func clone(x []float32) []float32 { return append([]float32(nil), x...) }
