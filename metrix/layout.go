package metrix

import "github.com/metrixml/metrix/internal/numeric/classorder"

// span is a run of candidate positions [lo, hi).
type span struct{ lo, hi int }

// anchor is one anchor of the range under evaluation.
type anchor struct {
	index int // index among all anchors of the global batch
	rank  int // position in the order in which ranges count anchors (layout.ranks)
	self  int // its own position among the candidates, or -1
}

// group is one class of the layout, not a group of negatives. Its candidates are the positions [lo, hi), its anchors anchors[a0:a1],
// its memory rows runs[m0:m1], and the mixed rows its anchors may use network.order[r0:r1].
type group struct {
	class  int // its class number in the layout, see layout.number
	lo, hi int
	a0, a1 int
	m0, m1 int
	r0, r1 int
}

// layout is the order in which a batch is evaluated: candidates sorted by class, the classes of
// the range's anchors first. This order has three benefits. P(a) is one run of positions, and N(a) the positions on both sides of
// it. The rows whose similarities are needed are the first `touched` rows. Everything a group
// writes lies in rows that no other group writes, so groups run in parallel without locks.
type layout struct {
	ranks classorder.Order // the order in which ranges count the anchors

	order   []int // position -> candidate index
	anchors []anchor
	groups  []group // the classes of the range's anchors
	touched int     // number of candidates in those classes, which come first
	present int     // number of anchors of the whole batch that have a positive

	memory     int    // number of memory rows; they keep their order, after the candidates
	runs       []span // memory rows of the groups, group by group, as runs
	remembered []int  // number of memory rows of each class, by class number
	classes    []int  // number of anchors of the whole batch in each class, by class number

	number map[int32]int // label -> class number, with the classes of the range's anchors first
	// counts has the number of candidates of each class number, and after sortCandidates the end of each class's positions.
	counts []int
	place  []int // candidate index -> position
}

// build sorts the candidates for the anchors [lo, hi) of l.ranks. anchors, candidates and memory are the labels of these rows.
// same says that the anchors are the candidates.
func (l *layout) build(anchors, candidates, memory []int32, lo, hi int, same bool) {
	if l.number == nil {
		l.number = map[int32]int{}
	}
	clear(l.number)
	l.groups, l.counts = l.groups[:0], l.counts[:0]
	// Classes are numbered as they are first seen, so those of the range's anchors get the numbers below touchedGroups.
	classify := func(class int32) {
		if _, ok := l.number[class]; !ok {
			l.number[class] = len(l.counts)
			l.counts = append(l.counts, 0)
		}
	}
	for rank := lo; rank < hi; rank++ {
		classify(anchors[l.ranks.Row(rank)])
	}
	touchedGroups := len(l.counts)
	for _, class := range candidates {
		classify(class)
		l.counts[l.number[class]]++
	}
	for _, class := range memory {
		classify(class)
	}
	l.sortCandidates(candidates, touchedGroups)
	l.sortMemory(memory)
	l.sortAnchors(anchors, lo, hi, same)
	// An anchor that is itself a candidate needs a second row of its class to have a positive.
	own := 0
	if same {
		own = 1
	}
	l.present = 0
	l.classes = resize(l.classes, len(l.counts))
	clear(l.classes)
	for _, class := range anchors {
		n, ok := l.number[class]
		if !ok {
			continue // a proxy without rows
		}
		l.classes[n]++
		if l.size(n)+l.remembered[n] > own {
			l.present++
		}
	}
}

// size returns the number of candidates of class number n. It is valid after sortCandidates, when counts holds end positions.
func (l *layout) size(n int) int {
	if n == 0 {
		return l.counts[0]
	}
	return l.counts[n] - l.counts[n-1]
}

// sortCandidates is a counting sort by class number, stable in the batch's order.
func (l *layout) sortCandidates(candidates []int32, touchedGroups int) {
	l.order = resize(l.order, len(candidates))
	l.place = resize(l.place, len(candidates))
	start := 0
	for n, c := range l.counts {
		l.counts[n] = start // becomes the end as rows are placed
		start += c
	}
	for i, class := range candidates {
		n := l.number[class]
		l.order[l.counts[n]], l.place[i] = i, l.counts[n]
		l.counts[n]++
	}
	lo := 0
	for n := range touchedGroups {
		l.groups = append(l.groups, group{class: n, lo: lo, hi: l.counts[n]})
		lo = l.counts[n]
	}
	l.touched = lo
}

// sortMemory counts the memory rows of every class, and lists the memory rows of each group as runs. In the worst case
// every memory row is a run.
func (l *layout) sortMemory(memory []int32) {
	l.memory = len(memory)
	l.remembered = resize(l.remembered, len(l.counts))
	clear(l.remembered)
	l.runs = l.runs[:0]
	for _, class := range memory {
		l.remembered[l.number[class]]++
	}
	at := 0
	for n := range l.groups { // room for a run per row
		l.groups[n].m0, l.groups[n].m1 = at, at
		at += l.remembered[n]
	}
	l.runs = resize(l.runs, at)
	for i, class := range memory {
		n := l.number[class]
		if n >= len(l.groups) {
			continue
		}
		g := &l.groups[n]
		if g.m1 > g.m0 && l.runs[g.m1-1].hi == i {
			l.runs[g.m1-1].hi++
			continue
		}
		l.runs[g.m1] = span{i, i + 1}
		g.m1++
	}
}

// sortAnchors lists the range's anchors by group.
func (l *layout) sortAnchors(anchors []int32, lo, hi int, same bool) {
	// A counting sort: a1 first counts the anchors of a group, and then advances from a0 as they are placed.
	for rank := lo; rank < hi; rank++ {
		l.groups[l.number[anchors[l.ranks.Row(rank)]]].a1++
	}
	start := 0
	for g := range l.groups {
		n := l.groups[g].a1
		l.groups[g].a0, l.groups[g].a1 = start, start
		start += n
	}
	l.anchors = resize(l.anchors, start)
	for rank := lo; rank < hi; rank++ {
		i := l.ranks.Row(rank)
		a := anchor{index: i, rank: rank, self: -1}
		if same {
			a.self = l.place[i]
		}
		g := &l.groups[l.number[anchors[i]]]
		l.anchors[g.a1] = a
		g.a1++
	}
}

// resize returns s with length n, reallocated only where its capacity is too small. The contents
// are unspecified.
func resize[T any](s []T, n int) []T {
	if cap(s) < n {
		return make([]T, n)
	}
	return s[:n]
}
