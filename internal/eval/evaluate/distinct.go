package evaluate

import "github.com/metrixml/metrix/dataset"

// Distinct says which images of a split have to be embedded. A query of a new class is also in the gallery, and is embedded once.
type Distinct struct {
	Images []int // index in the split of each image's first occurrence, ascending
	rows   []int // for each entry of the split, the index of its image in Images; nil if all images are distinct
}

// Every returns the Distinct that embeds every entry of a split, even a repeated one.
func Every(split *dataset.Split) Distinct { return Distinct{Images: indexRange(0, len(split.Images))} }

// DistinctOf returns the distinct images of a split. The embeddings are bit-identical to those with Every only on an engine that is
// batch-invariant.
func DistinctOf(split *dataset.Split) Distinct {
	if split.QueryImages == 0 {
		return Every(split)
	}
	var d Distinct
	// A query that is also in the gallery appears twice in the split, but has one index in the pool of all images, which Place returns.
	// For a split that is not its own, a Set only looks that index up in the split, so an empty one serves.
	var pool dataset.Set
	rowOf := map[int]int{}
	for i := range split.Images {
		place := pool.Place(split, i)
		row, seen := rowOf[place]
		if !seen {
			row = len(d.Images)
			rowOf[place] = row
			d.Images = append(d.Images, i)
		}
		d.rows = append(d.rows, row)
	}
	return d
}

// Expand spreads the embeddings of Images, with which x begins, in place so that each entry of the split has its row.
func (d Distinct) Expand(x []float32, dim int) {
	for i := len(d.rows) - 1; i >= 0; i-- { // no row moves toward the beginning, so none is overwritten before it is read
		copy(x[i*dim:][:dim], x[d.rows[i]*dim:])
	}
}
