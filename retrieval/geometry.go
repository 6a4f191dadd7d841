package retrieval

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
)

// Geometry describes how embeddings lie on the sphere, by the measures that the Metrix paper reports
// (arXiv 2106.04990).
type Geometry struct {
	// Alignment is the mean squared distance of positive pairs; lower is better. In [0, 4].
	Alignment float64 `json:"alignment"`
	// Uniformity is the logarithm of the mean of exp(-2 |x-y|^2) over all pairs; lower is better.
	// In [-8, 0].
	Uniformity float64 `json:"uniformity"`
	// Utilisation is the mean squared distance of test rows to their nearest training row. In [0, 4].
	Utilisation float64 `json:"utilisation"`
	// AlignmentMixed and UniformityMixed are Alignment and Uniformity with mixes of the test rows included. For the other rows
	// of its first partner's class, a mix is a positive of weight lambda. Both are nil without mixed rows.
	AlignmentMixed  *float64 `json:"alignment_mixed,omitempty"`
	UniformityMixed *float64 `json:"uniformity_mixed,omitempty"`
	// UtilisationMixed is Utilisation with mixes of the training rows included, and is never above it. The
	// difference says how much of the space mixing reaches. It is nil without mixed rows.
	UtilisationMixed *float64 `json:"utilisation_mixed,omitempty"`
}

// Mixed holds mixes of the rows of a set. Mix v has the share Lambda[v], in [0, 1], of row First[v], which is called its
// first partner. For mixes of the training rows, only Rows is needed.
type Mixed struct {
	Rows   Rows // embeddings of the mixes, of unit length
	First  []int32
	Lambda []float32
}

// MeasureGeometry returns the alignment and uniformity of the test rows, whose labels must be set,
// and their utilisation of the training rows. If mixedTest or mixedTrain has rows, it also returns the
// measures that include these mixes.
func MeasureGeometry(ctx context.Context, test, train Rows, mixedTest, mixedTrain Mixed, opt Options) (g Geometry, err error) {
	if err := checkGeometry(test, train, mixedTest, mixedTrain); err != nil {
		return g, err
	}
	if err := errors.Join(test.checkFinite("test"), train.checkFinite("training")); err != nil {
		return g, err
	}
	g.Alignment, err = alignment(test, Mixed{})
	if err != nil {
		return g, err
	}
	g.Uniformity, err = uniformity(ctx, test, opt)
	if err != nil {
		return g, err
	}
	toTraining, err := nearestDistances(ctx, test, train, opt)
	if err != nil {
		return g, err
	}
	g.Utilisation = mean(toTraining)
	if mixedTest.Rows.Len() > 0 {
		mixedAlignment, _ := alignment(test, mixedTest) // cannot fail: the first call has found a pair
		mixedUniformity, err := uniformity(ctx, Rows{X: slices.Concat(test.X, mixedTest.Rows.X), Dim: test.Dim}, opt)
		if err != nil {
			return g, err
		}
		g.AlignmentMixed, g.UniformityMixed = &mixedAlignment, &mixedUniformity
	}
	if mixedTrain.Rows.Len() > 0 {
		toMixes, err := nearestDistances(ctx, test, mixedTrain.Rows, opt)
		if err != nil {
			return g, err
		}
		// A test row counts with the nearer of its nearest mix and its nearest training row.
		for i, d := range toMixes {
			toMixes[i] = min(d, toTraining[i])
		}
		mixedUtilisation := mean(toMixes)
		g.UtilisationMixed = &mixedUtilisation
	}
	return g, nil
}

// alignment returns the mean of |x-y|^2 over all pairs of rows of one class (Wang and Isola 2020,
// alpha = 2). A mix v combines its first partner p with a row of another class. It forms a pair of weight lambda_v with each
// other row of p's class, which has n_p rows:
//
//	( SUM_{x,y of a class} |x-y|^2 + SUM_v lambda_v SUM_{x of p's class, x != p} |x-v|^2 ) /
//	( pairs of a class + SUM_v lambda_v (n_p - 1) )
//
// Over the n rows of a class,
//
//	SUM_{i<j} |x_i - x_j|^2 = n SUM_i |x_i - m|^2,  m the mean of the rows,
//
// so N rows of dimension d cost N d operations in float64, and the mixes as much. It is an error if no class
// has a pair.
func alignment(rows Rows, mixed Mixed) (float64, error) {
	mixes := map[int32][]int{} // indices of the mixes, by the class of their first partner
	for v, p := range mixed.First {
		mixes[rows.Labels[p]] = append(mixes[rows.Labels[p]], v)
	}
	centre := make([]float64, rows.Dim)
	var sum, weight float64                           // the numerator and the denominator above
	for class, members := range groups(rows.Labels) { // members are the indices of the class's rows.
		n, spread := float64(len(members)), rows.spread(members, centre)
		sum += n * spread
		weight += n * (n - 1) / 2
		for _, v := range mixes[class] {
			lambda, mix := float64(mixed.Lambda[v]), mixed.Rows.row(v)
			toFirstPartner := exactDistance(rows.row(int(mixed.First[v])), mix)
			// The squared distances from the mix to all rows of the class sum to spread + n |centre - mix|^2. Its first partner does not count.
			sum += lambda * (spread + n*distanceTo(centre, mix) - toFirstPartner)
			weight += lambda * (n - 1)
		}
	}
	if weight == 0 {
		return 0, errors.New("retrieval: alignment of rows without a pair of one class asked for: it needs at least one")
	}
	return sum / weight, nil
}

