package kernels_test

import (
	"os"
	"testing"
)

// bandwidth is what a card's memory moves at best, in bytes per millisecond.
func bandwidth(c *card) float64 {
	const clockRate, busWidth = 36, 37 // kHz, bits
	var kilohertz, bits int32
	c.check(c.f.attribute(&kilohertz, clockRate, 0), "cuDeviceGetAttribute")
	c.check(c.f.attribute(&bits, busWidth, 0), "cuDeviceGetAttribute")
	return 2 * float64(kilohertz) * float64(bits) / 8 // two transfers a clock
}

// A batch norm with ReLU, forward and backward, of the first stage of a ResNet-50 at 224 pixels.
func TestFigureOfBatchNorm(t *testing.T) {
	if !real() || os.Getenv("METRIX_CUDA_EMULATED") != "" {
		t.Skip("a time has meaning on a card only: set METRIX_CUDA_CARD=1")
	}
	c, a := open(t), types[1]
	k := normCase{n: 128, c: 256, side: 56}
	size := k.n * k.c * k.side * k.side
	x := a.room(c, size)
	c.check(c.f.set(x.address, 0x3f, uint64(size*x.size)), "cuMemsetD8") // every value is almost 0.75
	y, dx, s := a.room(c, size), a.room(c, size), newNorms(c, a, k)
	weight, dW, dB := upload(c, noise(2, k.c)), upload(c, make([]float32, k.c)), upload(c, make([]float32, k.c))
	var none buffer
	forward := c.milliseconds(func() {
		s.statistics(x, none, none, none, none)
		c.launch(a.name("norm_apply"), s.g, y, x, none, s.mean, s.inv, weight, weight, int32(s.area), int32(k.c), int32(s.groups), int32(1))
	})
	backward := c.milliseconds(func() { s.backward(dx, none, y, y, x, weight, dW, dB) })
	pass := 2 * float64(size) / bandwidth(c)
	t.Logf("figure: batch norm and ReLU, bf16, %d x %d x %d x %d: forward %.3f ms (3 passes over memory: %.3f), backward %.3f ms (7 passes: %.3f)",
		k.n, k.side, k.side, k.c, forward, 3*pass, backward, 7*pass)
}
