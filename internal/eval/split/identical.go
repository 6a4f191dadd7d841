package split

import (
	"hash/crc32"
	"slices"

	"github.com/metrixml/metrix/dataset"
)

// A drawn split keeps identical files on one side. A given split may have them anywhere, so a query with an identical training file is
// not scored, and an identical file in the gallery is no match. A published benchmark is scored as it is.

// ImageSums returns a hash of each image of a split, given the content hashes of their files. Different boxes of one file are different
// images, and get different hashes.
func ImageSums(s *dataset.Split, sums []uint64) []uint64 {
	sums = slices.Clone(sums)
	for i, im := range s.Images {
		if sums[i] != 0 && !im.Box.Empty() {
			sums[i] ^= uint64(crc32.ChecksumIEEE([]byte(im.Box.String())))
		}
	}
	return sums
}

// Identical returns dataset.Split.Identical for some images, given their ImageSums: for each image, the index of the first identical
// one of its class and episode. It is nil if there are no copies. The sum 0 means an unknown content, which is identical to nothing.
func Identical(images []dataset.Image, imageSums []uint64) []int {
	type identity struct {
		sum            uint64
		class, episode int
	}
	pairs := Equal(len(images), func(i int) (identity, bool) {
		return identity{imageSums[i], images[i].Class, images[i].Episode}, imageSums[i] != 0
	})
	// One image may be listed twice, as a query and in the gallery, and is then no copy of itself.
	isCopy := func(pair [2]int) bool { return images[pair[0]] != images[pair[1]] }
	if !slices.ContainsFunc(pairs, isCopy) {
		return nil
	}
	return firstOfPairs(len(images), pairs)
}

// IdenticalInAnyClass is like Identical, but links identical files whatever their labels, so that no image finds its own file.
func IdenticalInAnyClass(imageSums []uint64) []int {
	return firstOfPairs(len(imageSums), Equal(len(imageSums), func(i int) (uint64, bool) { return imageSums[i], imageSums[i] != 0 }))
}

// firstOfPairs returns, for each image, the first one that the pairs of Equal link it to, or else itself.
func firstOfPairs(images int, pairs [][2]int) []int {
	first := span(0, images)
	for _, pair := range pairs {
		first[pair[1]] = pair[0]
	}
	return first
}

// Exposure is the images that a model has seen in training. The zero value has none.
type Exposure struct {
	Fitted Seen // Fitted has the files that the model was fitted on, in any dataset.
	Files  Seen // Files has the files of the scored dataset's training split.
	Images Seen // Images has the ImageSums of that split.
}

// Unseen returns the fold without two kinds of queries. It counts in Copied those with an identical training image, and in Fitted the
// others that the model was fitted on. The fold's images are indices in sums and in imageSums.
func (e Exposure) Unseen(f Fold, sums, imageSums []uint64) Fold {
	queries, known := f.Queries, f.Known
	f.Queries, f.Known = nil, 0
	for k, q := range queries {
		switch {
		case e.Images.Has(imageSums[q]):
			f.Copied++
		// A file of the dataset's own training split does not count here, since that split may divide the boxes of a file.
		case e.Fitted.Has(sums[q]) && !e.Files.Has(sums[q]):
			f.Fitted++
		default:
			f.Queries = append(f.Queries, q)
			if k < known {
				f.Known++
			}
		}
	}
	return f
}

// SparesBenchmark reports whether a published benchmark keeps all its queries, whose content hashes are given. Benchmarks have a few
// copies of training images among their queries, so that holds unless the model was fitted on more than half of them.
func (e Exposure) SparesBenchmark(queries []uint64) bool {
	return e.Fitted.Among(queries) <= len(queries)/2
}

// copiesMatter reports whether identical files would change the scores of a new run with the plan.
func (p *Plan) copiesMatter() bool { return p.Given && !p.Unscored() && !p.set.IsPublished() }

// withoutCopies returns the plan in which identical files do not count. The plan must have its Sums.
func (p Plan) withoutCopies() (*Plan, error) {
	if !p.copiesMatter() {
		return &p, nil
	}
	p.imageSums = ImageSums(p.Pool, p.Sums)
	if err := p.draw(); err != nil {
		return nil, err
	}
	if len(p.Test.Queries) == 0 { // draw does not check the test of a halved set.
		return nil, p.checkScorable(p.Test, "test split of "+p.set.Root, nil)
	}
	return &p, nil
}

// withoutCopiedQueries returns a given fold without the queries that have an identical training file.
func (p *Plan) withoutCopiedQueries(f Fold) Fold {
	if p.imageSums == nil {
		return f
	}
	return Exposure{Images: SeenIn(p.imageSums, f.Train)}.Unseen(f, p.Sums, p.imageSums)
}

// hasCopiesIn reports whether identical files make a fold differ from the set's own split that it stands for.
func (p *Plan) hasCopiesIn(f Fold) bool {
	if p.imageSums == nil {
		return false
	}
	images, _ := f.Scored()
	return f.Copied > 0 || Identical(p.Pool.Select(images).Images, pick(p.imageSums, images)) != nil
}
