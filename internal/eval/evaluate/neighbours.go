package evaluate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"image"
	"image/color"
	"image/draw"
	"image/jpeg"
	"slices"

	xdraw "golang.org/x/image/draw"
	"golang.org/x/sync/errgroup"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/retrieval"
)

const (
	sampleQueries   = 6 // queries that are shown, evenly spread over all queries
	worstQueries    = 4 // further queries that are shown, those with the worst results
	shownNeighbours = 6 // neighbours that are shown for each query
	frameWidth      = 3 // width of a tile's frame, in pixels
	tileMargin      = 1 // pixels outside the frame
)

// Neighbours finds the nearest neighbours of a sample of queries and of the worst queries, and draws them on one contact sheet.
// rows has the embeddings of the whole split, and results has the result of each query. The queries are the first images of the
// split, so a query has the same index in all three.
func Neighbours(ctx context.Context, split *dataset.Split, rows retrieval.Rows, results []retrieval.Result, threads int) (*history.Neighbours, error) {
	queries, gallery := Queries(split, rows)
	spread, worst := chooseQueries(results)
	chosen := append(spread, worst...)
	if len(chosen) == 0 {
		return nil, errors.New("no test image has another one of its class")
	}
	firstImage, err := split.Decode(chosen[0])
	if err != nil {
		return nil, err
	}
	// The sheet has a row for each query: the query, and then its neighbours. Small images get small tiles, judged by the first query.
	side := min(history.Side, max(firstImage.Bounds().Dx(), firstImage.Bounds().Dy())+2*(tileMargin+frameWidth))
	shown := &history.Neighbours{Width: (1 + shownNeighbours) * side, Height: len(chosen) * side, Side: side}
	sheet := image.NewRGBA(image.Rect(0, 0, shown.Width, shown.Height))
	draw.Draw(sheet, sheet.Bounds(), image.White, image.Point{}, draw.Src)
	// The searches run one after the other, while the tiles are decoded and drawn in the background.
	drawing, ctx := errgroup.WithContext(ctx)
	drawing.SetLimit(max(threads, 1))
	for row, q := range chosen {
		// This searches for the queries [q, q+1), so near[0] has the neighbours of q.
		near, err := retrieval.Search(ctx, queries, gallery, q, q+1, shownNeighbours, retrieval.Options{Threads: threads})
		if err != nil {
			return nil, errors.Join(err, drawing.Wait())
		}
		// disk.Text makes the name of a class valid UTF-8.
		queryRow := history.Query{Class: disk.Text(split.Classes[rows.Labels[q]]), Worst: row >= len(spread)}
		drawing.Go(func() error { return drawTile(sheet, side, row, 0, split, q, color.Black) })
		for i, neighbour := range near[0] {
			at := split.Gallery() + int(neighbour.Index) // the neighbour's index in the split
			isSameClass := rows.Labels[at] == rows.Labels[q]
			queryRow.Near = append(queryRow.Near, history.Match{Class: disk.Text(split.Classes[rows.Labels[at]]), Same: isSameClass, Similarity: neighbour.Score})
			// The frame is red for another class, and green for the query's own.
			border := color.RGBA{224, 49, 49, 255}
			if isSameClass {
				border = color.RGBA{43, 138, 62, 255}
			}
			drawing.Go(func() error { return drawTile(sheet, side, row, 1+i, split, at, border) })
		}
		shown.Rows = append(shown.Rows, queryRow)
	}
	if err := drawing.Wait(); err != nil {
		return nil, err
	}
	shown.Sheet, err = compress(sheet)
	// The map is a scatter plot of some classes, on the first two principal components of their embeddings.
	shown.Map = mapOf(split, rows)
	return shown, err
}

// sheetBytes is the largest size of a sheet's JPEG. A worker's message holds a megabyte, and carries the sheet in base64.
const sheetBytes = 600 << 10

// compress encodes a sheet as JPEG, and lowers the quality until it fits into a message.
func compress(sheet image.Image) ([]byte, error) {
	const firstQuality, qualityStep = 85, 20
	for quality := firstQuality; ; quality -= qualityStep {
		var b bytes.Buffer
		err := jpeg.Encode(&b, sheet, &jpeg.Options{Quality: quality})
		isLastTry := quality < qualityStep
		if err != nil || b.Len() <= sheetBytes || isLastTry {
			return b.Bytes(), err
		}
	}
}

// chooseQueries returns queries that are evenly spread, then the worst: those with the lowest average precision, and of
// these the ones whose first match is the farthest (FirstHit is its rank). A query may be in both lists.
func chooseQueries(results []retrieval.Result) (spread, worst []int) {
	var valid []int
	for q, r := range results {
		if r.Valid { // The gallery has an image of the query's class.
			valid = append(valid, q)
		}
	}
	samples := min(sampleQueries, len(valid))
	for i := range samples {
		spread = append(spread, valid[i*len(valid)/samples])
	}
	slices.SortStableFunc(valid, func(a, b int) int {
		return cmp.Or(cmp.Compare(results[a].AP, results[b].AP), cmp.Compare(results[b].FirstHit, results[a].FirstHit))
	})
	return spread, valid[:min(worstQueries, len(valid))]
}

// drawTile draws image i of the split, with a frame, at a row and a column of the sheet. side is the side of a tile in pixels.
// Tiles do not overlap, so several can be drawn at once.
func drawTile(sheet *image.RGBA, side, row, column int, split *dataset.Split, i int, border color.Color) error {
	img, err := split.Decode(i)
	if err != nil {
		return err
	}
	corner := image.Pt(column*side, row*side)
	outer := image.Rect(0, 0, side, side).Add(corner).Inset(tileMargin)
	inner := outer.Inset(frameWidth)
	draw.Draw(sheet, outer, image.NewUniform(border), image.Point{}, draw.Src)
	draw.Draw(sheet, inner, image.White, image.Point{}, draw.Src)
	// The image is scaled to fit inside the frame, and centred there.
	b := img.Bounds()
	scale := float64(inner.Dx()) / float64(max(b.Dx(), b.Dy()))
	w, h := max(1, int(float64(b.Dx())*scale)), max(1, int(float64(b.Dy())*scale))
	at := inner.Min.Add(image.Pt((inner.Dx()-w)/2, (inner.Dy()-h)/2))
	xdraw.BiLinear.Scale(sheet, image.Rectangle{at, at.Add(image.Pt(w, h))}, img, b, draw.Src, nil)
	return nil
}
