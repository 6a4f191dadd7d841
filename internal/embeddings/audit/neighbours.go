package audit

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/progress"
	"github.com/metrixml/metrix/retrieval"
)

const (
	exactImages = 20_000 // up to so many, all pairs are compared
	probes      = 3      // cells of each image
	cellBlock   = 1024   // queries of a cell that are copied at a time
)

// neighbours returns the k nearest other images of each image. Unless exact, it searches an inverted file: probes sqrt(N) random
// images are the centroids of cells, each image is in the cells of its nearest centroids, and is compared with the images of these.
// That takes 2 probes N sqrt(N) comparisons instead of N^2. Near-duplicates nearly always share a cell; other neighbours may be missed.
func (a *Audit) neighbours(ctx context.Context, k int, exact bool) ([][]retrieval.Neighbor, error) {
	n := a.set.Len()
	rows := retrieval.Rows{X: a.set.X, Dim: a.set.Dim, IDs: make([]int64, n)}
	for i := range rows.IDs {
		rows.IDs[i] = int64(i)
	}
	if exact {
		return retrieval.Search(ctx, rows, rows, 0, n, k, a.options(ctx, "images searched for duplicates", n))
	}
	blocks, err := a.cells(ctx, rows)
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
	near := make([][]retrieval.Neighbor, n)
	for i, b := range blocks {
		for q, image := range b.queries {
			list := append(near[image], found[i][q]...)
			slices.SortFunc(list, func(x, y retrieval.Neighbor) int {
				return cmp.Or(cmp.Compare(y.Score, x.Score), cmp.Compare(x.Index, y.Index))
			})
			list = slices.Compact(list)
			near[image] = list[:min(k, len(list))]
		}
		found[i] = nil
	}
	return near, nil
}

// block is some images of a cell, and all of them.
type block struct{ queries, cell []int32 }

func (a *Audit) cells(ctx context.Context, rows retrieval.Rows) (blocks []block, err error) {
	n := rows.Len()
	chosen := make([]int32, min(n, int(probes*math.Sqrt(float64(n)))))
	for i, image := range random.Of(0, random.Cluster).Perm(n)[:len(chosen)] {
		chosen[i] = int32(image)
	}
	centroids := rows.Select(chosen)
	centroids.IDs = nil // an image is in its own cell
	nearest, err := retrieval.Search(ctx, rows, centroids, 0, n, probes, a.options(ctx, "images indexed", n))
	cells := make([][]int32, len(chosen))
	for image, list := range nearest {
		for _, c := range list {
			cells[c.Index] = append(cells[c.Index], int32(image))
		}
	}
	for _, cell := range cells {
		for queries := range slices.Chunk(cell, cellBlock) {
			blocks = append(blocks, block{queries, cell})
		}
	}
	return blocks, err
}
