package ranking

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/retrieval"
)

// errCrowded ends a search in which most queries are crowded: their windows have too many rows, so the host must rank them and the
// devices would save little. The host alone can compute each similarity once for both rows.
var errCrowded = errors.New("most embeddings are nearly equal")

// search is a worker's share of an evaluation. A match of a query is a gallery row of its class. A block is the queries that go to a
// device together. A query is settled when its result is stored. A gallery row with a query's ID or group is hidden from it.
//
// A window is the range of similarities within the margin of a match's similarity. The methods that work on single queries are in
// query.go, and those that check the devices in checks.go. The Ranker sets margin and opt before it calls run.
type search struct {
	queries, gallery retrieval.Rows
	lo               int                // the first query of the share
	rowsByLabel      map[int32][]int32  // the gallery's rows, by label
	results          []retrieval.Result // result of each query of the share
	shape            gpurank.Shape      // the sizes that a device's program depends on; Matches is the size of the largest class
	margin           float32            // the most by which a device's similarity may differ from the host's
	opt              retrieval.Options  // as for retrieval.Evaluate: threads, progress, and whether the full MAP is wanted

	idleGalleries chan gpurank.Gallery // devices' copies of the gallery that no goroutine is using
	bufferPool    sync.Pool            // pool of *blockBuffers
	numCrowded    atomic.Int64         // number of queries that the host must rank
}

// newSearch prepares the ranking of the queries [lo, hi).
func newSearch(queries, gallery retrieval.Rows, lo, hi int) *search {
	// A device's program always compares groups. Using the IDs as groups hides no further row.
	if queries.Groups == nil || gallery.Groups == nil {
		queries.Groups, gallery.Groups = queries.IDs, gallery.IDs
	}
	s := &search{queries: queries, gallery: gallery, lo: lo, rowsByLabel: map[int32][]int32{}, results: make([]retrieval.Result, hi-lo)}
	s.shape = gpurank.Shape{Gallery: gallery.Len(), Dim: gallery.Dim}
	for row, label := range gallery.Labels {
		s.rowsByLabel[label] = append(s.rowsByLabel[label], int32(row))
		s.shape.Matches = max(s.shape.Matches, len(s.rowsByLabel[label]))
	}
	s.bufferPool.New = func() any { return newBlockBuffers(s.shape) }
	return s
}

// run returns the results. An error is the reason why the host must rank all queries instead, and the results are then invalid.
func (s *search) run(ctx context.Context, devices []gpurank.Device) ([]retrieval.Result, error) {
	blockSize := s.shape.Queries()
	blocks := (len(s.results) + blockSize - 1) / blockSize
	devices = devices[:min(len(devices), blocks)] // A device without a block need not get the gallery.
	deviceGalleries, err := s.uploadGallery(ctx, devices)
	for _, g := range deviceGalleries {
		if g != nil {
			defer g.Release()
		}
	}
	if err != nil {
		return nil, err
	}
	// The devices' arithmetic is checked on a sample of queries now, and their results for that sample at the end.
	sample := s.sample()
	if err := s.checkSimilarities(ctx, deviceGalleries, sample); err != nil {
		return nil, err
	}
	s.idleGalleries = make(chan gpurank.Gallery, len(deviceGalleries))
	for _, g := range deviceGalleries {
		s.idleGalleries <- g
	}
	unsettled := make([]query, len(s.results))
	for i := range unsettled {
		unsettled[i].row = int32(s.lo + i)
	}
	// The first pass settles the queries whose windows have at most two rows. The second takes the others, gpurank.Shown at a time,
	// except for the crowded ones, which the host ranks at the end.
	unsettled, err = s.pass(ctx, unsettled, blockSize, s.countWindows)
	if err != nil {
		return nil, err
	}
	crowded := slices.DeleteFunc(slices.Clone(unsettled), func(q query) bool { return !q.crowded })
	unsettled = slices.DeleteFunc(unsettled, func(q query) bool { return q.crowded })
	if _, err := s.pass(ctx, unsettled, gpurank.Shown, s.resolveWindows); err != nil {
		return nil, err
	}
	// endOnHost stores the results of the crowded queries, and compares the host's results for the sample with the devices'.
	return s.results, s.endOnHost(ctx, rowsOf(crowded), sample)
}

// uploadGallery uploads the gallery to all devices. After an error, some of the results are nil.
func (s *search) uploadGallery(ctx context.Context, devices []gpurank.Device) ([]gpurank.Gallery, error) {
	deviceGalleries := make([]gpurank.Gallery, len(devices))
	rows := gpurank.Rows{X: s.gallery.X, Labels: s.gallery.Labels, IDs: s.gallery.IDs, Groups: s.gallery.Groups}
	return deviceGalleries, parallel.Each(ctx, len(devices), len(devices), func(i int) (err error) {
		deviceGalleries[i], err = devices[i].Hold(s.shape, rows)
		return err
	})
}

