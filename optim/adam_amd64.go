package optim

import "golang.org/x/sys/cpu"

// updateAVX is updatePlain of n elements, a multiple of 8, eight at a time. Each operation rounds as
// in updatePlain, so that the bits are the same.
//
//go:noescape
func updateAVX(c *AdamConstants, params, grads, mean, square *float32, n int)

// update applies Adam to params. AVX takes the whole groups of 8, if the processor has it, and updatePlain the rest.
func (c *AdamConstants) update(params, grads, mean, square []float32) {
	done := 0
	if cpu.X86.HasAVX {
		done = len(params) &^ 7
	}
	if done > 0 {
		updateAVX(c, &params[0], &grads[:done][0], &mean[:done][0], &square[:done][0], done)
	}
	c.updatePlain(params[done:], grads[done:], mean[done:], square[done:])
}
