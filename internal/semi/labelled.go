package semi

// Labelled returns the indices of the rows that have a label, ascending. Supervised losses see only these rows: Gather makes their
// batch, and Scatter adds its gradient to that of the full batch. In batches of package sampler every shard has the same number of
// labelled rows. So of n labelled rows, shard i of S has the positions [n i/S, n (i+1)/S) in the list. These rows are also the
// shard's anchors, unless metrix.Batch.ByClass is set.
func Labelled(labels []int32) []int {
	var indices []int
	for i, label := range labels {
		if label >= 0 {
			indices = append(indices, i)
		}
	}
	return indices
}

// Gather writes row indices[i] of src to row i of dst; a row has dim elements.
func Gather[T any](dst, src []T, indices []int, dim int) {
	for i, row := range indices {
		copy(dst[i*dim:(i+1)*dim], src[row*dim:(row+1)*dim])
	}
}

// Scatter adds row i of src to row indices[i] of dst.
func Scatter(dst, src []float32, indices []int, dim int) {
	for i, row := range indices {
		to := dst[row*dim : (row+1)*dim]
		for c, v := range src[i*dim : (i+1)*dim] {
			to[c] += v
		}
	}
}
