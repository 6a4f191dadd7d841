package metrix

import "github.com/metrixml/metrix/internal/numeric/classorder"

// A Loss evaluates a range of the anchors at a time, such as one shard's. This file sorts the batch for that range. Here, a rank is an
// anchor's place in the order in which ranges count, and has nothing to do with workers. A run is a range of consecutive rows.
// A label is a class as the batch gives it, and a class number is the index that the layout gives that class.

// span is a run [lo, hi) of candidate positions or, in layout.runs, of memory rows, counted from the first of these.
type span struct{ lo, hi int }

// anchor is one anchor of the range under evaluation.
type anchor struct {
	index int // index among all anchors of the global batch
	rank  int // position in the order in which ranges count anchors (layout.ranks)
	self  int // its own position among the candidates, or -1 if the anchors are no candidates, as with proxies
}

// layoutClass is a class that has anchors in the range. Each pair of its fields lo and hi is a half-open range of indices.
type layoutClass struct {
	number             int // its class number, see layout.classNumbers
	lo, hi             int // the positions of its candidates
	anchorLo, anchorHi int // its anchors, in layout.anchors
	runLo, runHi       int // the runs of its memory rows, in layout.runs
	mixLo, mixHi       int // the mixed rows that its anchors may use, in network.order; mixedrows.go sets them
}

// layout is the order in which a batch is evaluated for a range of anchors: the candidates are sorted by class, and the classes of
// the range's anchors come first. A position is an index in that order. The order has three benefits:
//
//   - P(a) is one run of positions, and N(a) the positions on both sides of it.
//   - Only the first rangeRows rows need their similarities.
//   - A class writes only to its own rows, so classes run in parallel without locks.
type layout struct {
	// ranks is the order in which ranges count the anchors: ranks.Row(rank) is the index of an anchor. The caller sets it before build.
	// If it is nil, ranks are indices.
	ranks classorder.Order

	order        []int         // position -> candidate index
	positionOf   []int         // candidate index -> position
	anchors      []anchor      // the anchors of the range, class by class
	rangeClasses []layoutClass // the classes of the range's anchors, by class number
	rangeRows    int           // number of candidates in those classes

	memoryRowCount int    // number of rows in the cross-batch memory; they keep their order, after the candidates
	runs           []span // the memory rows of rangeClasses, class by class, as runs

	classNumbers map[int32]int // label -> class number, with the classes of the range's anchors first

	// The following slices are indexed by class number, and count over the whole batch.
	counts       []int // the number of candidates; after sortCandidates, the end of the class's positions
	memoryCounts []int // the number of memory rows
	anchorCounts []int // the number of anchors

	anchorsWithPositive int // number of anchors of the whole batch that have a positive
}

// build sorts the candidates for the anchors [lo, hi) of l.ranks. anchors, candidates and memory are the labels of all anchors,
// candidates and memory rows of the batch. anchorsAreCandidates says that anchor i is candidate i, as it is without proxies.
// build reuses the buffers of the last call.
func (l *layout) build(anchors, candidates, memory []int32, lo, hi int, anchorsAreCandidates bool) {
	if l.classNumbers == nil {
		l.classNumbers = map[int32]int{}
	}
	clear(l.classNumbers)
	l.rangeClasses, l.counts = l.rangeClasses[:0], l.counts[:0]
	// Classes are numbered as they are first seen, so those of the range's anchors get the numbers below classesInRange.
	for rank := lo; rank < hi; rank++ {
		l.numberClass(anchors[l.ranks.Row(rank)])
	}
	classesInRange := len(l.counts)
	for _, label := range candidates {
		l.numberClass(label)
		l.counts[l.classNumbers[label]]++
	}
	for _, label := range memory {
		l.numberClass(label)
	}
	// sortCandidates makes rangeClasses, which the next two complete, and countAnchors needs the memoryCounts of sortMemory.
	l.sortCandidates(candidates, classesInRange)
	l.sortMemory(memory)
	l.sortAnchors(anchors, lo, hi, anchorsAreCandidates)
	l.countAnchors(anchors, anchorsAreCandidates)
}

// numberClass gives a label the next class number, unless it has one.
func (l *layout) numberClass(label int32) {
	if _, ok := l.classNumbers[label]; !ok {
		l.classNumbers[label] = len(l.counts)
		l.counts = append(l.counts, 0)
	}
}

