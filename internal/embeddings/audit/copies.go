package audit

import (
	"bytes"
	"cmp"
	"context"
	"image"
	"slices"

	imagedraw "golang.org/x/image/draw"

	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/numeric/parallel"
	"github.com/metrixml/metrix/retrieval"
)

// Copy is two images that look the same, although they are of different classes, or only one of them is a training image.
type Copy struct {
	Images     [2]int  `json:"images"`     // their rows in the set, in ascending order
	Difference float64 `json:"difference"` // squared difference of their thumbnails, as a share of their variance
}

// Two images are candidates for a Copy if one is among the copyNeighbours nearest neighbours of the other. Their thumbnails
// are then compared.
const (
	copyNeighbours    = 5
	minCopySimilarity = 0.9   // least cosine of the two candidates' embeddings
	maxCopyDifference = 0.005 // largest difference of the thumbnails, as a share of their variance
	thumbnailSide     = 16    // side of a thumbnail, in pixels
)

// Copies returns the copies, the most similar first. load decodes image i; images that it cannot decode are left out.
func (a *Audit) Copies(ctx context.Context, load func(i int) (*image.RGBA, error)) ([]Copy, error) {
	// A large set is searched approximately, since comparing all pairs would take too long.
	near, err := a.neighbours(ctx, copyNeighbours, a.set.Len() <= exactImages) // The last argument asks for an exact search.
	if err != nil {
		return nil, err
	}
	copies := []Copy{}   // It is not nil, so that JSON shows an empty list.
	var toCompare []Copy // the candidates whose thumbnails must be compared
	for c := range a.copyCandidates(near) {
		// Contents has the hash of each file, unless the index lacks hashes. Identical files are copies with the difference 0.
		if len(a.set.Contents) > 0 && a.set.Contents[c.Images[0]] == a.set.Contents[c.Images[1]] {
			copies = append(copies, c)
		} else {
			toCompare = append(toCompare, c)
		}
	}
	thumbnails, err := a.thumbnails(ctx, toCompare, load)
	if err != nil {
		return nil, err
	}
	for _, c := range toCompare {
		c.Difference = difference(thumbnails[c.Images[0]], thumbnails[c.Images[1]])
		if c.Difference <= maxCopyDifference {
			copies = append(copies, c)
		}
	}
	slices.SortFunc(copies, func(x, y Copy) int {
		return cmp.Or(cmp.Compare(x.Difference, y.Difference), slices.Compare(x.Images[:], y.Images[:]))
	})
	return copies, nil
}

// copyCandidates returns the pairs of similar neighbours that are of different classes, or of which only one is a training image.
// near has the neighbours of each image, whose Score is the cosine. The result is a set, so a pair that both images list counts once.
func (a *Audit) copyCandidates(near [][]retrieval.Neighbor) map[Copy]bool {
	isTraining := func(i int) bool { return a.set.Splits[i] == "train" }
	pairs := map[Copy]bool{}
	for i, list := range near {
		for _, n := range list {
			other := int(n.Index)
			if n.Score >= minCopySimilarity && (a.classOf[i] != a.classOf[other] || isTraining(i) != isTraining(other)) {
				pairs[Copy{Images: [2]int{min(i, other), max(i, other)}}] = true
			}
		}
	}
	return pairs
}

// thumbnails returns the RGB samples of a thumbnail of each image of some pairs, by image. They are nil for an image that cannot be
// read. load is called by several goroutines.
func (a *Audit) thumbnails(ctx context.Context, pairs []Copy, load func(i int) (*image.RGBA, error)) (map[int][]uint8, error) {
	var images []int
	for _, pair := range pairs {
		images = append(images, pair.Images[:]...)
	}
	slices.Sort(images)
	images = slices.Compact(images)
	samples := make([][]uint8, len(images))
	addProgress := progress.Begin(ctx, "possible duplicates loaded", len(images))
	err := parallel.Each(ctx, a.threads, len(images), func(at int) error {
		defer addProgress(1)
		img, err := load(images[at])
		if err != nil {
			return nil // The image cannot be read, which is no evidence of a copy. It gets no thumbnail.
		}
		tiny := image.NewRGBA(image.Rect(0, 0, thumbnailSide, thumbnailSide))
		imagedraw.BiLinear.Scale(tiny, tiny.Rect, img, img.Rect, imagedraw.Src, nil)
		for p, v := range tiny.Pix {
			// Every fourth sample is alpha.
			if p%4 != 3 {
				samples[at] = append(samples[at], v)
			}
		}
		return nil
	})
	byImage := map[int][]uint8{}
	for at, i := range images {
		byImage[i] = samples[at]
	}
	return byImage, err
}

// difference is the mean squared difference of two thumbnails as a share of the smaller variance of the two: 0 for
// equal images, about 2 for unrelated ones.
func difference(x, y []uint8) float64 {
	if x == nil || y == nil { // An image that cannot be read counts as unrelated.
		return 2
	}
	if bytes.Equal(x, y) {
		return 0
	}
	// scatter is the variance times the number of samples. sumOfSquares has the same factor, which so cancels out.
	scatter := func(x []uint8) (sum float64) {
		mean := 0.0
		for _, v := range x {
			mean += float64(v) / float64(len(x))
		}
		for _, v := range x {
			sum += (float64(v) - mean) * (float64(v) - mean)
		}
		return sum
	}
	sumOfSquares := 0.0
	for i, v := range x {
		d := float64(v) - float64(y[i])
		sumOfSquares += d * d
	}
	return sumOfSquares / max(1, min(scatter(x), scatter(y))) // The 1 keeps a thumbnail of one grey from dividing by 0.
}
