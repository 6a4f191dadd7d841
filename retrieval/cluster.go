package retrieval

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// NMIPasses is the most passes over the rows that NMI reports to Options.Progress: one that draws the centroids, and the iterations.
const NMIPasses = 1 + maxIterations

// maxIterations bounds the Lloyd iterations, which stop earlier when no row changes its cluster.
const maxIterations = 25

// NMI returns the normalised mutual information, in [0, 1], of the classes and of as many k-means
// clusters as there are classes. It uses only Threads and Progress of opt.
func NMI(ctx context.Context, rows Rows, seed uint64, opt Options) (float64, error) {
	if rows.Len() == 0 {
		return 0, errors.New("retrieval: NMI needs at least one row")
	}
	// The word "clustered" names the rows in an error.
	if err := cmp.Or(rows.checkShape("clustered"), rows.checkLabels("clustered")); err != nil {
		return 0, err
	}
	classes := slices.Compact(slices.Sorted(slices.Values(rows.Labels)))
	clusters, err := cluster(ctx, rows, len(classes), seed, opt)
	if err != nil {
		return 0, err
	}
	return mutualInformation(clusters, rows.Labels), nil
}

// mutualInformation returns 2 I(a; b) / (H(a) + H(b)), in [0, 1], of two partitions of the same
// items; 1 if both have a single part.
func mutualInformation(a, b []int32) float64 {
	joint := make([]uint64, len(a)) // each item's two parts, packed into one number
	for i := range a {
		joint[i] = uint64(uint32(a[i]))<<32 | uint64(uint32(b[i]))
	}
	ha, hb := entropy(a), entropy(b)
	if ha+hb == 0 {
		return 1
	}
	return min(1, max(0, 2*(ha+hb-entropy(joint))/(ha+hb)))
}

// entropy returns the entropy in nats of the frequencies of x.
func entropy[T int32 | uint64](x []T) (h float64) {
	for _, indices := range groups(x) { // groups yields each value with the indices at which it occurs.
		p := float64(len(indices)) / float64(len(x))
		h -= float64(p * math.Log(p)) // The conversion prevents a fused multiply-add, whose rounding differs among processors.
	}
	return h
}

// cluster divides N rows of dimension d into at most k <= N clusters by k-means on Euclidean distance, and returns the
// cluster of each row. The first centroids are drawn by k-means++ from the seed; then come at most 25
// Lloyd iterations. A tie goes to the cluster with the lower number, and an empty cluster keeps its centroid. The result
// depends on rows, k and seed alone.
//
// Cost: N*k*d multiply-adds to draw the centroids and again for each iteration. With the 11 316 classes
// of Stanford Online Products and 512 dimensions that is minutes.
func cluster(ctx context.Context, rows Rows, k int, seed uint64, opt Options) ([]int32, error) {
	if err := rows.checkFinite("clustered"); err != nil {
		return nil, err
	}
	c := clusterer{rows: rows, opt: opt.fill(rows.Len()), k: k, clusterOf: make([]int32, rows.Len())}
	if err := c.run(ctx, seed); err != nil {
		return nil, fmt.Errorf("retrieval: divide %d rows into %d clusters: %w", rows.Len(), k, err)
	}
	return c.clusterOf, nil
}

// clusterer is k-means in progress.
type clusterer struct {
	rows      Rows
	augmented Rows      // the rows with a 1 appended to each, see assign
	opt       Options   // with its defaults filled in, so Progress is not nil
	k         int       // number of clusters
	centroids []float32 // k centroids of rows.Dim values, one after the other
	clusterOf []int32   // cluster of each row
}

// run draws the centroids, and iterates until no row changes its cluster.
func (c *clusterer) run(ctx context.Context, seed uint64) error {
	if err := c.drawCentroids(ctx, seed); err != nil {
		return err
	}
	c.augmented = Rows{Dim: c.rows.Dim + 1, X: make([]float32, 0, len(c.rows.X)+c.rows.Len())}
	for x := range slices.Chunk(c.rows.X, c.rows.Dim) {
		c.augmented.X = append(append(c.augmented.X, x...), 1)
	}
	for i := range maxIterations {
		before := slices.Clone(c.clusterOf)
		if err := c.iterate(ctx); err != nil {
			return err
		}
		if i > 0 && slices.Equal(before, c.clusterOf) { // Before the first iteration, the rows have no clusters yet.
			break
		}
	}
	return nil
}

