package dataset

import (
	"crypto/sha256"
	"image"
)

// union is the source of a combined set. It reads each image from the set that it came from.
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

// batchesBySource is batches for the rows of a combined set. It returns the batches of each dataset in turn.
func (p pass) batchesBySource() (all [][]int) {
	var sources []source
	indicesOf := map[source][]int{}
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
		for _, batch := range pass(pick(originals, indicesOf[from])).batches() {
			all = append(all, pick(indicesOf[from], batch))
		}
	}
	return all
}
