package product

import (
	"math"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// Product is what the images of one class share. It is not changed after New and is safe for
// concurrent use.
type Product struct {
	parts  []part // back to front
	inks   []ink
	lo, hi point // corners of a box around the parts
}

// part is a flat shape at depth z, extruded backwards by thick.
type part struct {
	shape outline
	z     float64
	thick float64
	skin  skin
}

// New designs a product of the given kind, 0 <= kind < len(Kinds()).
func New(kind int, r *random.Rand) *Product {
	d := &design{Rand: r, patterns: patterns()}
	d.inks = d.palette()
	Kinds()[kind].draw(d)
	var all []path
	for _, part := range d.parts {
		all = append(all, part.shape...)
	}
	lo, hi := extent(all)
	return &Product{parts: d.parts, inks: d.inks, lo: lo, hi: hi}
}

// The inks of a product, as indices into its palette. An ink is a colour: a hue, a saturation and a value.
const (
	body = iota
	accent
	trim
	dark
)

// design collects the parts of a product while its kind lays them out.
type design struct {
	*random.Rand
	patterns []pattern
	inks     []ink
	parts    []part
}

// palette draws inks by their relation: hues at set distances, one light and one dark.
func (d *design) palette() []ink {
	hue := d.Float64()
	steps := []float64{0.08, 0.17, 0.33, 0.5, 0.67, 0.85}     // distances from the body's hue, in turns of the colour wheel
	value := [2]float64{d.Range(0.25, 0.6), d.Range(0.75, 1)} // brightness of the body and of the accent
	if d.chance(0.5) {
		value[0], value[1] = value[1], value[0]
	}
	saturation := func() float64 {
		if d.chance(0.2) {
			return d.Range(0, 0.12) // white, gray or black
		}
		return d.Range(0.35, 0.95)
	}
	return []ink{
		{hue, saturation(), value[0]},                                       // body
		{hue + steps[d.IntN(len(steps))], saturation(), value[1]},           // accent
		{hue + steps[d.IntN(len(steps))], saturation(), d.Range(0.3, 0.95)}, // trim
		{hue + d.Range(-0.1, 0.1), d.Range(0, 0.4), d.Range(0.08, 0.3)},     // dark
	}
}

// chance returns true with the probability p.
func (d *design) chance(p float64) bool { return d.Float64() < p }

// plain is a surface of one ink. round says how it is shaded, from 0 (flat) to 1 (like a cylinder).
func (d *design) plain(ink int, round float64) skin {
	return skin{base: ink, second: ink, round: round}
}

// printed is a surface with a pattern of two inks.
func (d *design) printed(base, second int, round float64) skin {
	return skin{
		base: base, second: second, round: round,
		pattern:   d.patterns[d.IntN(len(d.patterns))],
		frequency: d.Range(1.1, 3),
		angle:     float64(d.IntN(8)) * math.Pi / 8,
		phase:     d.Float64(),
	}
}

// add appends a part, whose outline is made of the paths.
func (d *design) add(z, thick float64, s skin, paths ...path) {
	d.parts = append(d.parts, part{shape: paths, z: z, thick: thick, skin: s})
}

// emblem puts a small sign on the product, with its centre at (x, y) and the radius size.
func (d *design) emblem(x, y, size, z float64, ink int) {
	n := 3 + d.IntN(4) // the points of a star; it also gives the numbers of corners and of bars
	phase := d.Float64() * math.Pi
	s := d.plain(ink, 0)
	switch d.IntN(6) {
	case 0: // star
		d.add(z, 0, s, star(n, x, y, size, size*d.Range(0.35, 0.6), phase))
	case 1: // ring
		d.add(z, 0, s, ellipse(x, y, size, size), hole(ellipse(x, y, size*0.5, size*0.5)))
	case 2: // cross
		d.add(z, 0, s, line(x-size, y, x+size, y, size*0.5), line(x, y-size, x, y+size, size*0.5))
	case 3: // regular polygon
		d.add(z, 0, s, star(n, x, y, size, size, phase))
	case 4: // crescent
		d.add(z, 0, s, ellipse(x, y, size, size), hole(ellipse(x+size*0.4, y, size*0.6, size*0.7)))
	default: // bars
		for i := range n - 1 {
			at := y - size + 2*size*float64(i)/float64(max(n-2, 1))
			d.add(z, 0, s, line(x-size*d.Range(0.3, 1), at, x+size, at, size*0.25))
		}
	}
}
