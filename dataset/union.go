package dataset

import (
	"crypto/sha256"
	"image"
)

// union is the source of a combined set, which is made of several datasets. It reads each image from the set that it came from.
// rows has the original of every image, as a split of that set and an index in it. Image i of a split s of the combined set is
// rows[s.originIndices[i]].
type union struct{ rows pass }

// original returns the row that a row of a combined set came from. For other sets, it returns r.
func (r imageRef) original() imageRef {
	if u, combined := r.split.origin.(*union); combined {
		return u.rows[r.split.originIndices[r.index]]
	}
	return r
}

func (*union) read(s *Split, i int) ([]byte, error) {
	r := imageRef{s, i}.original()
	return r.split.source().read(r.split, r.index)
}

func (*union) sum(s *Split, i int) ([sha256.Size]byte, error) {
	r := imageRef{s, i}.original()
	return r.split.source().sum(r.split, r.index)
}

func (*union) size(s *Split, i int) int64 {
	r := imageRef{s, i}.original()
	return r.split.source().size(r.split, r.index)
}

func (*union) header(s *Split, i int) (string, image.Point) {
	r := imageRef{s, i}.original()
	return r.split.source().header(r.split, r.index)
}

// Close does nothing, because whoever opened the sets closes them.
func (*union) Close() error { return nil }

// batchesBySource does the work of pass.batches for the rows of a combined set: it returns the indices of p in the order in which to read
// them, in batches that may be read at the same time. It returns the batches of each dataset in turn.
func (p pass) batchesBySource() (all [][]int) {
	var sources []source            // in the order of their first rows
	indicesOf := map[source][]int{} // the indices in p of each source's rows
	originals := make(pass, len(p))
	for k, row := range p {
		originals[k] = row.original()
		from := originals[k].split.source()
		if indicesOf[from] == nil {
			sources = append(sources, from)
		}
		indicesOf[from] = append(indicesOf[from], k)
	}
	for _, from := range sources {
		indices := indicesOf[from]
		ofSource := pass(pick(originals, indices))
		for _, batch := range ofSource.batches() {
			all = append(all, pick(indices, batch)) // batch has indices in ofSource, which become indices in p.
		}
	}
	return all
}
