package metrix

import "slices"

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
// the anchor's partners, or the Mix.Hardest most similar of them. The choice is not differentiated.
func (e *worker) mixedNegatives(v view) []span {
	e.mixable = common(e.mixable[:0], e.partnersOf(&e.scratch, v.layoutClass), v.negatives)
	negatives := e.mixable
	k := e.mix.Hardest
	if k <= 0 || k >= total(negatives) {
		return negatives
	}
	e.hardest = e.hardest[:0]
	for _, n := range negatives {
		for j := n.lo; j < n.hi; j++ {
			index := j // memory rows are numbered after the rows of the batch
			if j < len(e.order) {
				index = e.order[j]
			}
			e.keep(hit{v.h[j], j, index}, k)
		}
	}
	return e.hardestRuns()
}

// keep inserts x into sc.hardest, the sorted list of the k hardest negatives so far, if it belongs there. It is meant for small k.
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