// drawCentroids draws the centroids by k-means++: the first uniformly among the rows, each other one with a
// probability in proportion to the squared distance to the nearest centroid so far.
func (c *clusterer) drawCentroids(ctx context.Context, seed uint64) error {
	n, dim := c.rows.Len(), c.rows.Dim
	generator := random.Of(seed, random.Cluster) // Its numbers depend only on the seed and on their purpose, clustering.
	// nearest keeps, in squared, each row's squared distance to the nearest centroid so far. addCentroid updates it (distances.go).
	nearest := newDistances(c.rows, c.opt)
	chosen := generator.IntN(n)
	for {
		c.centroids = append(c.centroids, c.rows.row(chosen)...)
		drawn := len(c.centroids) / dim
		// Drawing all centroids counts as one pass over the n rows. Each reports its share, and the shares add up to exactly n.
		c.opt.Progress(n*drawn/c.k - n*(drawn-1)/c.k)
		if len(c.centroids) == c.k*dim {
			return ctx.Err()
		}
		if err := nearest.addCentroid(ctx, chosen); err != nil {
			return err
		}
		chosen = pickRow(generator.Float64(), nearest.squared)
	}
}

// pickRow returns the row where the running sum of weights passes u times their total, u in [0, 1). If no weight is
// above zero, every row coincides with a centroid; it returns the first row.
func pickRow(u float64, weights []float64) (row int) {
	remaining := u * total(weights)
	for i, w := range weights {
		if remaining < w {
			return i
		}
		remaining -= w
		if w > 0 {
			row = i // the last row with a weight, in case rounding leaves a remainder
		}
	}
	return row
}

// squaredDistance returns |a - b|^2, summed in four accumulators in a fixed order. The conversions to float32 prevent fused
// multiply-adds, so all processors compute the same bits.
func squaredDistance(a, b []float32) float32 {
	b = b[:len(a)] // This spares the compiler bounds checks in the loops.
	var s0, s1, s2, s3 float32
	i := 0
	for ; i+4 <= len(a); i += 4 {
		d0, d1, d2, d3 := a[i]-b[i], a[i+1]-b[i+1], a[i+2]-b[i+2], a[i+3]-b[i+3]
		s0 += float32(d0 * d0)
		s1 += float32(d1 * d1)
		s2 += float32(d2 * d2)
		s3 += float32(d3 * d3)
	}
	for ; i < len(a); i++ {
		d := a[i] - b[i]
		s0 += float32(d * d)
	}
	return (s0 + s1) + (s2 + s3)
}

// iterate is one Lloyd iteration: rows to the nearest centroid, centroids to the mean of their rows.
func (c *clusterer) iterate(ctx context.Context) error {
	if err := c.assign(ctx); err != nil {
		return err
	}
	members := maps.Collect(groups(c.clusterOf)) // the rows of each cluster
	dim := c.rows.Dim
	const centroidsPerBlock = 64
	// The blocks of centroids, from lo to hi-1, are computed in parallel.
	return c.opt.blocks(ctx, c.k, centroidsPerBlock, func(lo, hi int) {
		mean := make([]float64, dim)
		for j := lo; j < hi; j++ {
			if len(members[int32(j)]) == 0 {
				continue
			}
			c.rows.writeMean(mean, members[int32(j)])
			for d, v := range mean {
				c.centroids[j*dim+d] = float32(v)
			}
		}
	})
}

// assign moves every row x to its nearest centroid m. Search ranks by inner product and not by distance, so both get one more
// coordinate. The inner product of (x, 1) and (m, -|m|^2/2) is (|x|^2 - |x-m|^2)/2, which is largest for the nearest centroid.
func (c *clusterer) assign(ctx context.Context) error {
	augmentedCentroids := Rows{Dim: c.augmented.Dim}
	for centroid := range slices.Chunk(c.centroids, c.rows.Dim) {
		squaredNorm := 0.0
		for _, v := range centroid {
			squaredNorm += float64(float64(v) * float64(v))
		}
		augmentedCentroids.X = append(append(augmentedCentroids.X, centroid...), float32(-squaredNorm/2))
	}
	// Search finds, for all rows, the one centroid with the largest inner product.
	found, err := Search(ctx, c.augmented, augmentedCentroids, 0, c.augmented.Len(), 1, c.opt)
	for i, neighbours := range found {
		c.clusterOf[i] = neighbours[0].Index
	}
	return err
}
