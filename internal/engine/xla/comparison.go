package xla

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/numeric/classorder"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/metrix"
)

// comparison is the batch of a step, as one term of the loss sees it. Programs depend only on its sizes. All that changes from step
// to step is an argument.
//
// A mixed pair has a first row, which is a positive of the anchor or the anchor itself, and a negative. A loss that lists its positives
// (loss.listsPositives) takes them in the same table of first rows. Candidates are what anchors are compared with: rows, or proxies.
// The enlarged batch is the batch with the mixes within each class as further rows.
//
// The embedded replica provides training and threads. The embedded engine.Comparison is a copy of the caller's input. It provides Batch,
// Mix and Rows, which receives the gradients of the embeddings. Mix.Weight is 0 if the step mixes nothing. Mix.Draws, if not nil, gives
// each row its own lambda and pair type.
type comparison struct {
	*replica
	engine.Comparison
	loss                *loss             // one term of the replica's loss
	furtherTerms        []*comparison     // comparisons of the further terms that count in this step; see lossterms.go
	anchorCount, shards int               // both of the whole batch, over all workers
	paddedMemory        int               // rows of the cross-batch memory, with padding
	rowsOfClass         map[int32][]int32 // the rows of each class, if rows are candidates
	// rowsPerClass, if not 0, says that the classes are numbered in order and have this many rows each, so labels need no upload.
	rowsPerClass int
	// order, if not nil, is the order in which programs take the rows. Batch.Labels and Mix.Draws are already in that order.
	order          classorder.Order
	blockOf        []int32         // each row's block among Mix.Blocks; nil if the blocks are ranges of rows
	grouping       groupShape      // the groups of negatives; see lossgroups.go
	slotOf         []int32         // each row's position in the table of groups, if the negatives are grouped
	firstRowCount  int             // number of first rows of an anchor's mixed pairs, or of its listed positives
	numbers        []float32       // the scalar arguments of the programs; see setFactors
	needsCounts    bool            // the summands above zero must be counted first, because the factors depend on them
	classMixes     metrix.Operator // makes the enlarged batch, if it includes mixes within a class
	enlargedStarts []int           // for each original row, the index of its first row in the enlarged batch

	uploads map[string]vector // the vectors that all shards on this device read, by name
	// sums has this device's sums of gradients: for the embeddings, for the proxies if there are any, and for mixed rows or the
	// partners' feature maps if there are any.
	sums []*exactSum
}

// Indices in comparison.sums. proxiesSum is valid only if the loss has proxies.
const embeddingsSum, proxiesSum = 0, 1

func (x *comparison) isProxiesSum(i int) bool { return i == proxiesSum && x.hasProxies() }

// roundsSum reports whether the summands of sum i are rounded first. Only those of the proxies can be: proxies are weights, and
// training.Short rounds the gradients of all weights.
func (x *comparison) roundsSum(i int) bool { return x.training.Short && x.isProxiesSum(i) }

// vector is a vector on the device.
type vector struct {
	at handle // its buffer
	n  int    // its length
}

// compareTerm returns the comparison of one term of the loss, without its factors, which setFactors adds.
func compareTerm(r *replica, l *loss, c engine.Comparison) *comparison {
	x := &comparison{replica: r, Comparison: c, loss: l, anchorCount: metrix.NumAnchors(l.Form, c.Batch), shards: r.training.Shards}
	if c.Mix.Weight > 0 && l.Virtual { // A virtual form mixes within classes, and takes the mixes as further rows.
		x.enlarge()
	}
	// From here on, only x is up to date, since enlarge changes its Batch and clears its Mix.
	x.needsCounts = l.Reduction == metrix.MeanOverNonZero
	x.paddedMemory = mixpool.PaddedMemory(len(x.Batch.MemoryLabels))
	mixesEmbeddings := x.Mix.Weight > 0 && x.Mix.Rows == nil // Mix.Rows has the mixes that went through the network.
	if mixesEmbeddings || x.loss.listsPositives {
		x.listClassRows()
	}
	x.findBlocks()     // This sets blockOf, if an anchor is mixed only with the negatives of its own block.
	x.groupNegatives() // This sets grouping and slotOf, if the loss divides the classes into groups.
	return x
}

// fits reports whether there is a program for each term of the comparison, and room for its similarities.
func (x *comparison) fits() bool {
	for _, term := range x.furtherTerms {
		if !term.fits() {
			return false
		}
	}
	// lossShards is the number of ranges into which the anchors are divided. LossShard returns the same number for any shard.
	_, lossShards, _ := x.training.LossShard(0)
	sizes := mixpool.Terms{
		Anchors: x.anchorCount, Firsts: x.firstRowCount, Candidates: x.candidateCount(), Memory: x.paddedMemory,
		// The matrix that enlarges the batch has a column for each original row. x.Rows has Dim values for each of these.
		Operator: len(x.classMixes) * len(x.Rows) / x.Batch.Dim,
	}
	// A loss that lists its positives needs the table of first rows for them, so no program computes it with mixes.
	mixable := !x.loss.listsPositives && !x.loss.refusesMixes
	return sizes.Fit(lossShards) && (mixable || x.Mix.Weight == 0)
}