// spread returns the sum of squared distances of some rows to their mean, which it leaves in centre.
func (r Rows) spread(members []int32, centre []float64) (sum float64) {
	r.writeMean(centre, members)
	for _, i := range members {
		sum += distanceTo(centre, r.row(int(i)))
	}
	return sum
}

// writeMean writes the mean of some rows to dst.
func (r Rows) writeMean(dst []float64, members []int32) {
	clear(dst)
	for _, i := range members {
		for k, v := range r.row(int(i)) {
			dst[k] += float64(v)
		}
	}
	for k := range dst {
		dst[k] /= float64(len(members))
	}
}

// distanceTo is the squared distance of a row to a point. Here and in exactDistance, converting the product to float64 keeps
// the compiler from fusing it with the addition, so all processors compute the same bits.
func distanceTo(point []float64, row []float32) (sum float64) {
	for k, v := range row {
		d := float64(v) - point[k]
		sum += float64(d * d)
	}
	return sum
}

// uniformity returns log of the mean of exp(-2 |x-y|^2) over all pairs of different rows (Wang and
// Isola 2020, t = 2), |x-y|^2 being 2 - 2 <x, y>.
//
// Cost: N^2 d / 2 multiply-adds and N^2 / 2 exponentials, as a block of rows is compared only with the rows
// from its first row on; no N x N matrix. Every row's sum runs over the later rows in order, and the
// rows' sums are added in order, so the bits depend on the rows alone.
func uniformity(ctx context.Context, rows Rows, opt Options) (float64, error) {
	n := rows.Len()
	opt = opt.fill(n)          // fill sets the defaults, such as the size of a block.
	sums := make([]float64, n) // for each row, the sum over the later rows
	err := opt.blocks(ctx, n, opt.queryBlock, func(lo, hi int) {
		blockSums := sums[lo:hi]
		// The rows lo to hi-1 are the queries, and all rows from lo on are the gallery. sweep passes each gallery row's inner products
		// with the queries. row and q both count from lo.
		newScorer(opt, rows, consecutive(lo, hi)).sweep(ctx, rows.X[lo*rows.Dim:], func(row int, scores []float32) {
			for q, score := range scores[:min(row, len(scores))] { // only the queries that come before this row
				blockSums[q] += math.Exp(4*float64(score) - 4) // The exponent is -2 |x-y|^2.
			}
		})
		opt.Progress(hi - lo)
	})
	if err != nil {
		return 0, fmt.Errorf("retrieval: uniformity of %d rows: %w", n, err)
	}
	return math.Log(total(sums) / (float64(n) * float64(n-1) / 2)), nil
}

// nearestDistances returns the squared Euclidean distance of each query to the nearest reference row, leaving out
// rows of the query's own ID. The nearest is found by inner product, ties to the earlier row, and its
// distance then summed from the differences, in float64.
func nearestDistances(ctx context.Context, queries, reference Rows, opt Options) ([]float64, error) {
	// Search takes the range of queries, here all, and the number of neighbours, here one.
	found, err := Search(ctx, queries, reference, 0, queries.Len(), 1, opt)
	squared := make([]float64, len(found))
	for i, neighbours := range found {
		if len(neighbours) == 0 {
			return nil, fmt.Errorf("retrieval: test row %d has no training row to be compared with; give at least one with another ID", i)
		}
		squared[i] = exactDistance(queries.row(i), reference.row(int(neighbours[0].Index)))
	}
	return squared, err
}

// exactDistance is the squared distance of two rows, every term rounded before the sum.
func exactDistance(a, b []float32) (sum float64) {
	for k, v := range a {
		d := float64(v) - float64(b[k])
		sum += float64(d * d)
	}
	return sum
}

func mean(x []float64) float64 { return total(x) / float64(len(x)) }

// total returns the sum of x, added from left to right.
func total(x []float64) (sum float64) {
	for _, v := range x {
		sum += v
	}
	return sum
}
