package product

import "math"

// Each function of this file lays out the parts of a random product of its kind in a design, which also draws the random numbers.
// The order of the draws determines the images of a seed.
//
// d.Range(lo, hi) draws a uniform number, d.IntN(n) an integer below n, and d.chance(p) is true with the probability p.
//
// A call d.add(z, thickness, surface, outline...) adds a part. A greater z is nearer. x is 0 on the product's axis, and y points down,
// from about -1 to 1. A surface is d.plain(ink, roundness), or d.printed(ink, secondInk, roundness) with a pattern. The inks are the
// product's colours body, accent, trim and dark. The roundness shades a part from flat (0) to cylindrical (1).
// The outlines are those of geometry.go:
//
//	box(left, top, right, bottom, cornerRadius)
//	line(x0, y0, x1, y1, width)
//	ellipse(x, y, radiusX, radiusY)
//	arc(x, y, radiusX, radiusY, fromAngle, toAngle)  in radians, clockwise from the x axis
//	stroke(points, firstWidth, lastWidth)            a band along the points
//	turned(point{halfWidth, y}, ...)                 the silhouette of a body from a lathe
//	smooth(points)                                   a curve through the points
//	hole(outline)                                    cuts that shape out of the part's other outlines
//	outline.mirrored()                               the outline, reflected from left to right

// vase lays out a vase with up to two handles and up to two bands. lip, neck, belly and foot are its half widths from top to bottom.
func vase(d *design) {
	neck, belly, foot := d.Range(0.12, 0.4), d.Range(0.4, 0.8), d.Range(0.2, 0.5)
	lip, bellyY := d.Range(0.15, 0.55), d.Range(-0.1, 0.5)
	shape := turned(point{lip, -1}, point{neck, d.Range(-0.8, -0.4)}, point{belly, bellyY},
		point{foot, 0.88}, point{foot, 1})
	if handles := d.IntN(3); handles > 0 {
		handleWidth, y := d.Range(0.06, 0.13), d.Range(-0.5, 0)
		handle := stroke(arc(belly*0.7, y, d.Range(0.25, 0.45), d.Range(0.25, 0.5), -2.2, 2.2), handleWidth, handleWidth)
		d.add(0, 0.1, d.plain(trim, 0), handle)
		if handles == 2 {
			d.add(0, 0.1, d.plain(trim, 0), handle.mirrored())
		}
	}
	d.add(0.1, 0.2, d.printed(body, accent, 0.8), shape)
	for range d.IntN(3) { // bands
		y := d.Range(-0.6, 0.9)
		d.add(0.12, 0, d.plain(trim, 0.5), line(-belly*0.6, y, belly*0.6, y, d.Range(0.05, 0.15)))
	}
}

// mug lays out a handle, the cup, its dark opening and mostly an emblem. top and bottom are half widths of the cup.
func mug(d *design) {
	top, bottom, halfHeight := d.Range(0.45, 0.75), d.Range(0.35, 0.75), d.Range(0.5, 0.95)
	bulge := d.Range(-0.12, 0.15)
	handleWidth := d.Range(0.09, 0.2)
	wall := (top + bottom) / 2 // the x at which the handle meets the cup
	if d.chance(0.3) {         // square handle
		d.add(0, 0.12, d.plain(trim, 0), box(wall-0.1, -halfHeight*0.6, wall+0.45, halfHeight*0.6, 0.05),
			hole(box(wall-0.1, -halfHeight*0.6+handleWidth, wall+0.45-handleWidth, halfHeight*0.6-handleWidth, 0.05)))
	} else { // round handle
		d.add(0, 0.12, d.plain(trim, 0),
			stroke(arc(wall-0.05, d.Range(-0.2, 0.2), d.Range(0.3, 0.55), halfHeight*d.Range(0.4, 0.7), -1.6, 1.6),
				handleWidth, handleWidth))
	}
	// The cup comes next, and then its opening.
	d.add(0.1, 0.3, d.printed(body, accent, 0.7), turned(point{top, -halfHeight},
		point{(top+bottom)/2 + bulge, 0}, point{bottom, halfHeight}))
	d.add(0.1, 0, d.plain(dark, 0), ellipse(0, -halfHeight, top, d.Range(0.06, 0.16)))
	if d.chance(0.7) { // emblem(x, y, radius, z, ink) adds a small sign.
		d.emblem(d.Range(-0.15, 0.15), d.Range(-0.1, 0.25), d.Range(0.18, 0.32), 0.13, trim)
	}
}

