package gorgonia

import "github.com/metrixml/metrix/internal/numeric/parallel"

// spans splits [0, n) into parts of equal length, give or take one, and calls do for each on the
// network's threads. The parts depend on n alone.
func spans(threads, n int, do func(lo, hi int)) {
	const span = 1 << 15
	parts := (n + span - 1) / span
	parallel.For(threads, parts, func(_, i int) { do(i*n/parts, (i+1)*n/parts) })
}
