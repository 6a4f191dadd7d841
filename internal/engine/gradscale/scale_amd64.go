package gradscale

import "golang.org/x/sys/cpu"

// The vector loops take a multiple of 8 numbers, above 0, and compute what the plain ones do.

//go:noescape
func applyAVX2(x, squares *float32, n int, s *Scale)

//go:noescape
func undoAVX2(x, squares *float32, n int, s *Scale, clip float32)

// whole is how many of n numbers the vector loops do.
func whole(n int) int {
	if !cpu.X86.HasAVX2 {
		return 0
	}
	return n &^ 7
}

func (s Scale) apply(x, squares []float32) {
	n := whole(len(x))
	if n > 0 {
		applyAVX2(&x[0], &squares[:n][0], n, &s)
	}
	s.applyPlain(x[n:], squares[n:])
}

func (s Scale) undo(x, squares []float32, clip float32) {
	n := whole(len(x))
	if n > 0 {
		undoAVX2(&x[0], &squares[:n][0], n, &s, clip)
	}
	s.undoPlain(x[n:], squares[n:], clip)
}