// teapot lays out a spout, a handle, the pot, its lid with a knob, and sometimes feet.
func teapot(d *design) {
	halfWidth, halfHeight := d.Range(0.5, 0.75), d.Range(0.4, 0.7)
	tubeWidth := d.Range(0.08, 0.16)
	// The spout is on the right, and narrows towards its tip.
	d.add(0, 0.1, d.plain(accent, 0), stroke(smooth([]point{{halfWidth * 0.7, 0.3}, {halfWidth + 0.2, 0.15},
		{halfWidth + 0.25, d.Range(-0.5, 0)}, {halfWidth + d.Range(0.35, 0.6), d.Range(-0.7, -0.3)}}), tubeWidth*2.2, tubeWidth))
	if d.chance(0.5) { // handle over the top or at the back
		d.add(-0.02, 0.1, d.plain(trim, 0),
			stroke(arc(0, -halfHeight*0.6, halfWidth*0.8, d.Range(0.6, 0.9), math.Pi, 2*math.Pi), tubeWidth, tubeWidth))
	} else {
		d.add(0, 0.1, d.plain(trim, 0),
			stroke(arc(-halfWidth*0.8, 0, d.Range(0.3, 0.5), halfHeight*0.8, 1.5, 4.8), tubeWidth, tubeWidth))
	}
	// This is the pot.
	d.add(0.1, 0.3, d.printed(body, accent, 0.8), turned(point{halfWidth * d.Range(0.3, 0.7), -halfHeight},
		point{halfWidth, d.Range(-0.15, 0.25)}, point{halfWidth * d.Range(0.5, 0.95), halfHeight}))
	lid := halfWidth * d.Range(0.4, 0.65) // half the width of the lid
	d.add(0.12, 0.1, d.plain(trim, 0.6), turned(point{0.02, -halfHeight - d.Range(0.1, 0.25)}, point{lid, -halfHeight}))
	knob := d.Range(0.06, 0.13) // radius of the knob
	d.add(0.12, 0, d.plain(accent, 0), ellipse(0, -halfHeight-0.25, knob, knob*d.Range(0.7, 1.6)))
	if d.chance(0.4) { // feet
		d.add(0, 0.1, d.plain(dark, 0), box(-halfWidth*0.6, halfHeight-0.05, -halfWidth*0.4, halfHeight+0.2, 0),
			box(halfWidth*0.4, halfHeight-0.05, halfWidth*0.6, halfHeight+0.2, 0))
	}
}

// lamp lays out a stem, a base and a shade. top and bottom are half widths of the shade, and lowerEdge is the y at which it ends.
func lamp(d *design) {
	top, bottom := d.Range(0.15, 0.6), d.Range(0.4, 0.8)
	lowerEdge := d.Range(-0.35, 0.1)
	base, stem := d.Range(0.25, 0.6), d.Range(0.05, 0.14) // half widths
	switch d.IntN(3) {                                    // the kind of stem
	case 0: // straight
		d.add(0, 0.05, d.plain(trim, 0.3), box(-stem, lowerEdge-0.1, stem, 0.95, 0))
	case 1: // turned
		d.add(0, 0.1, d.printed(trim, accent, 0.7), turned(point{stem, lowerEdge - 0.1},
			point{d.Range(0.1, 0.45), d.Range(0.1, 0.4)}, point{d.Range(0.05, 0.35), d.Range(0.5, 0.75)},
			point{stem, 0.95}))
	default: // tripod
		for _, x := range []float64{-base, 0, base} {
			d.add(0, 0.05, d.plain(trim, 0), line(0, lowerEdge-0.1, x, 1, stem))
		}
	}
	d.add(0, 0.15, d.plain(dark, 0.2), box(-base, 0.9, base, 1, d.Range(0, 0.06))) // the base
	shade := turned(point{top, -1}, point{(top+bottom)/2 + d.Range(-0.1, 0.2), (lowerEdge - 1) / 2}, point{bottom, lowerEdge})
	d.add(0.15, 0.3, d.printed(body, accent, 0.6), shade)
	if d.chance(0.5) { // border of the shade
		d.add(0.16, 0, d.plain(trim, 0), line(-bottom, lowerEdge-0.05, bottom, lowerEdge-0.05, d.Range(0.06, 0.14)))
	}
}

