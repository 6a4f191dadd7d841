package retrieval

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync/atomic"
)

// k-reciprocal re-ranking (Zhong, Zheng, Cao and Li, CVPR 2017), with that paper's constants. Queries and gallery form one set:
//
//	d(i, j)  = |x_i - x_j|^2 / max_k |x_i - x_k|^2
//	R(i, k)  = the rows among the k+1 nearest of i, itself included, that have i among their k+1 nearest
//	R*(i)    = R(i, k1), and R(j, k1/2) of each j in it of which more than 2/3 lie in R(i, k1)
//	V_i[j]   = exp(-d(i, j)) for j in R*(i), normalised to a sum of 1, then averaged over the k2 nearest of i
//	distance = (1 - lambda) Jaccard(V_q, V_g) + lambda d(q, g)
//
// The rows x have unit length, so |x_i - x_j|^2 is 2 minus twice their similarity.
// V is sparse, so the cost is memory for a few hundred values per row, and two searches of the whole set in itself.
const (
	rerankK1, rerankK2 = 20, 6
	rerankLambda       = 0.3
)

// entry is a non-zero value of a sparse vector.
type entry struct {
	at    int32 // the index in the vector, which is a row of the whole set
	value float32
}

// reranking has the data from which the re-ranked scores of all queries are computed.
type reranking struct {
	galleryRows int
	rowOf       []int32   // index of each query in the whole set, which begins with the gallery
	farthest    []float32 // for each row, its largest squared distance to any row
	v           [][]entry // the sparse vector V of each row of the whole set
	inverted    [][]entry // inverted index: for each column of V, the gallery rows with a value in it
}

// newReranking computes V for the queries and the gallery. It reports its two searches to opt.Progress, scaled to a total of twice
// the number of queries. opt.Progress must not be nil.
func newReranking(ctx context.Context, queries, gallery Rows, opt Options) (*reranking, error) {
	all, rowOf := union(queries, gallery)
	n := all.Len()
	opt.queryBlock = 0 // The searches run on the whole set, so their block size is chosen anew.
	opt.Progress = scaledProgress(opt.Progress, n, queries.Len())
	// nearest has the k1+1 nearest rows of each row in [0, n), nearest first.
	nearest, err := Search(ctx, all, all, 0, n, rerankK1+1, opt)
	if err != nil {
		return nil, err
	}
	farthest, err := farthestDistances(ctx, all, opt)
	if err != nil {
		return nil, err
	}
	r := &reranking{galleryRows: gallery.Len(), rowOf: rowOf, farthest: farthest, v: make([][]entry, n), inverted: make([][]entry, n)}
	unaveraged := make([][]entry, n)
	for i := range n {
		unaveraged[i] = r.unaveragedV(all, i, expandedNeighbours(nearest, int32(i)))
	}
	for i := range n {
		r.v[i] = average(unaveraged, nearest[i][:min(rerankK2, len(nearest[i]))])
	}
	for row, v := range r.v[:r.galleryRows] {
		for _, e := range v {
			r.inverted[e.at] = append(r.inverted[e.at], entry{int32(row), e.value})
		}
	}
	return r, nil
}

// scaledProgress returns a progress callback for searches of the whole set. A search covers setRows rows, and the calls of report
// that it causes add up to queries. Several goroutines may call the callback.
func scaledProgress(report func(int), setRows, queries int) func(int) {
	var searched atomic.Int64
	return func(more int) {
		after := int(searched.Add(int64(more)))
		before := after - more
		report(after*queries/setRows - before*queries/setRows)
	}
}

// farthestDistances returns each row's largest squared distance to any row. The farthest row of x is the nearest row of -x, and
// its squared distance to x is 2 plus twice its similarity to -x (Score).
func farthestDistances(ctx context.Context, all Rows, opt Options) ([]float32, error) {
	negated := all
	negated.X = make([]float32, len(all.X))
	for i, x := range all.X {
		negated.X[i] = -x
	}
	found, err := Search(ctx, negated, all, 0, all.Len(), 1, opt) // This finds the one nearest row of every negated row.
	if err != nil {
		return nil, err
	}
	distances := make([]float32, len(found))
	for i, list := range found {
		distances[i] = max(2+2*list[0].Score, 1e-12) // It is a divisor, so it must not be 0.
	}
	return distances, nil
}