// countAnchors sets anchorCounts and anchorsWithPositive.
func (l *layout) countAnchors(anchors []int32, anchorsAreCandidates bool) {
	// An anchor that is itself a candidate needs a second row of its class to have a positive.
	ownRows := 0
	if anchorsAreCandidates {
		ownRows = 1
	}
	l.anchorsWithPositive = 0
	l.anchorCounts = resize(l.anchorCounts, len(l.counts))
	clear(l.anchorCounts)
	for _, label := range anchors {
		number, ok := l.classNumbers[label]
		if !ok {
			continue // a proxy without rows
		}
		l.anchorCounts[number]++
		if l.candidateCount(number)+l.memoryCounts[number] > ownRows {
			l.anchorsWithPositive++
		}
	}
}

// candidateCount returns the number of candidates of class number n. It is valid after sortCandidates, when counts holds end positions.
func (l *layout) candidateCount(n int) int {
	if n == 0 {
		return l.counts[0]
	}
	return l.counts[n] - l.counts[n-1]
}

// sortCandidates is a counting sort by class number, stable in the batch's order. It turns counts into end positions, and lists
// the first classesInRange classes in rangeClasses.
func (l *layout) sortCandidates(candidates []int32, classesInRange int) {
	l.order = resize(l.order, len(candidates))
	l.positionOf = resize(l.positionOf, len(candidates))
	start := 0
	for n, count := range l.counts {
		l.counts[n] = start // becomes the end as rows are placed
		start += count
	}
	for i, label := range candidates {
		n := l.classNumbers[label]
		l.order[l.counts[n]], l.positionOf[i] = i, l.counts[n]
		l.counts[n]++
	}
	lo := 0
	for n := range classesInRange {
		l.rangeClasses = append(l.rangeClasses, layoutClass{number: n, lo: lo, hi: l.counts[n]})
		lo = l.counts[n]
	}
	l.rangeRows = lo
}

// sortMemory counts the memory rows of every class, and lists those of each of rangeClasses as runs. In the worst case
// every memory row is a run.
func (l *layout) sortMemory(memory []int32) {
	l.memoryRowCount = len(memory)
	l.memoryCounts = resize(l.memoryCounts, len(l.counts))
	clear(l.memoryCounts)
	l.runs = l.runs[:0]
	for _, label := range memory {
		l.memoryCounts[l.classNumbers[label]]++
	}
	at := 0
	// Each class gets room for a run per row. Its runs begin empty, and runHi advances as they are found.
	for n := range l.rangeClasses {
		l.rangeClasses[n].runLo, l.rangeClasses[n].runHi = at, at
		at += l.memoryCounts[n]
	}
	l.runs = resize(l.runs, at)
	for i, label := range memory {
		n := l.classNumbers[label]
		if n >= len(l.rangeClasses) { // The class has no anchor in the range.
			continue
		}
		c := &l.rangeClasses[n]
		if continuesLastRun := c.runHi > c.runLo && l.runs[c.runHi-1].hi == i; continuesLastRun {
			l.runs[c.runHi-1].hi++
			continue
		}
		l.runs[c.runHi] = span{i, i + 1}
		c.runHi++
	}
}

// sortAnchors lists the range's anchors class by class, in l.anchors. The parameter anchors has the labels of all anchors.
func (l *layout) sortAnchors(anchors []int32, lo, hi int, anchorsAreCandidates bool) {
	// A counting sort: anchorHi first counts the anchors of a class, and then advances from anchorLo as they are placed.
	for rank := lo; rank < hi; rank++ {
		l.rangeClasses[l.classNumbers[anchors[l.ranks.Row(rank)]]].anchorHi++
	}
	start := 0
	for n := range l.rangeClasses {
		count := l.rangeClasses[n].anchorHi
		l.rangeClasses[n].anchorLo, l.rangeClasses[n].anchorHi = start, start
		start += count
	}
	l.anchors = resize(l.anchors, start)
	for rank := lo; rank < hi; rank++ {
		i := l.ranks.Row(rank)
		a := anchor{index: i, rank: rank, self: -1}
		if anchorsAreCandidates {
			a.self = l.positionOf[i]
		}
		c := &l.rangeClasses[l.classNumbers[anchors[i]]]
		l.anchors[c.anchorHi] = a
		c.anchorHi++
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
