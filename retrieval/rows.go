package retrieval

import (
	"context"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/processors"
)

// Rows is a set of embeddings.
type Rows struct {
	// X holds the embeddings, row-major and of unit length: the nearest row is the one with the largest
	// inner product.
	X []float32
	// Dim is the length of a row, >= 1.
	Dim int
	// Labels holds the class of each row. Search does not need labels.
	Labels []int32
	// IDs names the image of each row. A gallery row is left out for queries of the same ID. In re-identification, the images of one
	// class from one camera share an ID. nil means that queries and gallery share no image.
	IDs []int64
	// Groups holds a second ID for each row, by which rows are left out in the same way. It is for images that have both a camera and a
	// group, and is nil otherwise.
	Groups []int64
	// Episodes holds the few-shot episode of each row. A gallery row is left out for queries of another episode. nil means no episodes.
	Episodes []int32
}

// Len returns the number of rows.
func (r Rows) Len() int { return len(r.X) / max(r.Dim, 1) }

// row returns embedding i.
func (r Rows) row(i int) []float32 { return r.X[i*r.Dim : (i+1)*r.Dim] }

// Select returns a copy of some rows.
func (r Rows) Select(rows []int32) Rows {
	out := Rows{X: r.gather(nil, rows), Dim: r.Dim}
	out.Labels, out.IDs, out.Episodes = pick(r.Labels, rows), pick(r.IDs, rows), pick(r.Episodes, rows)
	out.Groups = pick(r.Groups, rows)
	return out
}

// gather copies some rows to dst, which it grows if it must.
func (r Rows) gather(dst []float32, rows []int32) []float32 {
	dst = slices.Grow(dst[:0], len(rows)*r.Dim)
	for _, i := range rows {
		dst = append(dst, r.row(int(i))...)
	}
	return dst
}

// pick returns the values of some rows, or nil if the column is nil.
func pick[T any](column []T, rows []int32) (out []T) {
	if column != nil {
		for _, i := range rows {
			out = append(out, column[i])
		}
	}
	return out
}

// checkFinite returns an error that names the first row that holds NaN or an infinity.
func (r Rows) checkFinite(name string) error {
	for i, v := range r.X {
		if v-v != 0 { // The difference is NaN for NaN and for an infinity.
			return fmt.Errorf("retrieval: %s row %d holds %v at element %d: the model that made it has diverged",
				name, i/r.Dim, v, i%r.Dim)
		}
	}
	return nil
}

// Options say how to search. The zero value is ready.
type Options struct {
	// MAP also measures the average precision over the whole ranking, as re-identification does. It takes longer.
	MAP bool
	// Rerank has Evaluate rank by the k-reciprocal distance (Zhong et al. 2017; k1 20, k2 6, lambda 0.3). The result of a
	// query then depends on all other queries, too. Queries and gallery are first searched twice among themselves, so Progress counts
	// each query three times.
	Rerank bool
	// Threads is the number of goroutines, 0 for one per core.
	Threads int
	// Progress, if not nil, is called with the number of queries of each finished block of Evaluate, Verify, Search, NMI and
	// MeasureGeometry, from several goroutines.
	Progress func(queries int)

	queryBlock, galleryBlock int    // rows per block; 0 means the defaults. For tests.
	kernel                   kernel // inner product; nil means the fastest. For tests.
}

// fill replaces zeros by defaults, for a search with a number of queries. A block of queries is compared with a block of gallery rows at
// a time. They are sized so that both and their scores fit into a core's L2 cache, for embeddings of 512 dimensions.
func (o Options) fill(queries int) Options {
	if o.Threads < 1 {
		o.Threads = processors.Cores()
	}
	if o.queryBlock == 0 {
		// Each thread should get a block, of whole panels and at most 128 queries. A panel is the lanes queries that the kernel takes at once.
		perThread := (queries + o.Threads - 1) / o.Threads
		panels := max(1, (perThread+lanes-1)/lanes)
		o.queryBlock = min(128, panels*lanes)
	}
	if o.galleryBlock == 0 {
		o.galleryBlock = 192
	}
	if o.Progress == nil {
		o.Progress = func(int) {}
	}
	if o.kernel == nil {
		o.kernel = dotKernel()
	}
	return o
}

// blocks divides [0, n) into blocks of size elements, and calls work for each block in parallel, until ctx is done.
func (o Options) blocks(ctx context.Context, n, size int, work func(lo, hi int)) error {
	return parallel.Each(ctx, o.Threads, (n+size-1)/size, func(i int) error {
		work(i*size, min((i+1)*size, n))
		return nil
	})
}
