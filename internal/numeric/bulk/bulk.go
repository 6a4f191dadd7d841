// Package bulk allocates, copies and clears large slices without stalling other goroutines.
//
// The garbage collector must suspend every goroutine, which it cannot do within the built-in make, copy and clear. It spins until
// they return, and holds up the timers and goroutines of its processor. With hundreds of megabytes of new memory, this stall is
// longer than a worker's lease.
package bulk

import (
	"iter"
	"runtime/debug"
)

// piece is the number of elements between two suspension points.
const piece = 1 << 18

// Pieces iterates over the parts of x and their offsets. The goroutine can be suspended between two parts.
func Pieces[T any](x []T) iter.Seq2[int, []T] {
	return func(yield func(int, []T) bool) {
		for lo := 0; lo < len(x); lo += piece {
			suspensionPoint(func() {})
			if !yield(lo, x[lo:min(lo+piece, len(x))]) {
				return
			}
		}
	}
}

// suspensionPoint lets the garbage collector suspend the goroutine. This happens in the stack check, which every function has
// that calls another. runtime.Gosched has no such check.
//
//go:noinline
func suspensionPoint(nothing func()) { nothing() }

// Make is the built-in make. A large slice starts no garbage collection until it is cleared, unless it exceeds the memory limit.
func Make[T any](n int) []T {
	const large = 32 * piece
	if n < large {
		return make([]T, n)
	}
	if percent := debug.SetGCPercent(-1); percent >= 0 { // if the collector is off already, another call restores it
		defer debug.SetGCPercent(percent)
	}
	return make([]T, n)
}

// Copy is the built-in copy, for slices that are the same or do not overlap.
func Copy[T any](dst, src []T) int {
	n := min(len(dst), len(src))
	for lo, part := range Pieces(src[:n]) {
		copy(dst[lo:], part)
	}
	return n
}

// Clone returns a copy of x.
func Clone[T any](x []T) []T {
	clone := Make[T](len(x))
	Copy(clone, x)
	return clone
}

// Clear is the built-in clear.
func Clear[T any](x []T) {
	for _, part := range Pieces(x) {
		clear(part)
	}
}
