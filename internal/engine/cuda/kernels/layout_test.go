package kernels_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda/kernels"
)

func TestRowsArePadded(t *testing.T) {
	each(t, func(t *testing.T, c *card, a activations) {
		const n, channels, area = 3, 3, 35
		for _, padded := range []int{3, 4, 8, 40} {
			_, want := a.put(c, noise(1, n*channels*area))
			y := a.room(c, n*area*padded)
			c.launch(a.name("pack"), kernels.Tiles(area, padded, n), y, upload(c, want), int32(channels), int32(area), int32(padded))
			plain := toNHWC(want, channels, n)
			for i, v := range a.get(c, y) {
				if k := i % padded; k < channels {
					require.Equal(t, plain[i/padded*channels+k], v)
				} else {
					require.Zero(t, v)
				}
			}
		}
	})
}

func TestFeatureMapsChangeLayoutAndBack(t *testing.T) {
	each(t, func(t *testing.T, c *card, a activations) {
		for _, k := range []struct{ n, c, area int }{{2, 64, 49}, {3, 5, 1}, {1, 33, 70}} {
			_, want := a.put(c, noise(1, k.n*k.c*k.area))
			y, back := a.room(c, len(want)), room[float32](c, len(want))
			g := kernels.Tiles(k.area, k.c, k.n)
			c.launch(a.name("pack"), g, y, upload(c, want), int32(k.c), int32(k.area), int32(k.c))
			require.Equal(t, toNHWC(want, k.c, k.n), a.get(c, y))
			c.launch(a.name("unpack"), g, back, y, int32(k.c), int32(k.area))
			require.Equal(t, want, download[float32](c, back))
		}
	})
}

// Bytes have the bits that engine.Input gives to floats, each of the 256 in each channel.
func TestPixelsAreMirroredAndNormalised(t *testing.T) {
	each(t, func(t *testing.T, c *card, a activations) {
		const n, side, padded = 3, 16, 4
		x := engine.Input{Pixels: make([]byte, 3*n*side*side), Mirrored: []bool{false, true, false}, Mean: [3]float32{0.4, 0.5, 0.6}, Deviation: [3]float32{0.3, 0.2, 0.25}}
		for i := range x.Pixels {
			x.Pixels[i] = byte(i / 3)
		}
		want := make([]float32, len(x.Pixels))
		x.Write(want, side)
		_, want = a.put(c, toNHWC(want, 3, n))
		norm := kernels.Normalisation{Mean: x.Mean}
		for i, d := range x.Deviation {
			norm.Scale[i] = 1 / d
		}
		y := a.room(c, n*side*side*padded)
		c.launch(a.name("pack_pixels"), kernels.Each(n*side*side), y, upload(c, x.Pixels), upload(c, []byte{0, 1, 0}), norm,
			int32(side), int32(side), int32(padded), int32(n))
		for i, v := range a.get(c, y) {
			if k := i % padded; k < 3 {
				require.Equal(t, want[3*(i/padded)+k], v, "pixel %d, channel %d", i/padded, k)
			} else {
				require.Zero(t, v)
			}
		}
	})
}

func TestWeightsChangeLayoutAndTheirGradientsBack(t *testing.T) {
	each(t, func(t *testing.T, c *card, a activations) {
		for i, s := range []struct{ k, c, taps, padded int }{{8, 3, 49, 4}, {16, 8, 9, 8}, {4, 16, 1, 16}} {
			_, oihw := a.put(c, noise(1, s.k*s.c*s.taps))
			size := s.k * s.taps * s.padded
			copied, shape := a.room(c, size), []any{int32(s.k), int32(s.c), int32(s.taps), int32(s.padded)}
			c.launch(a.name("weights"), kernels.Each(int64(size)), append([]any{copied, upload(c, oihw)}, shape...)...)
			krsc := a.get(c, copied)
			for at, v := range krsc {
				ch, tap, k := at%s.padded, at/s.padded%s.taps, at/s.padded/s.taps
				if ch >= s.c {
					require.Zero(t, v)
					continue
				}
				require.Equal(t, oihw[(k*s.c+ch)*s.taps+tap], v)
			}
			grads := noise(uint64(i+2), len(oihw))
			sum := upload(c, grads)
			c.launch(a.name("weights_gradient"), kernels.Each(int64(len(oihw))), append([]any{sum, copied}, shape...)...)
			for j, v := range download[float32](c, sum) {
				require.Equal(t, grads[j]+oihw[j], v)
			}
		}
	})
}