// chair lays out four legs, a back, a seat and sometimes armrests.
func chair(d *design) {
	halfWidth, seatY := d.Range(0.4, 0.62), d.Range(0, 0.3)
	legWidth, splay := d.Range(0.05, 0.13), d.Range(-0.1, 0.2) // splay is how far the feet stand out sideways.
	for _, z := range []float64{-0.45, 0.35} {                 // back legs, then front legs
		d.add(z, 0.1, d.plain(trim, 0), line(-halfWidth+legWidth, seatY, -halfWidth-splay+legWidth, 1, legWidth),
			line(halfWidth-legWidth, seatY, halfWidth+splay-legWidth, 1, legWidth))
	}
	back := box(-halfWidth, -1, halfWidth, seatY-0.1, d.Range(0, 0.45))
	switch d.IntN(4) { // the kind of back
	case 0: // slats
		var bars []path
		slats := 2 + d.IntN(4)
		for i := range slats {
			x := -halfWidth + 2*halfWidth*(float64(i)+0.5)/float64(slats)
			bars = append(bars, box(x-halfWidth*0.45/float64(slats), -0.95, x+halfWidth*0.45/float64(slats), seatY, 0))
		}
		bars = append(bars, box(-halfWidth, -1, halfWidth, -0.8, 0.08))
		d.add(-0.4, 0.08, d.plain(body, 0), bars...)
	case 1: // frame with a panel
		d.add(-0.4, 0.08, d.plain(trim, 0), back, hole(box(-halfWidth+0.12, -0.88, halfWidth-0.12, seatY-0.2, 0.1)))
		d.add(-0.4, 0.02, d.printed(body, accent, 0), box(-halfWidth*0.6, -0.75, halfWidth*0.6, seatY-0.3, d.Range(0, 0.3)))
	case 2: // oval
		d.add(-0.4, 0.08, d.printed(body, accent, 0), ellipse(0, -0.5, halfWidth, 0.5), box(-0.08, -0.2, 0.08, seatY, 0))
	default: // solid
		d.add(-0.4, 0.12, d.printed(body, accent, 0.2), back)
	}
	seatThickness := d.Range(0.1, 0.28)
	d.add(0.4, 0.8, d.printed(accent, body, 0), box(-halfWidth-0.03, seatY, halfWidth+0.03, seatY+seatThickness, d.Range(0, 0.12)))
	if d.chance(0.35) { // armrests
		y := seatY - d.Range(0.25, 0.45)
		for _, side := range []float64{-1, 1} {
			d.add(0.3, 0.6, d.plain(trim, 0), line(side*halfWidth, y, side*halfWidth, seatY, legWidth),
				line(side*halfWidth-0.06, y, side*halfWidth+0.06, y, 0.1))
		}
	}
}

// cabinet lays out feet, the case, its top plate, and a grid of doors that have one kind of handle. top is the y of the plate.
func cabinet(d *design) {
	halfWidth, top := d.Range(0.45, 0.9), d.Range(-0.95, -0.4)
	footHeight := d.Range(0.02, 0.3)
	d.add(0.1, 0.3, d.plain(dark, 0), box(-halfWidth*0.9, 0.9-footHeight, -halfWidth*0.9+0.12, 1, 0),
		box(halfWidth*0.9-0.12, 0.9-footHeight, halfWidth*0.9, 1, 0))
	d.add(0.2, 0.55, d.plain(body, 0.1), box(-halfWidth, top, halfWidth, 1-footHeight, d.Range(0, 0.1)))
	d.add(0.23, 0.6, d.plain(trim, 0), box(-halfWidth-0.05, top-0.08, halfWidth+0.05, top+0.03, 0))
	columns, rows := 1+d.IntN(3), 1+d.IntN(4)
	doorSurface := d.printed(accent, body, 0)
	if d.chance(0.5) {
		doorSurface = d.plain(accent, 0)
	}
	handleKind, gap := d.IntN(3), d.Range(0.03, 0.07) // gap is the margin around a door.
	openShelf := d.IntN(3 * columns * rows)           // the cell without a door; two times in three, it lies beyond the grid
	for i := range columns * rows {
		cellWidth, cellHeight := 2*halfWidth/float64(columns), (1-footHeight-top-0.1)/float64(rows)
		x, y := -halfWidth+cellWidth*float64(i%columns), top+0.08+cellHeight*float64(i/columns)
		surface := doorSurface
		if i == openShelf {
			surface = d.plain(dark, 0)
		}
		d.add(0.22, 0, surface, box(x+gap, y+gap, x+cellWidth-gap, y+cellHeight-gap, 0.03))
		cx, cy := x+cellWidth/2, y+cellHeight/2 // x and y are the cell's top left corner, and these are its centre.
		switch handleKind {
		case 0: // knob
			d.add(0.27, 0.04, d.plain(trim, 0), ellipse(cx, cy, 0.06, 0.06))
		case 1: // horizontal bar
			d.add(0.27, 0.04, d.plain(trim, 0), line(cx-cellWidth*0.2, cy, cx+cellWidth*0.2, cy, 0.06))
		default: // vertical bar
			d.add(0.27, 0.04, d.plain(dark, 0), line(x+cellWidth*0.8, cy-cellHeight*0.2, x+cellWidth*0.8, cy+cellHeight*0.2, 0.06))
		}
	}
}
