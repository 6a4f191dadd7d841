// Package rankingtest has embeddings and a device in plain Go, for the tests and the benchmark of ranking on GPUs.
package rankingtest

import (
	"context"
	"math"

	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/retrieval"
)

// Rows returns embeddings in classes of 2 to 12, as SOP has them, with a falling spectrum and outliers. Every hundredth is a copy of
// an earlier one. noise is the spread within a class, and common the length of a direction that all rows share, as before training.
func Rows(n, dim int, noise, common float64) retrieval.Rows {
	r := random.Of(1, random.Test)
	all := retrieval.Rows{Dim: dim, X: make([]float32, n*dim)}
	centre, scale := make([]float64, dim), make([]float64, dim)
	for k := range scale {
		scale[k] = 1 / math.Sqrt(float64(k+4))
	}
	class, left := int32(0), 0 // the current class, and the number of its rows that are still to come
	for i := range n {
		if left == 0 {
			class++
			left = 2 + int(11*math.Pow(r.Float64(), 2))
			for k := range centre {
				centre[k] = r.Norm()
			}
		}
		left--
		row, spread := all.X[i*dim:][:dim], noise*math.Exp(0.5*r.Norm())
		length := math.Sqrt(1 + spread*spread) // the standard deviation of the centre plus the noise
		for k := range row {
			row[k] = float32(scale[k] * ((centre[k]+spread*r.Norm())/length + common))
		}
		if i%100 == 99 {
			copy(row, all.X[r.IntN(i)*dim:])
		}
		all.Labels = append(all.Labels, class)
		all.IDs = append(all.IDs, int64(i))
	}
	metrix.Normalize(all.X, all.X, dim)
	return all
}

// Device is the reference of a gpurank.Device. It has the host's similarities.
type Device struct {
	// Error, if not nil, is added to the similarity of the query with an ID and a gallery row.
	Error func(query int64, row int) float32
}

// IsGPU implements gpurank.Device.
func (Device) IsGPU() bool { return true }

// Hold implements gpurank.Device.
func (d Device) Hold(shape gpurank.Shape, rows gpurank.Rows) (gpurank.Gallery, error) {
	return gallery{d, shape, rows}, nil
}

// gallery implements gpurank.Gallery. It is searched with blocks of queries. Each query has shape.Matches windows, which are ranges
// of similarities from Block.Lower to Block.Upper.
type gallery struct {
	Device
	shape gpurank.Shape
	rows  gpurank.Rows
}

func (gallery) Release() {}

// each visits the similarities of the first n queries of a block, in the order of the gallery's rows. A row with the query's label,
// ID or group has the similarity -Inf, as on a GPU, where only the rows of other classes are counted.
func (g gallery) each(b gpurank.Block, n int, visit func(query, row int, similarity float32)) error {
	dim := g.shape.Dim
	return retrieval.Scan(context.Background(), retrieval.Rows{X: b.X[:n*dim], Dim: dim}, retrieval.Rows{X: g.rows.X, Dim: dim}, nil, func(row int, scores []float32) {
		for i, score := range scores {
			if b.Labels[i] == g.rows.Labels[row] || b.IDs[i] == g.rows.IDs[row] || b.Groups[i] == g.rows.Groups[row] {
				score = float32(math.Inf(-1))
			} else if g.Error != nil {
				score += g.Error(b.IDs[i], row)
			}
			visit(i, row, score)
		}
	})
}

// Similarities writes the similarities of a block's first gpurank.Shown queries to all rows, query by query.
func (g gallery) Similarities(dst []float32, b gpurank.Block) error {
	return g.each(b, gpurank.Shown, func(query, row int, similarity float32) { dst[query*g.shape.Gallery+row] = similarity })
}

// Count tallies for each window the rows above it (Above) and in it (Near), and notes the first and the last row in it. First stays
// at the size of the gallery if the window is empty.
func (g gallery) Count(dst []gpurank.Tally, b gpurank.Block) error {
	for i := range dst {
		dst[i] = gpurank.Tally{First: int32(g.shape.Gallery)}
	}
	return g.each(b, g.shape.Queries(), func(query, row int, similarity float32) {
		for i := query * g.shape.Matches; i < (query+1)*g.shape.Matches; i++ {
			switch t := &dst[i]; {
			case similarity > b.Upper[i]:
				t.Above++
			case similarity >= b.Lower[i]:
				t.Near++
				t.First = min(t.First, int32(row))
				t.Last = int32(row)
			}
		}
	})
}
