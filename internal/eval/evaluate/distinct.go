package evaluate

import "github.com/metrixml/metrix/dataset"

// Distinct says which images of a split have to be embedded. A query of a new class is also in the gallery, and is embedded once.
type Distinct struct {
	Images []int // the first of each image's places in the split, ascending
	rows   []int // for each place, that of its image in Images; nil if all images are distinct
}

// Every is the Distinct that embeds every place of a split.
func Every(split *dataset.Split) Distinct { return Distinct{Images: numbers(0, len(split.Images))} }

// DistinctOf returns the distinct images of a split. It keeps the bits of all embeddings only on an engine that is batch-invariant.
func DistinctOf(split *dataset.Split) Distinct {
	if split.QueryImages == 0 {
		return Every(split)
	}
	var d Distinct
	var pool dataset.Set // from which the split was selected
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

// Expand takes x, which begins with the embeddings of Images, and gives each place of the split its row.
func (d Distinct) Expand(x []float32, dim int) {
	for i := len(d.rows) - 1; i >= 0; i-- { // no row moves toward the beginning, so none is overwritten before it is read
		copy(x[i*dim:][:dim], x[d.rows[i]*dim:])
	}
}
