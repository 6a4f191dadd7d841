package product

import "math"

// Each function of this file lays out the parts of a random product of its kind, from back to front. The origin is near the middle of
// the product, a unit is about half its height, and y points down. A larger z is nearer. The numbers are proportions chosen for looks.
//
//	d.Range(lo, hi), d.IntN(n), d.chance(p)   random draws; their order determines the images of a seed
//	d.add(z, thickness, surface, outline...)  adds a part, which is extruded backwards from z
//	d.plain(ink, round)                       a surface of one ink; round is its shading, from 0 (flat) to 1 (like a cylinder)
//	d.printed(ink, second, round)             a surface with a pattern of two inks
//	d.emblem(x, y, radius, z, ink)            adds a small logo
//
// The inks body, accent, trim and dark are the product's four colours. The outlines are those of geometry.go:
//
//	polygon(x0, y0, x1, y1, ...)              box(x0, y0, x1, y1, corner radius)
//	ellipse(cx, cy, rx, ry)                   arc(cx, cy, rx, ry, first angle, last angle), clockwise from the x axis
//	line(x0, y0, x1, y1, width)               stroke(points, first width, last width)
//	star(tips, cx, cy, outer radius, inner radius, phase), which is a regular polygon if the radii are equal
//	turned(points...), a symmetric outline with the half width x at each height y
//	smooth(points), a curve through the points

// bag is a trapezium with two handles, and with a flap, a pocket or a belt.
func bag(d *design) {
	// top and bottom are half widths at the upper and the lower edge.
	top, bottom, halfHeight := d.Range(0.4, 0.8), d.Range(0.5, 0.9), d.Range(0.4, 0.8)
	strap := d.Range(0.06, 0.13)             // the width of a handle's strap
	rise := d.Range(0.35, 0.9)               // the height of a handle
	span := top * d.Range(0.35, 0.85)        // half the distance between a handle's ends
	for _, z := range []float64{-0.2, 0.2} { // one handle behind, and one in front
		d.add(z, 0.03, d.plain(trim, 0), stroke(arc(0, 0.9-2*halfHeight, span, rise, math.Pi, 2*math.Pi), strap, strap))
	}
	upperEdge := 0.9 - 2*halfHeight
	d.add(0.18, 0.36, d.printed(body, accent, 0.25),
		polygon(-top, upperEdge, top, upperEdge, bottom, 0.85, bottom-0.1, 0.95, -bottom+0.1, 0.95, -bottom, 0.85))
	switch d.IntN(3) {
	case 0: // flap
		d.add(0.2, 0.02, d.plain(accent, 0), polygon(-top, upperEdge, top, upperEdge,
			top*d.Range(0.5, 1), upperEdge+halfHeight*d.Range(0.5, 1), -top*d.Range(0.5, 1), upperEdge+halfHeight*0.8))
		d.add(0.22, 0, d.plain(trim, 0), ellipse(0, upperEdge+halfHeight*0.75, 0.1, 0.1)) // clasp
	case 1: // pocket
		pocketHalfWidth := bottom * d.Range(0.4, 0.75)
		d.add(0.22, 0.04, d.plain(accent, 0), box(-pocketHalfWidth, 0.9-halfHeight*d.Range(0.7, 1), pocketHalfWidth, 0.88, d.Range(0, 0.2)))
	default: // belt
		beltY := d.Range(0, 0.6)
		d.add(0.2, 0, d.plain(trim, 0), line(-bottom, beltY, bottom, beltY, d.Range(0.1, 0.22)))
	}
	if d.chance(0.6) {
		d.emblem(d.Range(-0.2, 0.2), d.Range(0.2, 0.6), d.Range(0.14, 0.25), 0.24, dark)
	}
}

