// Package script draws handwritten characters that do not exist.
//
// A Character is what all images of a class share: a few strokes between the points of a grid. An image adds the hand that
// wrote it, which must not identify the character: the thickness and contrast of the lines, how far they bend, lean, stretch
// and miss the grid, and the colours of ink and paper. Everything is a function of the given *random.Rand.
package script

import (
	"image"
	"image/color"
	"math"

	"github.com/metrixml/metrix/internal/numeric/random"
)

type point struct{ x, y float64 }

// stroke runs from one point to another. Its middle deviates from the straight line by bend times its length.
type stroke struct {
	from, to point
	bend     float64
}

// Character is the design of one class. It is not changed after New and is safe for concurrent use.
type Character struct{ strokes []stroke }

const gridPoints = 4 // points in each direction

// New designs a character of 4 to 7 strokes, most of them vertical or horizontal.
func New(r *random.Rand) *Character {
	c := &Character{}
	for range 4 + r.IntN(4) {
		// The stroke runs from a to another point b of the grid, along one axis.
		a := [2]int{r.IntN(gridPoints), r.IntN(gridPoints)}
		b := a
		axis := r.IntN(2)
		b[axis] = (a[axis] + 1 + r.IntN(gridPoints-1)) % gridPoints
		if r.Float64() < 0.3 { // a slanted one
			b[1-axis] = r.IntN(gridPoints)
		}
		s := stroke{from: gridPosition(a), to: gridPosition(b)}
		if r.Float64() < 0.4 { // a curved one
			s.bend = r.Range(-0.5, 0.5)
		}
		c.strokes = append(c.strokes, s)
	}
	return c
}

// place returns the coordinates of a point of the grid, which fills the square from -1 to 1.
func gridPosition(at [2]int) point {
	const step = 2. / (gridPoints - 1)
	return point{float64(at[0])*step - 1, float64(at[1])*step - 1}
}

// hand is how somebody writes. Its lengths are in the image's coordinates, which run from -1 to 1. Only miss is in the grid's.
type hand struct {
	*random.Rand                                      // draws by how much each end of a stroke misses the grid
	horizontalHalfWidth, verticalHalfWidth float64    // half width of horizontal and of vertical lines
	bend, miss                             float64    // factor of all bends; most by which a stroke's end is shifted along each axis
	xx, xy, yx, yy                         float64    // linear map from the grid's square to the image
	centre                                 point      // position of the square's centre
	ink, paper                             [3]float64 // RGB, from 0 to 1
}

// newHand draws a hand. r.Range is uniform between its arguments. The order of the draws decides the images of a seed.
func newHand(r *random.Rand) *hand {
	h := &hand{Rand: r, bend: r.Range(-0.3, 1.6), miss: r.Range(0.02, 0.16)}
	h.verticalHalfWidth = r.Range(0.05, 0.15)
	h.horizontalHalfWidth = h.verticalHalfWidth * r.Range(0.35, 1.1)
	angle, lean := r.Range(-0.12, 0.12), r.Range(-0.3, 0.3)
	scaleX, scaleY := r.Range(0.5, 0.72), r.Range(0.5, 0.72)
	// The linear map stretches by scaleX and scaleY, then shears by lean, and then rotates by angle.
	sin, cos := math.Sincos(angle)
	h.xx, h.xy = scaleX*cos, scaleY*(lean*cos-sin)
	h.yx, h.yy = scaleX*sin, scaleY*(lean*sin+cos)
	h.centre = point{r.Range(-0.1, 0.1), r.Range(-0.1, 0.1)}
	for k := range h.ink {
		h.ink[k], h.paper[k] = r.Range(0, 0.35), r.Range(0.75, 1)
	}
	return h
}

const pieces = 8 // straight segments of a stroke

// polyline returns the points, in the image's coordinates, of the line that the hand makes of a stroke.
func (h *hand) polyline(s stroke) (line [pieces + 1]point) {
	jitter := func(p point) point { return point{p.x + h.Range(-h.miss, h.miss), p.y + h.Range(-h.miss, h.miss)} }
	a, b := jitter(s.from), jitter(s.to)
	for i := range line {
		t := float64(i) / pieces
		// The bulge is at right angles to the stroke. It is a parabola that is 0 at both ends.
		bulge := 4 * t * (1 - t) * s.bend * h.bend
		x, y := a.x+t*(b.x-a.x)-bulge*(b.y-a.y), a.y+t*(b.y-a.y)+bulge*(b.x-a.x)
		line[i] = point{h.centre.x + h.xx*x + h.xy*y, h.centre.y + h.yx*x + h.yy*y}
	}
	return line
}

// Photograph returns an image of side x side pixels, with the character in a random hand.
func (c *Character) Photograph(side int, r *random.Rand) *image.RGBA {
	h := newHand(r)
	cover := make([]float64, side*side) // share of each pixel that ink covers, row by row
	for _, s := range c.strokes {
		line := h.polyline(s)
		for i := range pieces {
			h.drawSegment(cover, side, line[i], line[i+1])
		}
	}
	img := image.NewRGBA(image.Rect(0, 0, side, side))
	// Each pixel blends the ink with the paper.
	for i, inkShare := range cover {
		var rgb [3]uint8
		for k := range rgb {
			rgb[k] = uint8(255*(inkShare*h.ink[k]+(1-inkShare)*h.paper[k]) + 0.5)
		}
		img.SetRGBA(i%side, i/side, color.RGBA{rgb[0], rgb[1], rgb[2], 255})
	}
	return img
}

// drawSegment covers the pixels within half the line's width of the segment from a to b. Pixels at the edge are covered
// in part.
func (h *hand) drawSegment(cover []float64, side int, a, b point) {
	dx, dy := b.x-a.x, b.y-a.y
	length := math.Hypot(dx, dy)
	if length == 0 {
		return
	}
	// The width lies between that of a horizontal and that of a vertical line, by the slope of the segment.
	halfWidth := h.horizontalHalfWidth + (h.verticalHalfWidth-h.horizontalHalfWidth)*math.Abs(dy)/length
	scale := float64(side) / 2 // pixels per unit of the coordinates
	// pixel returns the row or column of a coordinate, clamped to the image.
	pixel := func(v float64) int { return min(max(int(math.Floor((v+1)*scale)), 0), side-1) }
	reach := halfWidth + 1/scale // one pixel more, for the soft edge
	for py := pixel(min(a.y, b.y) - reach); py <= pixel(max(a.y, b.y)+reach); py++ {
		for px := pixel(min(a.x, b.x) - reach); px <= pixel(max(a.x, b.x)+reach); px++ {
			// x and y are the coordinates of the pixel's centre.
			x, y := (float64(px)+0.5)/scale-1, (float64(py)+0.5)/scale-1
			// t says where the nearest point of the segment lies, from 0 at a to 1 at b.
			t := min(max(((x-a.x)*dx+(y-a.y)*dy)/(length*length), 0), 1)
			distance := math.Hypot(x-a.x-t*dx, y-a.y-t*dy)
			i := py*side + px
			// The cover falls from 1 to 0 over the width of one pixel, and is one half at the line's edge.
			cover[i] = max(cover[i], min(max((halfWidth-distance)*scale+0.5, 0), 1))
		}
	}
}