// goroutinesPerDevice is how many goroutines prepare and settle the blocks of a device, so that it need not wait for them.
const goroutinesPerDevice = 3

// pass calls examine for the queries in blocks of the given size, and then settles those queries of each block whose windows' rows
// are known. It returns the queries that have no result yet, and overwrites the slice pending with them.
func (s *search) pass(ctx context.Context, pending []query, size int, examine func(context.Context, *blockBuffers, []query) error) ([]query, error) {
	blocks := slices.Collect(slices.Chunk(pending, size))
	devices := cap(s.idleGalleries) // The channel has room for one gallery of each device.
	err := parallel.Each(ctx, goroutinesPerDevice*devices, len(blocks), func(i int) error {
		if err := ctx.Err(); err != nil { // The context of a training worker counts each call of Err as a sign of progress.
			return err
		}
		buffers := s.bufferPool.Get().(*blockBuffers)
		defer s.bufferPool.Put(buffers)
		if err := examine(ctx, buffers, blocks[i]); err != nil {
			return err
		}
		return s.settle(ctx, blocks[i])
	})
	return slices.DeleteFunc(pending, func(q query) bool { return q.done }), err
}

// onDevice waits for a free device, and uses it.
func (s *search) onDevice(use func(gpurank.Gallery) error) error {
	g := <-s.idleGalleries
	defer func() { s.idleGalleries <- g }()
	return use(g)
}

// countWindows is the first pass. It takes a device's tally for each window: the numbers of gallery rows above it and in it.
func (s *search) countWindows(ctx context.Context, buffers *blockBuffers, block []query) error {
	// findMatches scores the matches on the host, and gives each query its windows. takeTallies notes the counts in these, and marks
	// a query as crowded if they have too many rows.
	if err := s.findMatches(ctx, block); err != nil {
		return err
	}
	s.fill(&buffers.block, block)
	err := s.onDevice(func(g gpurank.Gallery) error { return g.Count(buffers.tallies, buffers.block) })
	for i := 0; i < len(block) && err == nil; i++ {
		err = s.takeTallies(&block[i], buffers.tallies[i*s.shape.Matches:])
	}
	return err
}

// resolveWindows is the second pass. It finds the rows of the windows that have more than two, in a device's similarities.
func (s *search) resolveWindows(_ context.Context, buffers *blockBuffers, block []query) error {
	s.fill(&buffers.block, block)
	galleryRows, similarities := s.shape.Gallery, buffers.similarities(s.shape)
	if err := s.onDevice(func(g gpurank.Gallery) error { return g.Similarities(similarities, buffers.block) }); err != nil {
		return err
	}
	for i := range block {
		s.takeSimilarities(&block[i], similarities[i*galleryRows:][:galleryRows])
	}
	return nil
}

// blockBuffers is the host's memory for a block. Each query has Shape.Matches places for its windows and their tallies.
type blockBuffers struct {
	block            gpurank.Block   // the queries and the ends of their windows, as they go to a device
	tallies          []gpurank.Tally // the device's answer in the first pass
	similarityBuffer []float32       // its answer in the second pass; nil until it is needed
}

func newBlockBuffers(s gpurank.Shape) *blockBuffers {
	n := s.Queries()
	rows := gpurank.Rows{X: make([]float32, n*s.Dim), Labels: make([]int32, n), IDs: make([]int64, n), Groups: make([]int64, n)}
	block := gpurank.Block{Rows: rows, Lower: make([]float32, n*s.Matches), Upper: make([]float32, n*s.Matches)}
	return &blockBuffers{block: block, tallies: make([]gpurank.Tally, n*s.Matches)}
}

// similarities returns the buffer for Gallery.Similarities. It is allocated on first use, since few blocks need it.
func (buffers *blockBuffers) similarities(s gpurank.Shape) []float32 {
	if buffers.similarityBuffer == nil {
		buffers.similarityBuffer = make([]float32, gpurank.Shown*s.Gallery)
	}
	return buffers.similarityBuffer
}

// fill writes queries and their windows to the beginning of dst. The rest keeps the values of an earlier block, and nothing
// reads the results for it.
func (s *search) fill(dst *gpurank.Block, block []query) {
	dim := s.shape.Dim
	for i, q := range block {
		copy(dst.X[i*dim:], s.queries.X[int(q.row)*dim:][:dim])
		dst.Labels[i] = s.queries.Labels[q.row]
		dst.IDs[i] = s.queries.IDs[q.row]
		dst.Groups[i] = s.queries.Groups[q.row]
		for j, w := range q.windows {
			at := i*s.shape.Matches + j
			dst.Lower[at], dst.Upper[at] = s.ends(w)
		}
	}
}
