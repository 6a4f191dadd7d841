package semi

import (
	"fmt"
	"math"

	"github.com/metrixml/metrix/internal/numeric/parallel"
)

// graph is the symmetric graph of the k nearest neighbours of N rows.
type graph struct {
	neighbors [][]int32 // rows nearest to each row, nearest first; ties go to the lower row
	edges     [][]edge  // edges of each row, by ascending target, with the normalised weights S = D^-1/2 W D^-1/2
}

type edge struct {
	to     int32
	weight float64
}

// newGraph joins each of the N x dim rows with its k nearest other rows by Euclidean distance, 1 <= k < N. For unit rows this is
// the order by cosine. An edge exists if either end chose the other; its weight is
//
//	W[i,j] = exp( -|x_i - x_j|^2 / sigma^2 )
//
// where sigma^2 is the mean over all chosen edges, so that the graph does not change when all
// distances are scaled: embeddings are close together at the start of a run and spread later. Rows
// are compared in float64 in a fixed order, so the number of threads changes no bit. It costs N^2 dim / 2
// multiply-adds and 8 N^2 bytes while it runs.
func newGraph(rows []float32, dim, k, threads int) (*graph, error) {
	n := len(rows) / dim
	distances := squaredDistances(rows, n, dim, threads)
	for _, d := range distances {
		if math.IsNaN(d) || math.IsInf(d, 0) {
			return nil, fmt.Errorf("semi: a row is not finite; training has diverged, lower the learning rate or clip gradients")
		}
	}
	g := &graph{neighbors: make([][]int32, n), edges: make([][]edge, n)}
	parallel.For(threads, n, func(_, i int) {
		g.neighbors[i] = make([]int32, k)
		nearest(g.neighbors[i], distances[i*n:(i+1)*n], i)
	})
	var sum float64 // of the squared distances of all chosen edges
	for i, near := range g.neighbors {
		for _, j := range near {
			sum += distances[i*n+int(j)]
		}
	}
	g.connect(distances, sum/float64(n*k))
	return g, nil
}

// squaredDistances returns the n x n squared distances. Each is computed once, so the matrix is
// symmetric to the bit.
func squaredDistances(rows []float32, n, dim, threads int) []float64 {
	d := make([]float64, n*n)
	parallel.For(threads, n, func(_, i int) {
		x := rows[i*dim : (i+1)*dim]
		for j := range i {
			d[i*n+j] = squaredDistance(x, rows[j*dim:(j+1)*dim])
		}
	})
	parallel.For(threads, n, func(_, i int) {
		for j := i + 1; j < n; j++ {
			d[i*n+j] = d[j*n+i]
		}
	})
	return d
}

// squaredDistance returns |x - y|^2, summed in four accumulators in a fixed order. The conversions keep the compiler from fusing
// product and sum, which it does on some architectures.
func squaredDistance(x, y []float32) float64 {
	y = y[:len(x)]
	var s [4]float64
	for i := range x {
		d := float64(x[i]) - float64(y[i])
		s[i&3] += float64(d * d)
	}
	return (s[0] + s[1]) + (s[2] + s[3])
}

// nearest fills dst with the indices of the len(dst) smallest distances, in order, leaving out the index self.
func nearest(dst []int32, distances []float64, self int) {
	// This is an insertion sort into dst[:count]. Once dst is full, a nearer row pushes out the last.
	count := 0
	for j, d := range distances {
		if j == self || count == len(dst) && d >= distances[dst[count-1]] {
			continue
		}
		count = min(count+1, len(dst))
		at := count - 1
		for ; at > 0 && d < distances[dst[at-1]]; at-- {
			dst[at] = dst[at-1]
		}
		dst[at] = int32(j)
	}
}

// connect builds the normalised weights.
func (g *graph) connect(distances []float64, sigmaSquared float64) {
	n := len(g.neighbors)
	hasEdge := make([]bool, n*n)
	for i, near := range g.neighbors {
		for _, j := range near {
			hasEdge[i*n+int(j)], hasEdge[int(j)*n+i] = true, true
		}
	}
	inverseRoots := make([]float64, n) // 1/sqrt(degree)
	for i := range n {
		var degree float64
		for j := range n {
			if !hasEdge[i*n+j] {
				continue
			}
			w := 1.0 // the weight if all rows coincide
			if sigmaSquared > 0 {
				w = math.Exp(-distances[i*n+j] / sigmaSquared)
			}
			degree += w
			g.edges[i] = append(g.edges[i], edge{int32(j), w})
		}
		if degree > 0 { // weights of a row far from everything may be 0
			inverseRoots[i] = 1 / math.Sqrt(degree)
		}
	}
	for i, edges := range g.edges {
		for e := range edges {
			edges[e].weight *= inverseRoots[i] * inverseRoots[edges[e].to]
		}
	}
}