// average returns the mean of the sparse vectors of some rows.
func average(vectors [][]entry, rows []Neighbor) (mean []entry) {
	sums := map[int32]float32{}
	for _, row := range rows {
		for _, e := range vectors[row.Index] {
			sums[e.at] += e.value / float32(len(rows))
		}
	}
	for _, at := range slices.Sorted(maps.Keys(sums)) {
		mean = append(mean, entry{at, sums[at]})
	}
	return mean
}

// union returns the gallery followed by the queries that are not in it, and the index of each query in that set. The set has no IDs,
// since Search would leave out the rows with a query's ID, and a row must be its own nearest neighbour. It keeps the few-shot episodes,
// so that neighbours are of the same episode.
func union(queries, gallery Rows) (all Rows, rowOf []int32) {
	all = Rows{X: slices.Clone(gallery.X), Dim: gallery.Dim}
	if queries.Episodes != nil {
		all.Episodes = slices.Clone(gallery.Episodes)
	}
	byID := maps.Collect(groups(gallery.IDs)) // the gallery rows that have each ID
	for q := range queries.Len() {
		var rowsWithID []int32
		if queries.IDs != nil {
			rowsWithID = byID[queries.IDs[q]]
		}
		// A query is in the gallery only if a row has both its ID and its values, since different images may share an ID.
		if i := slices.IndexFunc(rowsWithID, func(g int32) bool { return slices.Equal(gallery.row(int(g)), queries.row(q)) }); i >= 0 {
			rowOf = append(rowOf, rowsWithID[i])
			continue
		}
		rowOf = append(rowOf, int32(all.Len()))
		all.X = append(all.X, queries.row(q)...)
		if all.Episodes != nil {
			all.Episodes = append(all.Episodes, queries.Episodes[q])
		}
	}
	return all, rowOf
}

// reciprocalNeighbours returns R(i, k), as defined at the top of this file.
func reciprocalNeighbours(nearest [][]Neighbor, i int32, k int) (set []int32) {
	top := func(i int32) []Neighbor { return nearest[i][:min(k+1, len(nearest[i]))] }
	for _, j := range top(i) {
		if slices.ContainsFunc(top(j.Index), func(n Neighbor) bool { return n.Index == i }) {
			set = append(set, j.Index)
		}
	}
	return set
}

// expandedNeighbours returns R*(i), in ascending order.
func expandedNeighbours(nearest [][]Neighbor, i int32) []int32 {
	base := reciprocalNeighbours(nearest, i, rerankK1)
	set := slices.Clone(base)
	for _, j := range base {
		theirs, shared := reciprocalNeighbours(nearest, j, rerankK1/2), 0
		for _, k := range theirs {
			if slices.Contains(base, k) {
				shared++
			}
		}
		if 3*shared > 2*len(theirs) {
			set = append(set, theirs...)
		}
	}
	slices.Sort(set)
	return slices.Compact(set)
}

// unaveragedV returns V_i before it is averaged over the nearest rows. set is R*(i).
func (r *reranking) unaveragedV(all Rows, i int, set []int32) []entry {
	out, sum := make([]entry, len(set)), float32(0)
	for n, j := range set {
		var similarity float64
		for k, x := range all.row(int(j)) {
			similarity += float64(x) * float64(all.X[i*all.Dim+k])
		}
		// The exponent is -d(i, j).
		out[n] = entry{j, float32(math.Exp((2*similarity - 2) / float64(r.farthest[i])))}
		sum += out[n].value
	}
	for n := range out {
		out[n].value /= sum
	}
	return out
}

// rescore returns a function that turns the similarity of query block[q] and a gallery row into their negated re-ranked distance.
// It is negated so that a larger score is better, as with similarities. block has the indices of some queries.
func (r *reranking) rescore(block []int32) func(q, row int, similarity float32) float32 {
	overlaps := make([]float32, r.galleryRows*len(block)) // gallery rows x queries: the sum of min(V_q, V_g)
	for q, i := range block {
		for _, ofQuery := range r.v[r.rowOf[i]] {
			for _, ofRow := range r.inverted[ofQuery.at] {
				overlaps[int(ofRow.at)*len(block)+q] += min(ofQuery.value, ofRow.value)
			}
		}
	}
	return func(q, row int, similarity float32) float32 {
		overlap, distance := overlaps[row*len(block)+q], (2-2*similarity)/r.farthest[r.rowOf[block[q]]]
		// Each V sums to 1, so the sum of max(V_q, V_g) is 2 - overlap, and the Jaccard distance is 1 - overlap/(2-overlap).
		// The conversions prevent a fused multiply-add, which would round differently on some processors.
		return float32((1-rerankLambda)*(overlap/(2-overlap)-1)) - float32(rerankLambda*distance)
	}
}