// clock is a round, square, polygonal or star-shaped face with a dial, marks and two hands. It may have bells and legs, or a pendulum.
func clock(d *design) {
	size := d.Range(0.6, 0.85) // the radius of the face
	sides := 3 + d.IntN(4)     // A polygonal face has twice as many corners.
	// All four outlines are drawn, and then one is chosen.
	face := []path{ellipse(0, 0, size, size), box(-size, -size, size, size, d.Range(0, 0.3)),
		star(sides, 0, 0, size*1.1, size*1.1, d.Range(0, 1)), star(5+d.IntN(5), 0, 0, size*1.2, size*0.8, 0)}[d.IntN(4)]
	switch d.IntN(3) {
	case 0: // bells and legs
		d.add(0, 0.1, d.plain(trim, 0), ellipse(-0.5, -size, 0.28, 0.25), ellipse(0.5, -size, 0.28, 0.25))
		d.add(0, 0.1, d.plain(trim, 0), line(-0.5, size*0.7, -0.7, 1.05, 0.12), line(0.5, size*0.7, 0.7, 1.05, 0.12))
	case 1: // pendulum
		d.add(-0.05, 0.05, d.plain(trim, 0), line(0, 0.4, 0, 1.25, 0.09), ellipse(0, 1.3, 0.2, 0.2))
	}
	d.add(0.1, 0.3, d.printed(body, accent, 0), face)
	dial := size * d.Range(0.6, 0.8) // a radius
	d.add(0.12, 0, d.plain(accent, 0), ellipse(0, 0, dial, dial))
	marks := []int{3, 4, 6, 8, 12}[d.IntN(5)]
	markWidth, markLength := d.Range(0.05, 0.1), d.Range(0.1, 0.25)
	for i := range marks {
		sin, cos := math.Sincos(2 * math.Pi * float64(i) / float64(marks))
		d.add(0.13, 0, d.plain(dark, 0), line(sin*dial*0.95, cos*dial*0.95, sin*(dial*0.95-markLength), cos*(dial*0.95-markLength), markWidth))
	}
	for _, length := range []float64{0.5, 0.8} { // hands
		sin, cos := math.Sincos(d.Float64() * 2 * math.Pi)
		d.add(0.15, 0, d.plain(trim, 0), stroke([]point{{0, 0}, {sin * dial * length, cos * dial * length}}, 0.1, 0.05))
	}
}

// car is seen from the side, and faces right.
func car(d *design) {
	// roof, hood and boot are values of y. The cabin reaches from -back to front.
	halfLength, roof := d.Range(0.85, 1.1), d.Range(-0.75, -0.3)
	hood, boot := d.Range(-0.15, 0.15), d.Range(-0.25, 0.15)
	front, back := d.Range(0.1, 0.6), d.Range(0.1, 0.9)
	wheelRadius := d.Range(0.2, 0.36)
	frontAxle, backAxle := d.Range(0.45, 0.65), d.Range(0.45, 0.7) // distances from the middle
	addTyres := func(z float64) {
		d.add(z, 0.15, d.plain(dark, 0), ellipse(frontAxle, 0.5, wheelRadius, wheelRadius), ellipse(-backAxle, 0.5, wheelRadius, wheelRadius))
	}
	addTyres(-0.3) // the far side
	d.add(0.3, 0.6, d.printed(body, accent, 0.1), polygon(-halfLength, 0.5, -halfLength, boot, -back, boot-0.02,
		-back*0.75, roof, front*0.4, roof, front, hood-0.02, halfLength-0.05, hood+0.08, halfLength, 0.5))
	d.add(0.31, 0, d.plain(trim, 0), line(-halfLength, 0.45, halfLength, 0.45, d.Range(0.06, 0.16))) // sill
	panes := 1 + d.IntN(3)
	windowsLeft, windowsRight := -back*0.7, front*0.4
	for i := range panes {
		paneLeft := windowsLeft + (windowsRight-windowsLeft)*float64(i)/float64(panes)
		paneRight := windowsLeft + (windowsRight-windowsLeft)*float64(i+1)/float64(panes)
		d.add(0.32, 0, d.plain(dark, 0), box(paneLeft+0.04, roof+0.08, paneRight-0.03, min(hood, boot)-0.04, 0.03))
	}
	addTyres(0.35)                          // the near side
	hub := wheelRadius * d.Range(0.4, 0.75) // a radius
	spokes := 3 + d.IntN(4)
	for _, x := range []float64{frontAxle, -backAxle} {
		d.add(0.37, 0, d.plain(accent, 0), star(spokes, x, 0.5, hub, hub*d.Range(0.3, 1), 0))
	}
	switch d.IntN(4) {
	case 0: // roof rack
		d.add(0.1, 0.3, d.plain(trim, 0), box(-back*0.6, roof-0.14, front*0.2, roof-0.02, 0.04))
	case 1: // spoiler
		d.add(0.1, 0.3, d.plain(trim, 0),
			polygon(-halfLength, boot, -halfLength-0.1, boot-0.3, -halfLength+0.2, boot-0.25, -halfLength+0.25, boot))
	case 2:
		d.emblem(0, 0.15, d.Range(0.14, 0.22), 0.33, trim)
	}
}

