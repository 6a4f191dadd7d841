package gradscale

import "golang.org/x/sys/cpu"

// The AVX2 loops need n to be a positive multiple of 8. They compute the same as applyPlain and undoPlain.

//go:noescape
func applyAVX2(x, squares *float32, n int, s *Scale)

//go:noescape
func undoAVX2(x, squares *float32, n int, s *Scale, clip float32)

// vectorLen returns how many of n numbers the AVX2 loops handle.
func vectorLen(n int) int {
	if !cpu.X86.HasAVX2 {
		return 0
	}
	return n &^ 7
}

func (s Scale) apply(x, squares []float32) {
	n := vectorLen(len(x))
	if n > 0 {
		applyAVX2(&x[0], &squares[:n][0], n, &s)
	}
	s.applyPlain(x[n:], squares[n:])
}

func (s Scale) undo(x, squares []float32, clip float32) {
	n := vectorLen(len(x))
	if n > 0 {
		undoAVX2(&x[0], &squares[:n][0], n, &s, clip)
	}
	s.undoPlain(x[n:], squares[n:], clip)
}