// enlarge adds the mixes within each class to the batch, as further rows. The device computes them.
func (x *comparison) enlarge() {
	x.classMixes, x.enlargedStarts = x.Mix.Enlarged(x.Batch)
	// Each row of the enlarged batch is a pair of original rows of one class. I is the first of the two.
	labels := make([]int32, len(x.classMixes))
	for i, pair := range x.classMixes {
		labels[i] = x.Batch.Labels[pair.I]
	}
	x.Batch.Labels = labels
	x.anchorCount = len(labels)
	x.Mix = metrix.Mix{} // The mixes are now rows like any other, and nothing else is mixed.
}

// setFactors fills x.numbers with lambda, the weight of the mixed loss, the factors, and any draws. Programs find them by lambdaIndex and
// the constants after it. The factors multiply the positive and the negative part of the clean loss, and then those of the mixed loss.
func (x *comparison) setFactors(factors [4]float64) {
	x.numbers = []float32{float32(x.Mix.Lambda), float32(x.Mix.Weight)}
	for _, f := range factors {
		x.numbers = append(x.numbers, float32(f))
	}
	x.numbers = appendDraws(x.numbers, x.Mix.Draws)
}

// hasProxies reports whether the loss has proxies. Without them, the rows of the batch are both anchors and candidates.
func (x *comparison) hasProxies() bool { return x.loss.UsesProxies() }

// mixesAnchors reports whether every anchor is itself mixed with negatives, and not its positives.
func (x *comparison) mixesAnchors() bool {
	return !x.hasProxies() && x.Mix.Draws == nil && x.Mix.Pairs == metrix.AnchorNegative
}

// candidateCount returns the number of rows or proxies that an anchor is compared with, without the cross-batch memory.
func (x *comparison) candidateCount() int {
	if x.loss.Candidates == metrix.Proxy {
		return x.Batch.Classes()
	}
	return x.Batch.Size()
}

// listClassRows fills rowsOfClass, and sets firstRowCount, which follows from the size of the largest class.
func (x *comparison) listClassRows() {
	x.rowsOfClass = map[int32][]int32{}
	// add lists rows with the given labels, numbered from firstRow on.
	add := func(labels []int32, firstRow int) {
		for i, class := range labels {
			x.rowsOfClass[class] = append(x.rowsOfClass[class], int32(firstRow+i))
			x.firstRowCount = max(x.firstRowCount, len(x.rowsOfClass[class]))
		}
	}
	add(x.Batch.Labels, 0)
	if x.loss.listsPositives && x.paddedMemory > 0 {
		add(x.Batch.MemoryLabels, x.candidateCount())           // The rows of the memory are numbered after the candidates.
		x.firstRowCount = mixpool.PaddedFirsts(x.firstRowCount) // A power of two needs few programs while the memory changes.
	}
	// So far, firstRowCount is the size of the largest class, or more. The first case that applies corrects it.
	switch {
	case x.loss.listsPositives: // the whole class is listed, so the count is right
	case x.mixesAnchors(), x.loss.Candidates == metrix.Proxy: // the only first row is the anchor, or its proxy
		x.firstRowCount = 1
	case x.pairTypesDiffer(): // each class has its own pair type, so an anchor has either itself or its positives
		x.firstRowCount = max(1, x.firstRowCount-1)
	case !x.hasProxies(): // the first rows are the class without the anchor
		x.firstRowCount--
	}
}

// firstRowTable lists the first rows of the mixed pairs of the anchors [lo, hi). Each anchor has x.firstRowCount entries, padded with -1.
func (x *comparison) firstRowTable(lo, hi int) []int32 {
	table := make([]int32, 0, (hi-lo)*x.firstRowCount)
	for a := lo; a < hi; a++ {
		class := int32(a)                     // An anchor that is a proxy has the number of its class.
		if x.loss.Anchors == metrix.Example { // The anchors are rows of the batch.
			class = x.Batch.Labels[a]
		}
		switch {
		case x.mixesItself(a): // The anchor is its own first row.
			table = append(table, int32(a))
		case x.loss.Candidates == metrix.Proxy: // The only positive is the proxy of the class.
			table = append(table, class)
		default: // The first rows are those of the class.
			for _, positive := range x.rowsOfClass[class] {
				isAnchor := !x.hasProxies() && int(positive) == a
				if !isAnchor || x.loss.anchorIsPositive {
					table = append(table, positive)
				}
			}
		}
		for len(table) < (a-lo+1)*x.firstRowCount {
			table = append(table, -1)
		}
	}
	return table
}

// lambdas returns the lambdas of the mixed pairs, as a matrix with a row for each entry of firsts (see firstRowTable) and a column for
// each possible partner. Mix.PerPair must not be nil. A first row that occurs several times is drawn once, and -1 gets zeros.
func (x *comparison) lambdas(firsts []int32, columns int) []float32 {
	firstIndexOf := map[int32]int{}
	var distinct []int // the indices in firsts at which a row occurs for the first time
	for i, row := range firsts {
		if _, ok := firstIndexOf[row]; !ok && row >= 0 {
			firstIndexOf[row] = i
			distinct = append(distinct, i)
		}
	}
	out := make([]float32, len(firsts)*columns)
	lambdasAt := func(i int) []float32 { return out[i*columns:][:columns] }
	parallel.For(x.threads, len(distinct), func(_, k int) { x.Mix.PerPair(lambdasAt(distinct[k]), int(firsts[distinct[k]])) })
	for i, row := range firsts {
		if row >= 0 && firstIndexOf[row] != i {
			copy(lambdasAt(i), lambdasAt(firstIndexOf[row]))
		}
	}
	return out
}
