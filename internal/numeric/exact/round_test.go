package exact

import (
	"encoding/binary"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

// AddRounded adds the nearest multiple, computed here in float64.
func TestAddRounded(t *testing.T) {
	for _, n := range []int{0, 1, 16, Block, 1000} {
		x, got := summands(n), make([]int64, n)
		require.NoError(t, AddRounded(got, x, 8))
		for lo := 0; lo < n; lo += Block {
			block := x[lo:min(n, lo+Block)]
			var largest float64
			for _, v := range block {
				largest = max(largest, math.Abs(float64(v)))
			}
			unit := math.Exp2(math.Floor(math.Log2(largest)) - 14)
			for i, v := range block {
				require.Equal(t, int64(math.RoundToEven(float64(v)/unit)*unit/Unit), got[lo+i], "%d of %d", lo+i, n)
			}
		}
	}
}

// Short has the bytes that AddRounded adds, wherever 2 of them are enough.
func TestShort(t *testing.T) {
	fits := 0
	for scale := -30; scale < 20; scale++ {
		x, dst, plain := gradients(1, Block)[0], make([]byte, 2*Block), make([]byte, 2*Block)
		for i := range x {
			x[i] = float32(math.Ldexp(math.Mod(float64(x[i]), 1), scale))
		}
		if scale%5 == 0 {
			x[7] = math.Nextafter32(float32(math.Ldexp(1, scale)), 0) // rounds to 2^15
		}
		want := make([]int64, Block)
		err := AddRounded(want, x, 8)
		shift := Short(dst, x, 8)
		if shift < 0 {
			require.True(t, err != nil || scale%5 == 0 || scale < -28, "scale %d", scale)
			continue
		}
		require.NoError(t, err)
		fits++
		for i, v := range want {
			require.Equal(t, v, int64(int16(binary.LittleEndian.Uint16(dst[2*i:])))<<shift, "%d at scale %d", i, scale)
		}
		shortPlain(plain, x, float32(math.Ldexp(1/Unit, -shift)))
		require.Equal(t, plain, dst)
	}
	require.Greater(t, fits, 30)
}
