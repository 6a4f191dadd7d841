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
)

// Copy are two images that look the same although they are of different classes, or one is for training and
// the other is not.
type Copy struct {
	Images     [2]int  `json:"images"`     // in ascending order
	Difference float64 `json:"difference"` // see difference
}

// What may be copies: images among the nearest of each other, whose pixels are then compared.
const (
	copyNear       = 5
	copySimilarity = 0.9   // cosine
	copyDifference = 0.005 // share of the contrast
	copySide       = 16    // pixels
)

// Copies returns the copies, the most equal first. load decodes image i; images that it cannot are left out.
func (a *Audit) Copies(ctx context.Context, load func(i int) (*image.RGBA, error)) ([]Copy, error) {
	near, err := a.neighbours(ctx, copyNear, a.set.Len() <= exactImages)
	if err != nil {
		return nil, err
	}
	found := map[Copy]bool{}
	small := map[int][]uint8{}
	for i, list := range near {
		for _, n := range list {
			k := int(n.Index)
			if n.Score >= copySimilarity && (a.of[i] != a.of[k] || (a.set.Splits[i] == "train") != (a.set.Splits[k] == "train")) {
				found[Copy{Images: [2]int{min(i, k), max(i, k)}}] = true
			}
		}
	}
	all := []Copy{}
	for c := range found {
		if i, k := c.Images[0], c.Images[1]; len(a.set.Contents) > 0 && a.set.Contents[i] == a.set.Contents[k] { // The files are identical.
			all = append(all, c)
			delete(found, c)
		} else {
			small[i], small[k] = nil, nil
		}
	}
	if err := thumbnails(ctx, a.threads, small, load); err != nil {
		return nil, err
	}
	for c := range found {
		if c.Difference = difference(small[c.Images[0]], small[c.Images[1]]); c.Difference <= copyDifference {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(x, y Copy) int {
		return cmp.Or(cmp.Compare(x.Difference, y.Difference), slices.Compare(x.Images[:], y.Images[:]))
	})
	return all, nil
}

// thumbnails fills in the samples of small copies of the images that are keys.
func thumbnails(ctx context.Context, threads int, small map[int][]uint8, load func(i int) (*image.RGBA, error)) error {
	var images []int
	for i := range small {
		images = append(images, i)
	}
	samples := make([][]uint8, len(images))
	loaded := progress.Begin(ctx, "possible duplicates loaded", len(images))
	err := parallel.Each(ctx, threads, len(images), func(at int) error {
		defer loaded(1)
		img, err := load(images[at])
		if err != nil {
			return nil // it was there a moment ago, or is in a pack that is gone: no evidence
		}
		tiny := image.NewRGBA(image.Rect(0, 0, copySide, copySide))
		imagedraw.BiLinear.Scale(tiny, tiny.Rect, img, img.Rect, imagedraw.Src, nil)
		for p, v := range tiny.Pix {
			if p%4 != 3 {
				samples[at] = append(samples[at], v)
			}
		}
		return nil
	})
	for at, i := range images {
		small[i] = samples[at]
	}
	return err
}

// difference is the mean squared difference of two thumbnails as a share of the smaller variance of the two: 0 for
// equal images, about 2 for unrelated ones.
func difference(x, y []uint8) float64 {
	if x == nil || y == nil {
		return 2
	}
	if bytes.Equal(x, y) {
		return 0
	}
	variance := func(x []uint8) (sum float64) {
		mean := 0.0
		for _, v := range x {
			mean += float64(v) / float64(len(x))
		}
		for _, v := range x {
			sum += (float64(v) - mean) * (float64(v) - mean)
		}
		return sum
	}
	squares := 0.0
	for i, v := range x {
		d := float64(v) - float64(y[i])
		squares += d * d
	}
	return squares / max(1, min(variance(x), variance(y)))
}
