package metrix

import "slices"

// This file chooses the hardest negatives of an anchor for mixup. A set of columns is a list of runs, each a span [lo, hi). The
// receiver worker is one goroutine's state, and its scratch has the buffers that it reuses from anchor to anchor. A view has one
// anchor's row of similarities, h, and its negatives N(a).

// hit is a negative with its similarity to the anchor.
type hit struct {
	similarity float32
	// position is the negative's column in the anchor's row of similarities, where candidates are sorted by class.
	position int
	index    int // index in the batch, which decides ties
}

// easier reports whether a is dropped before b: less similar, or as similar and later in the batch.
func easier(a, b hit) bool {
	if a.similarity != b.similarity {
		return a.similarity < b.similarity
	}
	return a.index > b.index
}

// mixedNegatives returns the negatives that the anchor is mixed with, as runs of positions: the members of N(a) that are among
// the anchor's partners, or the Mix.Hardest most similar of them. The choice is not differentiated. The result lies in
// the scratch, and is valid until the next call.
func (e *worker) mixedNegatives(v view) []span {
	partners := e.partnersOf(&e.scratch, v.layoutClass)
	e.mixable = appendIntersection(e.mixable[:0], partners, v.negatives)
	negatives := e.mixable
	k := e.mix.Hardest
	if k <= 0 || k >= columnsIn(negatives) {
		return negatives
	}
	e.hardest = e.hardest[:0]
	for _, n := range negatives {
		for j := n.lo; j < n.hi; j++ {
			// e.order has the index in the batch of each column. The columns of the cross-batch memory follow, and keep their numbers.
			index := j
			if j < len(e.order) {
				index = e.order[j]
			}
			e.keep(hit{similarity: v.h[j], position: j, index: index}, k)
		}
	}
	return e.hardestRuns()
}

// keep inserts x into sc.hardest, if it belongs there. That list has the k hardest negatives so far, the hardest first. A full
// list loses its last entry. keep is meant for small k.
func (sc *scratch) keep(x hit, k int) {
	at := len(sc.hardest)
	for at > 0 && easier(sc.hardest[at-1], x) {
		at--
	}
	if at < k {
		sc.hardest = slices.Insert(sc.hardest[:min(len(sc.hardest), k-1)], at, x)
	}
}

// hardestRuns returns the kept negatives as runs of neighbouring positions.
func (sc *scratch) hardestRuns() []span {
	slices.SortFunc(sc.hardest, func(a, b hit) int { return a.position - b.position })
	sc.negatives = sc.negatives[:0]
	for _, x := range sc.hardest {
		if n := len(sc.negatives); n > 0 && sc.negatives[n-1].hi == x.position {
			sc.negatives[n-1].hi++
			continue
		}
		sc.negatives = append(sc.negatives, span{x.position, x.position + 1})
	}
	return sc.negatives
}
