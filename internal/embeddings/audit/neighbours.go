package audit

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/embeddings/vectors"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/retrieval"
)

const (
	exactImages = 20_000 // most images for which all pairs are compared
	probes      = 3      // number of cells that each image is in
	cellBlock   = 1024   // queries of a cell that are copied at a time
)

// neighbours returns the k nearest other images of each image.
//
// Unless exact is set, it searches an inverted file. Its centroids are probes*sqrt(N) random images. Each image is put into the
// cells of its nearest centroids, and is compared with the images in those cells. That takes 2*probes*N*sqrt(N) comparisons
// instead of N^2. Near-duplicates nearly always share a cell; other neighbours may be missed.
// Of images with equal vectors, only the first is in the cells, which thousands of copies of a placeholder image would otherwise fill.
func (a *Audit) neighbours(ctx context.Context, k int, exact bool) ([][]retrieval.Neighbor, error) {
	n := a.set.Len()
	// Each row gets an ID of its own. A search skips the rows with the query's ID, so no image finds itself.
	rows := retrieval.Rows{X: a.set.X, Dim: a.set.Dim, IDs: make([]int64, n)}
	for i := range rows.IDs {
		rows.IDs[i] = int64(i)
	}
	if exact {
		return retrieval.Search(ctx, rows, rows, 0, n, k, a.searchOptions(ctx, "images searched for duplicates", n))
	}
	equals := a.equals()
	blocks, err := a.cells(ctx, rows, equals)
	if err != nil {
		return nil, err
	}
	searched := progress.Begin(ctx, "cells searched for duplicates", len(blocks))
	found := make([][][]retrieval.Neighbor, len(blocks))
	err = parallel.Each(ctx, a.threads, len(blocks), func(i int) (err error) {
		defer searched(1)
		found[i], err = retrieval.SearchAmong(ctx, rows.Select(blocks[i].queries), rows, blocks[i].cell, k, retrieval.Options{Threads: 1})
		return err
	})
	if err != nil {
		return nil, err
	}
	// An image is in several cells, whose neighbours are merged.
	near := make([][]retrieval.Neighbor, n)
	for i, b := range blocks {
		for q, image := range b.queries {
			list := append(near[image], found[i][q]...)
			near[image] = nearestOf(list, k)
		}
		found[i] = nil
	}
	return a.withEquals(near, equals, k), nil
}

// nearestOf returns the k best neighbours of a list, without duplicates.
func nearestOf(list []retrieval.Neighbor, k int) []retrieval.Neighbor {
	slices.SortFunc(list, func(x, y retrieval.Neighbor) int {
		return cmp.Or(cmp.Compare(y.Score, x.Score), cmp.Compare(x.Index, y.Index))
	})
	list = slices.Compact(list)
	return list[:min(k, len(list))]
}

// equals groups the images whose vectors are equal. The entry of a group's first image lists the group; other entries are nil.
func (a *Audit) equals() [][]int32 {
	keys := make([]vectors.Key, a.set.Len())
	parallel.For(a.threads, len(keys), func(_, i int) { keys[i] = vectors.KeyOf(dtype.Bytes(a.embeddingOf(i))) })
	equals, firstImages := make([][]int32, len(keys)), map[vectors.Key]int{}
	for i, key := range keys {
		if _, seen := firstImages[key]; !seen {
			firstImages[key] = i
		}
		equals[firstImages[key]] = append(equals[firstImages[key]], int32(i))
	}
	return equals
}

// withEquals turns the neighbours among the first images of each vector into the k nearest among all images.
func (a *Audit) withEquals(near [][]retrieval.Neighbor, equals [][]int32, k int) [][]retrieval.Neighbor {
	all := make([][]retrieval.Neighbor, len(near))
	for first, images := range equals {
		if images == nil {
			continue
		}
		var list []retrieval.Neighbor
		// Each neighbour stands for its whole group, and the image's own group is a neighbour with the cosine 1. The list keeps k+1
		// images, because each image of the group is then removed from its own copy of the list.
		for _, n := range append(near[first], retrieval.Neighbor{Index: int32(first), Score: 1}) {
			for _, image := range equals[n.Index][:min(k+1, len(equals[n.Index]))] {
				list = append(list, retrieval.Neighbor{Index: image, Score: n.Score})
			}
		}
		list = nearestOf(list, k+1)
		for _, image := range images {
			others := slices.DeleteFunc(slices.Clone(list), func(n retrieval.Neighbor) bool { return n.Index == image })
			all[image] = others[:min(k, len(others))]
		}
	}
	return all
}

// block is a unit of the search: up to cellBlock queries of a cell, and all images of that cell.
type block struct{ queries, cell []int32 }

// cells builds the inverted file from the first image of each distinct vector, and returns its cells, cut into blocks.
func (a *Audit) cells(ctx context.Context, rows retrieval.Rows, equals [][]int32) (blocks []block, err error) {
	n := rows.Len()
	firstImages := slices.DeleteFunc(random.Of(0, random.Cluster).Perm(n), func(image int) bool { return equals[image] == nil })
	// firstImages is in random order, so its beginning is a random sample.
	centroidImages := make([]int32, min(len(firstImages), int(probes*math.Sqrt(float64(len(firstImages))))))
	for i, image := range firstImages[:len(centroidImages)] {
		centroidImages[i] = int32(image)
	}
	centroids := rows.Select(centroidImages)
	centroids.IDs = nil // Without IDs, an image that is a centroid finds itself, and so is in its own cell.
	nearest, err := retrieval.Search(ctx, rows, centroids, 0, n, probes, a.searchOptions(ctx, "images indexed", n))
	if err != nil {
		return nil, err
	}
	cells := make([][]int32, len(centroidImages))
	for image, list := range nearest {
		if equals[image] == nil {
			continue
		}
		for _, c := range list {
			cells[c.Index] = append(cells[c.Index], int32(image))
		}
	}
	for _, cell := range cells {
		for queries := range slices.Chunk(cell, cellBlock) {
			blocks = append(blocks, block{queries, cell})
		}
	}
	return blocks, nil
}
