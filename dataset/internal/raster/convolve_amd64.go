package raster

import "golang.org/x/sys/cpu"

// convolveX is convolveXPlain for a multiple of 8 results. It reads 4 bytes of each pixel, even if step is 3.
func convolveX(dst, src []byte, step int, t *Taps) {
	if !cpu.X86.HasAVX2 {
		convolveXPlain(dst, src, step, t)
		return
	}
	_, _ = dst[4*len(t.First)-1], src[(int(t.First[len(t.First)-1])+t.N-1)*step+3] // the assembly checks no bounds
	// The assembly computes four results at a time, and needs each weight once for each colour channel. This layout is built once.
	if len(t.interleaved) == 0 {
		t.interleaved = Grow(t.interleaved, 4*len(t.W))
		for i := range t.First {
			for k, w := range t.of(i) {
				*(*[4]int32)(t.interleaved[(i/4*t.N+k)*16+i%4*4:]) = [4]int32{w, w, w}
			}
		}
	}
	convolveXAVX2(&dst[0], &src[0], step, t.First, &t.interleaved[0], t.N)
}

// convolveY is convolveYPlain for rows as long as dst, a multiple of 8 pixels.
func convolveY(dst []byte, rows [][]byte, weights []int32) {
	if !cpu.X86.HasAVX2 {
		convolveYPlain(dst, rows, weights)
		return
	}
	convolveYAVX2(dst, rows[:len(weights)], &weights[0])
}

//go:noescape
func convolveXAVX2(dst, src *byte, step int, first []int32, weights *int32, taps int)

//go:noescape
func convolveYAVX2(dst []byte, rows [][]byte, weights *int32)
