package metrix

import (
	"cmp"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// PairChoice says which pairs of the batch are mixed before or inside the network.
type PairChoice struct {
	// Hardest is how many negatives each row is mixed with, its most similar ones; >= 1.
	Hardest int
	// Blocks, if above 1, divides the rows into that many equal blocks, in order, and chooses the
	// negatives of a row from its own block, so that partners need not travel between workers. It changes what is
	// learnt: the hardest negatives of a block are not the hardest of the batch.
	Blocks int
	// Threads is the number of goroutines; 0 means one. The chosen pairs do not depend on it.
	Threads int
}

// ChoosePairs returns the pairs to mix: pair k has the rows first[k] and second[k].
//
// Every row of the batch, in order, is paired with
// each of its Hardest most similar negatives, hardest first, with ties to the lower index. This gives Hardest x B
// pairs, or fewer if a row has fewer negatives. The same pairs serve both pair types, as an anchor uses the
// pairs of its positives or its own (MixedRows). They also serve every form, since proxies take no part. The negatives
// are thus the hardest for the row that is mixed, not for the anchor, which
// is what lets one mixed row serve all anchors of its class.
//
// The choice is a function of the rows' bits alone: similarities are ranked in float64, where
// products of float32 are exact, so that workers on different processors choose the same. It costs
// B^2 Dim multiply-adds in float32 and memory for 48 rows of similarities a thread.
func ChoosePairs(b Batch, c PairChoice) (first, second []int32, err error) {
	chosen, err := ChooseNegatives(b, c, 0, b.Size())
	if err != nil {
		return nil, nil, err
	}
	first, second = PairsOf(chosen, c.Hardest)
	return first, second, nil
}

// ChooseNegatives is the part of ChoosePairs for the rows [first, end). It returns the Hardest negatives of each row, padded with -1
// if a row has fewer. Its cost is proportional to the number of these rows.
func ChooseNegatives(b Batch, c PairChoice, first, end int) ([]int32, error) {
	if err := c.check(b, first, end); err != nil {
		return nil, err
	}
	c.Threads = max(c.Threads, 1)
	if err := checkUnit("embedding", b.Embeddings, b.Dim); err != nil {
		return nil, err
	}
	size, blocks := b.Size(), max(c.Blocks, 1)
	chosen := make([]int32, (end-first)*c.Hardest)
	x := dense(b.Embeddings, size, b.Dim)
	// A task takes up to taskRows rows of one of the Blocks, and compares them with all rows of that block.
	const taskRows = 48
	rowsPerBlock := size / blocks
	tasksPerBlock := (rowsPerBlock + taskRows - 1) / taskRows
	// Each thread has its own memory for similarities, its own scratch, and a team of one goroutine for the matrix products.
	scores := make([][]float32, c.Threads)
	scratches, teams := make([]scratch, c.Threads), make([]team, c.Threads)
	for i := range teams {
		teams[i] = newTeam(1)
	}
	parallel.For(c.Threads, blocks*tasksPerBlock, func(thread, task int) {
		blockLo := task / tasksPerBlock * rowsPerBlock
		blockHi := blockLo + rowsPerBlock
		taskLo := blockLo + task%tasksPerBlock*taskRows
		// [lo, hi) are the task's rows that are asked for.
		lo, hi := max(taskLo, first), min(taskLo+taskRows, blockHi, end)
		if lo >= hi {
			return
		}
		s := reuseMatrix(&scores[thread], hi-lo, rowsPerBlock) // a matrix in the thread's memory
		teams[thread].similarities(s, x.rowRange(lo, hi).all(), x.rowRange(blockLo, blockHi).all())
		for i := lo; i < hi; i++ {
			chooseRow(chosen[(i-first)*c.Hardest:][:c.Hardest], &scratches[thread], b, i, blockLo, s.row(i-lo))
		}
	})
	return chosen, nil
}

// PairsOf turns the negatives that ChooseNegatives has chosen for all rows into pairs.
func PairsOf(chosen []int32, hardest int) (first, second []int32) {
	for i, j := range chosen {
		if j >= 0 {
			first, second = append(first, int32(i/hardest)), append(second, j)
		}
	}
	return first, second
}

// chooseRow writes to dst the hardest negatives of row i among the rows from, from+1, ..., padded with -1. s has the float32
// similarities with these rows, each off by at most slack. So the k hardest negatives all lie within twice the slack of the
// k-th in float32, and only these candidates are ranked again in float64.
func chooseRow(dst []int32, sc *scratch, b Batch, i, from int, s []float32) {
	const epsilon = 0x1p-23 // of float32
	slack := float32(b.Dim+2) * epsilon
	sc.hardest = sc.hardest[:0]
	for j, x := range s {
		if b.Labels[from+j] != b.Labels[i] {
			// keep maintains in sc.hardest the len(dst) most similar negatives so far, the least similar last.
			sc.keep(hit{similarity: x, position: j, index: from + j}, len(dst))
		}
	}
	for k := range dst {
		dst[k] = -1
	}
	if len(sc.hardest) == 0 {
		return
	}
	type exact struct {
		similarity float64
		index      int32
	}
	var finalists []exact
	row := func(j int) []float32 { return b.Embeddings[j*b.Dim:][:b.Dim] }
	threshold := sc.hardest[len(sc.hardest)-1].similarity - 2*slack
	for j, x := range s {
		if x >= threshold && b.Labels[from+j] != b.Labels[i] {
			finalists = append(finalists, exact{dot64(row(i), row(from+j)), int32(from + j)})
		}
	}
	slices.SortStableFunc(finalists, func(p, q exact) int { return cmp.Compare(q.similarity, p.similarity) })
	for k := range min(len(dst), len(finalists)) {
		dst[k] = finalists[k].index
	}
}
