package evaluate

import "github.com/metrixml/metrix/dataset"

// Distinct says which entries of a split have to be embedded. A split can list an image twice, as a query and in the gallery, and
// such an image is embedded once. For the entries A, B, A, C, Images is [0 1 3] and rowOfEntry is [0 1 0 2].
type Distinct struct {
	Images     []int // index in the split of each image's first occurrence, ascending
	rowOfEntry []int // for each entry of the split, the index of its image in Images; nil if every entry is embedded
}

// Every returns the Distinct that embeds every entry of a split, even a repeated one.
func Every(split *dataset.Split) Distinct { return Distinct{Images: indexRange(0, len(split.Images))} }

// DistinctOf returns the distinct images of a split. Leaving out repeats changes the batches, so the embeddings are bit-identical to
// those with Every only on an engine whose result for an image does not depend on its batch.
func DistinctOf(split *dataset.Split) Distinct {
	if split.QueryImages == 0 {
		return Every(split)
	}
	// Both entries of a repeated image have the same index in the dataset's pool of all images. Set.Place reads that index from the
	// split alone unless the split is the set's own, so an empty set serves.
	var emptySet dataset.Set
	var d Distinct
	rowOfImage := map[int]int{}
	for entry := range split.Images {
		poolIndex := emptySet.Place(split, entry)
		row, seen := rowOfImage[poolIndex]
		if !seen {
			row = len(d.Images)
			rowOfImage[poolIndex] = row
			d.Images = append(d.Images, entry)
		}
		d.rowOfEntry = append(d.rowOfEntry, row)
	}
	return d
}

// Expand turns one embedding for each of Images into one for each entry of the split, in place. embeddings must have room for a row
// of dim values for each entry, and begin with the rows of Images.
func (d Distinct) Expand(embeddings []float32, dim int) {
	// Rows move only toward the end, so going backward overwrites none before it is read.
	for entry := len(d.rowOfEntry) - 1; entry >= 0; entry-- {
		row := d.rowOfEntry[entry]
		copy(embeddings[entry*dim:][:dim], embeddings[row*dim:])
	}
}