// guitar stands upright, with its head at the top.
func guitar(d *design) {
	// upper, waist, lower, neck and head are half widths.
	upper, waist, lower := d.Range(0.25, 0.5), d.Range(0.18, 0.4), d.Range(0.4, 0.65)
	neck := d.Range(0.06, 0.12)
	d.add(0.05, 0.08, d.plain(trim, 0), box(-neck, -1.2, neck, 0.1, 0)) // neck
	head := d.Range(0.1, 0.22)
	d.add(0.05, 0.08, d.plain(dark, 0), polygon(-head*d.Range(0.5, 1.2), -1.5, head, -1.45, neck, -1.15, -neck, -1.15))
	for i := range 2 + d.IntN(3) { // tuning pegs
		y := -1.45 + 0.1*float64(i)
		d.add(0.05, 0, d.plain(accent, 0), line(-head-0.08, y, head+0.08, y, 0.05))
	}
	bodyOutline := turned(point{0.05, -0.25}, point{upper, d.Range(-0.15, 0)}, point{waist, 0.3}, point{lower, 0.7},
		point{lower * 0.6, 1}, point{0.02, 1.05})
	if d.chance(0.4) { // horns
		tip := d.Range(-0.5, -0.25)
		d.add(0.08, 0.2, d.plain(body, 0), polygon(upper*0.3, 0.1, upper, tip, upper+0.05, 0.2),
			polygon(-upper*0.3, 0.1, -upper-0.05, 0.2, -upper, tip*d.Range(0.5, 1)))
	}
	d.add(0.08, 0.22, d.printed(body, accent, 0.3), bodyOutline)
	switch d.IntN(3) {
	case 0: // sound hole
		d.add(0.1, 0, d.plain(dark, 0), ellipse(0, 0.25, 0.16, 0.16))
	case 1: // f-holes
		for _, x := range []float64{-waist * 0.6, waist * 0.6} {
			d.add(0.1, 0, d.plain(dark, 0), line(x, 0.15, x*1.2, 0.55, 0.07))
		}
	default: // pickups
		d.add(0.1, 0, d.plain(trim, 0), box(-0.2, 0.15, 0.2, 0.27, 0), box(-0.2, 0.4, 0.2, 0.52, 0))
	}
	d.add(0.11, 0, d.plain(dark, 0), line(-0.2, 0.78, 0.2, 0.78, 0.07)) // bridge
	if d.chance(0.4) {                                                  // pickguard
		d.add(0.1, 0, d.plain(trim, 0), polygon(0.1, 0.3, lower*0.8, 0.5, lower*0.7, 0.8, 0.15, 0.75))
	}
}

