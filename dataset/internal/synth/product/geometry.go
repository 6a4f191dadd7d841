package product

import "math"

// point is a position on a part's plane: x to the right, y down. A product spans about -1..1.
type point struct{ x, y float64 }

// A path is a closed polygon: its last point joins its first. An outline is the area that its paths enclose. A path that runs the other
// way round cuts a hole. Angles are in radians and, since y points down, run clockwise from the x axis.
type (
	path    []point
	outline []path
)

// extent returns two corners of the smallest box around the paths.
func extent(paths []path) (lo, hi point) {
	lo, hi = point{math.Inf(1), math.Inf(1)}, point{math.Inf(-1), math.Inf(-1)}
	for _, p := range paths {
		for _, q := range p {
			lo.x, lo.y = min(lo.x, q.x), min(lo.y, q.y)
			hi.x, hi.y = max(hi.x, q.x), max(hi.y, q.y)
		}
	}
	return lo, hi
}

const curveSteps = 20 // points for a full turn

// polygon makes a path of pairs of coordinates: x0, y0, x1, y1 and so on.
func polygon(xy ...float64) path {
	p := make(path, 0, len(xy)/2)
	for i := 0; i+1 < len(xy); i += 2 {
		p = append(p, point{xy[i], xy[i+1]})
	}
	return p
}

// box is the rectangle from (x0, y0) at the top left to (x1, y1) at the bottom right, with corners rounded by radius.
func box(x0, y0, x1, y1, radius float64) path {
	radius = min(radius, (x1-x0)/2, (y1-y0)/2)
	if radius <= 0 {
		return polygon(x0, y0, x1, y0, x1, y1, x0, y1)
	}
	var p path
	// Each corner is a quarter of a circle. Their centres are listed clockwise from the top right.
	for corner, centre := range []point{{x1 - radius, y0 + radius}, {x1 - radius, y1 - radius},
		{x0 + radius, y1 - radius}, {x0 + radius, y0 + radius}} {
		startAngle := float64(corner-1) * math.Pi / 2
		p = append(p, arc(centre.x, centre.y, radius, radius, startAngle, startAngle+math.Pi/2)...)
	}
	return p
}

// ellipse has its centre at (cx, cy), and the radii rx and ry.
func ellipse(cx, cy, rx, ry float64) path { return arc(cx, cy, rx, ry, 0, 2*math.Pi) }

// arc returns points of an ellipse between two angles, with both ends. They may form part of a longer path.
func arc(cx, cy, rx, ry, startAngle, endAngle float64) path {
	segments := max(4, int(math.Ceil(curveSteps*math.Abs(endAngle-startAngle)/(2*math.Pi))))
	p := make(path, segments+1)
	for i := range p {
		sin, cos := math.Sincos(startAngle + (endAngle-startAngle)*float64(i)/float64(segments))
		p[i] = point{cx + rx*cos, cy + ry*sin}
	}
	return p
}

// star has n tips at the radius outer around (cx, cy), and n notches at the radius inner. phase is the angle of the first tip. Equal
// radii give a regular polygon of 2n corners.
func star(n int, cx, cy, outer, inner, phase float64) path {
	p := make(path, 2*n)
	for i := range p {
		r := outer
		if i%2 == 1 {
			r = inner
		}
		sin, cos := math.Sincos(phase + math.Pi*float64(i)/float64(n))
		p[i] = point{cx + r*cos, cy + r*sin}
	}
	return p
}

// turned is the silhouette of a body turned on a lathe. Each knot is the half width x at the height y. The path follows a smooth curve
// through the knots, and returns along its mirror image.
func turned(knots ...point) path {
	half := smooth(knots)
	p := make(path, 0, 2*len(half))
	p = append(p, half...)
	for i := len(half) - 1; i >= 0; i-- {
		p = append(p, point{-half[i].x, half[i].y})
	}
	return p
}

// smooth runs a Catmull-Rom curve through the knots.
func smooth(knots []point) path {
	const steps = 6                                                        // points from one knot to the next
	at := func(i int) point { return knots[min(max(i, 0), len(knots)-1)] } // Beyond the ends, the first or the last knot repeats.
	var p path
	for i := 0; i+1 < len(knots); i++ {
		a, b, c, d := at(i-1), at(i), at(i+1), at(i+2)
		for k := range steps {
			t := float64(k) / steps
			p = append(p, point{catmullRom(a.x, b.x, c.x, d.x, t), catmullRom(a.y, b.y, c.y, d.y, t)})
		}
	}
	return append(p, knots[len(knots)-1])
}

// catmullRom interpolates one coordinate from b, at t = 0, to c, at t = 1. The knots a before and d after them set the slopes.
func catmullRom(a, b, c, d, t float64) float64 {
	return b + t/2*(c-a+t*(2*a-5*b+4*c-d+t*(3*(b-c)+d-a)))
}

// stroke is the outline of a line along some points, whose width changes evenly from startWidth to endWidth. The path runs up one side
// of the line, and back down the other.
func stroke(points []point, startWidth, endWidth float64) path {
	n := len(points)
	left, right := make(path, n), make(path, n)
	for i, q := range points {
		// A point's two neighbours give the direction of the line there. (nx, ny) is at right angles to it, and halfWidth long.
		before, after := points[max(i-1, 0)], points[min(i+1, n-1)]
		dx, dy := after.x-before.x, after.y-before.y
		length := max(math.Hypot(dx, dy), 1e-9)
		halfWidth := (startWidth + (endWidth-startWidth)*float64(i)/float64(max(n-1, 1))) / 2
		nx, ny := -dy/length*halfWidth, dx/length*halfWidth
		left[i], right[n-1-i] = point{q.x + nx, q.y + ny}, point{q.x - nx, q.y - ny}
	}
	return append(left, right...)
}

// line is a straight stroke of constant width.
func line(x0, y0, x1, y1, width float64) path {
	return stroke([]point{{x0, y0}, {x1, y1}}, width, width)
}

// hole returns a reversed copy of a path, which cuts a hole into an outline.
func hole(p path) path {
	q := make(path, len(p))
	for i, v := range p {
		q[len(p)-1-i] = v
	}
	return q
}

// moved returns a copy of p that is shifted by (dx, dy).
func (p path) moved(dx, dy float64) path {
	q := make(path, len(p))
	for i, v := range p {
		q[i] = point{v.x + dx, v.y + dy}
	}
	return q
}

// mirrored returns a copy of p that is reflected at the y axis. A reflection reverses the winding direction, so hole reverses it back.
func (p path) mirrored() path {
	q := hole(p)
	for i := range q {
		q[i].x = -q[i].x
	}
	return q
}
