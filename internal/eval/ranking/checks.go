package ranking

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/retrieval"
)

// marginOf bounds the difference between two float32 computations of the inner product of the same rows. In any order, and with or
// without fused multiply-adds, each errs by at most Dim roundings of 2^-24 times the product of the lengths (Higham 2002, section 3.1).
// The slack covers the terms of higher order, and the rounding of the lengths and of a window's ends. bounded is false if a row is not
// finite, or so long that a product could overflow.
func marginOf(queries, gallery retrieval.Rows, threads int) (margin float32, bounded bool) {
	const (
		slack          = 1.05
		extraRoundings = 2 // counted beyond the Dim roundings of the sum
		leastRoundings = 32
		mostSquare     = 1 << 20 // far from an overflow
	)
	// largest is the largest squared length of any row, and so bounds the product of two lengths.
	largest := largestSquare(gallery, threads)
	// The queries need no pass of their own if they are the first rows of the gallery.
	queriesBeginGallery := len(queries.X) <= len(gallery.X) && &queries.X[0] == &gallery.X[0]
	if !queriesBeginGallery {
		largest = max(largest, largestSquare(queries, threads))
	}
	roundings := max(gallery.Dim+extraRoundings, leastRoundings)
	// Two computations may err in opposite directions, hence 2^-23.
	return slack * max(1, largest) * float32(roundings) / (1 << 23), largest <= mostSquare
}

// largestSquare returns the largest squared length of a row, or NaN if a row has a NaN.
func largestSquare(r retrieval.Rows, threads int) float32 {
	const rows = 1024
	blocks := slices.Collect(slices.Chunk(r.X, rows*r.Dim))
	largest := make([]float32, len(blocks))
	parallel.For(threads, len(blocks), func(_, i int) {
		for row := range slices.Chunk(blocks[i], r.Dim) {
			largest[i] = max(largest[i], square(row))
		}
	})
	return slices.Max(largest)
}

// square returns the squared length of a row.
func square(row []float32) float32 {
	var a, b, c, d float32 // independent sums, which a core adds at the same time
	for ; len(row) >= 4; row = row[4:] {
		a += row[0] * row[0]
		b += row[1] * row[1]
		c += row[2] * row[2]
		d += row[3] * row[3]
	}
	for _, v := range row {
		a += v * v
	}
	return a + b + c + d
}

// The checks of the devices follow. A search ranks one worker's share of the queries: from query s.lo on, one for each of s.results.

// sample returns evenly spaced queries of the share, on which the devices are checked: the middle ones of equal stretches.
func (s *search) sample() []int32 {
	rows := make([]int32, min(gpurank.Shown, len(s.results)))
	for i := range rows {
		rows[i] = int32(s.lo + (2*i+1)*len(s.results)/(2*len(rows)))
	}
	return rows
}

// sampledShare is the fraction of the margin by which the sample's similarities may differ. Sums in float32 stay far below it. With
// TF32, a sample could stay within the whole margin while other pairs do not.
const sampledShare = 0.25

// checkSimilarities compares each device's similarities of the sample with the host's.
func (s *search) checkSimilarities(ctx context.Context, deviceGalleries []gpurank.Gallery, sample []int32) error {
	n, queries := s.shape.Gallery, s.queries.Select(sample)
	want := make([]float32, len(sample)*n) // sample x gallery
	err := retrieval.Scan(ctx, queries, s.gallery, nil, func(row int, scores []float32) {
		for i, score := range scores {
			// A device gives -Inf to the rows of the query's class and to the rows that it must not find.
			if queries.Labels[i] == s.gallery.Labels[row] || retrieval.Excluded(&queries, &s.gallery, int32(i), int32(row)) {
				score = float32(math.Inf(-1))
			}
			want[i*n+row] = score
		}
	})
	if err != nil {
		return err
	}
	block := make([]query, len(sample))
	for i, row := range sample {
		block[i].row = row
	}
	return parallel.Each(ctx, len(deviceGalleries), len(deviceGalleries), func(device int) error {
		buffers := s.bufferPool.Get().(*blockBuffers)
		defer s.bufferPool.Put(buffers)
		s.fill(&buffers.block, block)
		got := buffers.similarities(s.shape)
		if err := deviceGalleries[device].Similarities(got, buffers.block); err != nil {
			return err
		}
		tolerance := sampledShare * s.margin
		for i, v := range want {
			// Two -Inf agree by the first test, although their difference is NaN. A NaN similarity fails both tests.
			d := got[i] - v
			agrees := got[i] == v || d <= tolerance && d >= -tolerance
			if !agrees {
				return fmt.Errorf("the GPU's similarity of query %d and gallery row %d is %v, more than %.2g from the host's %v",
					sample[i/n], i%n, got[i], tolerance, v)
			}
		}
		return nil
	})
}

// endOnHost ranks the crowded queries, whose windows have too many rows, on the host. It also ranks the sample there, and fails if
// the devices' results differ.
func (s *search) endOnHost(ctx context.Context, crowded, sample []int32) error {
	rows := slices.Concat(crowded, sample)
	results, err := retrieval.Evaluate(ctx, s.queries.Select(rows), s.gallery, 0, len(rows), s.opt)
	if err != nil {
		return err
	}
	for i, row := range rows {
		result := &s.results[int(row)-s.lo]
		if i < len(crowded) {
			*result = results[i]
		} else if *result != results[i] {
			return fmt.Errorf("the GPU's ranks for query %d differ from the host's", row)
		}
	}
	return nil
}