// bottle has a cap and a label with an emblem. It may have the trigger of a spray, or a handle.
func bottle(d *design) {
	// neck is a radius, shoulder is a value of y, and foot is the radius at the bottom as a multiple of bodyRadius.
	neck, bodyRadius := d.Range(0.1, 0.22), d.Range(0.28, 0.55)
	shoulder, foot := d.Range(-0.5, 0), d.Range(0.7, 1.05)
	d.add(0.1, 0.2, d.plain(body, 0.9), turned(point{neck, -1}, point{neck, shoulder - 0.3},
		point{bodyRadius, shoulder + 0.1}, point{bodyRadius * d.Range(0.75, 1.05), 0.45},
		point{bodyRadius * foot, 0.95}, point{bodyRadius * foot, 1}))
	capHeight := d.Range(0.12, 0.35)
	d.add(0.12, 0.2, d.plain(trim, 0.5), box(-neck-0.04, -1.02-capHeight*0.3, neck+0.04, -1+capHeight, d.Range(0, 0.08)))
	labelTop, labelBottom := shoulder+d.Range(0.12, 0.3), d.Range(0.55, 0.85)
	// The label is a rectangle, an ellipse or a diamond.
	switch d.IntN(3) {
	case 0:
		d.add(0.15, 0, d.printed(accent, trim, 0.4), box(-bodyRadius, labelTop, bodyRadius, labelBottom, 0))
	case 1:
		d.add(0.15, 0, d.printed(accent, dark, 0.4), ellipse(0, (labelTop+labelBottom)/2, bodyRadius*0.85, (labelBottom-labelTop)/2))
	default:
		d.add(0.15, 0, d.printed(accent, trim, 0.4), polygon(0, labelTop-0.1, bodyRadius*0.9, (labelTop+labelBottom)/2,
			0, labelBottom+0.1, -bodyRadius*0.9, (labelTop+labelBottom)/2))
	}
	d.emblem(0, (labelTop+labelBottom)/2, d.Range(0.15, 0.25), 0.16, dark)
	switch d.IntN(4) {
	case 0: // trigger
		d.add(0.05, 0.1, d.plain(dark, 0), polygon(-neck, -1, 0.5, -1.1, 0.5, -0.95, neck+0.1, -0.9), line(0.3, -0.95, 0.2, -0.65, 0.09))
	case 1: // handle
		d.add(0, 0.1, d.plain(body, 0), stroke(arc(bodyRadius*0.8, shoulder+0.25, 0.3, 0.35, -1.8, 1.8), 0.1, 0.1))
	}
}

// shoe is a pair of shoes that point to the right. Only the nearer one is decorated.
func shoe(d *design) {
	// shaft and toe are values of y, sole and heel are thicknesses, and ankle is a value of x.
	shaft, toe := d.Range(-0.9, 0), d.Range(0.2, 0.45)
	sole, heel := d.Range(0.08, 0.2), d.Range(0, 0.3)
	ankle := d.Range(0, 0.25)
	for _, z := range []float64{-0.3, 0.2} { // the pair
		dx := z * 0.6 // The two shoes are shifted against each other.
		upper := append(path{{-0.8, shaft}, {ankle - 0.1, shaft}},
			smooth([]point{{ankle, 0.05}, {0.45, toe}, {0.9, toe + 0.1}, {1.02, 0.6}})...)
		upper = append(upper, point{-0.85, 0.6})
		// The sole with its heel comes first, and then the upper.
		d.add(z, 0.2, d.plain(trim, 0), polygon(-0.9, 0.58, 1.05, 0.58, 1, 0.6+sole, -0.3, 0.6+sole,
			-0.35, 0.6+sole+heel, -0.88, 0.6+sole+heel).moved(dx, 0))
		d.add(z, 0.2, d.plain(body, 0.2), upper.moved(dx, 0))
	}
	// The panel, the toe cap and the laces are moved by 0.12, the dx of the nearer shoe.
	panel := d.printed(body, accent, 0.2)
	d.add(0.21, 0, panel, polygon(-0.75, max(shaft, -0.2)+0.1, ankle-0.15, 0.1, 0.35, toe+0.08, 0.3, 0.55, -0.8, 0.55).moved(0.12, 0))
	if d.chance(0.5) { // toe cap
		d.add(0.22, 0, d.plain(accent, 0), polygon(0.6, toe+0.1, 0.95, toe+0.15, 1, 0.56, 0.55, 0.56).moved(0.12, 0))
	}
	for i := range d.IntN(5) { // laces
		x := ankle + 0.08*float64(i)
		y := 0.1 + (toe-0.1)*0.18*float64(i)
		d.add(0.23, 0, d.plain(dark, 0), line(x-0.15, y+0.1, x+0.15, y, 0.05).moved(0.12, 0))
	}
	if d.chance(0.6) {
		d.emblem(-0.25, d.Range(0.1, 0.3), d.Range(0.12, 0.22), 0.23, trim)
	}
	if d.chance(0.4) { // collar
		d.add(0.23, 0, d.plain(trim, 0), line(-0.7, shaft+0.08, ankle, shaft+0.08, 0.12))
	}
}
