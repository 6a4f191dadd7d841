package analysis

import (
	"bytes"
	"context"
	"image"
	"image/jpeg"
	"maps"
	"slices"

	"golang.org/x/image/draw"
	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/storage/disk"
)

// The longer sides of thumbnails, in pixels.
const (
	smallSide = 96
	largeSide = 176
)

// album collects the thumbnails that are wanted of a split, so that each image is decoded once.
type album struct {
	split    *dataset.Split
	requests map[int][]thumbnailRequest // thumbnails to draw, by the index of their image
}

type thumbnailRequest struct {
	*history.Thumbnail
	side      int
	transform *dataset.Transform // nil for the whole image
}

// add registers a thumbnail of image i and returns it. Its pixels are filled in later, by draw.
func (a *album) add(i int32, side int) *history.Thumbnail { return a.addInput(i, side, nil) }

// addInput is like add, but the thumbnail shows what the transform makes of the image.
func (a *album) addInput(i int32, side int, transform *dataset.Transform) *history.Thumbnail {
	if a.requests == nil {
		a.requests = map[int][]thumbnailRequest{}
	}
	im := a.split.Images[i]
	t := &history.Thumbnail{Path: disk.Text(im.Path), Class: disk.Text(a.split.Classes[im.Class])}
	a.requests[int(i)] = append(a.requests[int(i)], thumbnailRequest{t, side, transform})
	return t
}

// draw fills in the thumbnails. The thumbnail of an unreadable image stays empty.
func (a *album) draw(ctx context.Context, threads int) error {
	images := slices.Sorted(maps.Keys(a.requests))
	drawn := progress.Begin(ctx, "thumbnails for the report", len(images))
	defer a.split.Prefetch(images)()
	var g errgroup.Group
	g.SetLimit(threads)
	for _, i := range images {
		g.Go(func() error {
			defer drawn(1)
			if err := ctx.Err(); err != nil {
				return err
			}
			img, decodeErr := a.split.Decode(i)
			if decodeErr != nil || a.split.Replaced(i) != nil {
				return nil
			}
			for _, t := range a.requests[i] {
				shown := img
				if t.transform != nil {
					shown = inputOf(img, t.transform)
				}
				var b bytes.Buffer
				if err := jpeg.Encode(&b, shrink(shown, t.side), &jpeg.Options{Quality: 70}); err != nil {
					return err
				}
				t.JPEG = b.Bytes()
			}
			return nil
		})
	}
	return g.Wait()
}

// shrink brings the longer side of an image to at most side. Sampling at twice that size first limits aliasing, at a cost that does not
// grow with the image.
func shrink(img *image.RGBA, side int) *image.RGBA {
	for _, to := range []int{2 * side, side} {
		size := img.Bounds().Size()
		if longer := max(size.X, size.Y); longer > to {
			small := image.NewRGBA(image.Rect(0, 0, max(1, size.X*to/longer), max(1, size.Y*to/longer)))
			draw.ApproxBiLinear.Scale(small, small.Bounds(), img, img.Bounds(), draw.Src, nil)
			img = small
		}
	}
	return img
}
