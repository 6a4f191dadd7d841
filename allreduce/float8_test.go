package allreduce

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

// Every code has the value that the OCP's 8-bit floating point specification gives it for E4M3.
func TestFloat8Values(t *testing.T) {
	codes, values, plain := make([]byte, 256), make([]float32, 256), make([]float32, 256)
	for i := range codes {
		codes[i] = byte(i)
	}
	unpackFloat8(values, codes)
	unpackFloat8Plain(plain, codes)
	for code, got := range values {
		require.Equal(t, math.Float32bits(plain[code]), math.Float32bits(got))
		exponent, fraction := code>>3&15, float64(code&7)/8
		want := math.Ldexp(1+fraction, exponent-7)
		if exponent == 0 {
			want = math.Ldexp(fraction, -6)
		}
		if code&0x7f == 0x7f {
			require.True(t, math.IsNaN(float64(got)))
			continue
		}
		require.Equal(t, float32(math.Copysign(want, float64(127-code))), got, "code %#x", code)
	}
}

// Numbers round to the nearest code and ties to the even one, and large ones saturate, in the loops of every processor.
func TestFloat8Rounding(t *testing.T) {
	x := []float32{0, 1e-40, 460, 1e9, float32(math.Inf(1)), float32(math.NaN())}
	want := []byte{0, 0, 0x7e, 0x7e, 0x7e, 0x7f}
	for code := range byte(0x7e) {
		middle := (widenFloat8(code) + widenFloat8(code+1)) / 2
		x = append(x, widenFloat8(code), math.Nextafter32(middle, 0), middle, math.Nextafter32(middle, 1000))
		want = append(want, code, code, code+code&1, code+1)
	}
	for i := range x {
		x = append(x, math.Float32frombits(math.Float32bits(x[i])|1<<31))
		want = append(want, want[i]|0x80)
	}
	for _, pack := range []func([]byte, []float32){packFloat8, packFloat8Plain} {
		got := make([]byte, len(x))
		pack(got, x)
		require.Equal(t, want, got)
	}
}
