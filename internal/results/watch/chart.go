package watch

import (
	"fmt"
	"html/template"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/metrixml/metrix/internal/results/history"
)

// A chart's size and its margins, in units of the SVG element, which is scaled to the page.
const (
	chartWidth, chartHeight        = 440, 230
	leftEdge, rightEdge            = 46, 432
	topEdge, bottomEdge            = 8, 208
	marked                  int    = 40 // points of a curve up to which each has a dot
	colours                 int    = 8
	axisText                string = `<text x="%.1f" y="%.1f" text-anchor="%s">%s</text>`
)

// curve is a line of a chart; its colour is that of its run.
type curve struct {
	run  int
	x, y []float64
}

// Scale maps values from Lo to Hi to places.
type Scale struct{ Lo, Hi, From, To float64 }

// At is the place of a value.
func (s Scale) At(v float64) float64 { return s.From + (v-s.Lo)/(s.Hi-s.Lo)*(s.To-s.From) }

// fit returns the vertical scale that holds all curves.
func fit(curves []curve) Scale {
	lo, hi := math.Inf(1), math.Inf(-1)
	for _, c := range curves {
		for _, v := range c.y {
			lo, hi = min(lo, v), max(hi, v)
		}
	}
	if lo > hi {
		lo, hi = 0, 1
	}
	switch {
	case lo == 0 && hi == 0:
		hi = 1
	case lo == hi:
		lo, hi = lo-math.Abs(lo)/10, hi+math.Abs(hi)/10
	}
	return Scale{lo, hi, bottomEdge, topEdge}
}

// steps are the ticks that are whole numbers.
func (s Scale) steps() []float64 {
	return slices.DeleteFunc(s.Ticks(), func(v float64) bool { return v != math.Trunc(v) })
}

// Ticks are 2 to 6 round numbers in a scale.
func (s Scale) Ticks() (list []float64) {
	step := math.Pow(10, math.Floor(math.Log10((s.Hi-s.Lo)/2)))
	for _, k := range []float64{5, 2} {
		if (s.Hi-s.Lo)/(k*step) >= 2 {
			step *= k
			break
		}
	}
	for i := math.Ceil(s.Lo / step); i*step <= s.Hi+step*1e-9; i++ {
		list = append(list, i*step)
	}
	return list
}

// draw returns the SVG element of a chart over the steps up to last. The script of the page reads the scales from it, to say the
// values under the pointer.
func draw(title string, last int64, curves []curve) template.HTML {
	x, y := Scale{0, float64(max(last, 1)), leftEdge, rightEdge}, fit(curves)
	var b strings.Builder
	fmt.Fprintf(&b, `<svg viewBox="0 0 %d %d" role="img" aria-label="%s" data-x="%g %g" data-y="%g %g">`,
		chartWidth, chartHeight, template.HTMLEscapeString(title), x.Lo, x.Hi, y.Lo, y.Hi)
	for _, v := range y.Ticks() {
		fmt.Fprintf(&b, `<path class="grid" d="M%d %.1fH%d"/>`, leftEdge, y.At(v), rightEdge)
		fmt.Fprintf(&b, axisText, leftEdge-5.0, y.At(v)+4, "end", Short(v))
	}
	for _, v := range x.steps() {
		fmt.Fprintf(&b, axisText, min(x.At(v), rightEdge-4), bottomEdge+16.0, "middle", Short(v))
	}
	for _, c := range curves {
		fmt.Fprintf(&b, `<polyline class="c%d" data-run="%d" points="`, c.run%colours, c.run)
		for i := range c.x {
			fmt.Fprintf(&b, "%.1f,%.1f ", x.At(c.x[i]), y.At(c.y[i]))
		}
		b.WriteString(`"/>`)
		for i := range c.x {
			if len(c.x) <= marked {
				fmt.Fprintf(&b, `<circle class="c%d" cx="%.1f" cy="%.1f" r="2.5"/>`, c.run%colours, x.At(c.x[i]), y.At(c.y[i]))
			}
		}
	}
	b.WriteString("</svg>")
	return template.HTML(b.String())
}

// drawMap returns the SVG element of a map, with a colour for each class.
func drawMap(m history.Map) template.HTML {
	var b strings.Builder
	fmt.Fprintf(&b, `<svg class="map" viewBox="-5 -5 %d %d" role="img" aria-label="map of embeddings">`, chartWidth, chartHeight)
	for _, d := range m.Dots {
		fmt.Fprintf(&b, `<circle class="c%d" cx="%.1f" cy="%.1f" r="3.5"><title>%s</title></circle>`,
			d.Class%colours, d.X*(chartWidth-10), d.Y*(chartHeight-10), template.HTMLEscapeString(m.Classes[d.Class]))
	}
	b.WriteString("</svg>")
	return template.HTML(b.String())
}

// Short writes a number of an axis.
func Short(v float64) string {
	if math.Abs(v) < 1e-12 {
		return "0"
	}
	if math.Abs(v) >= 1e4 {
		return strconv.FormatFloat(v/1e3, 'g', 4, 64) + "k"
	}
	return strconv.FormatFloat(v, 'g', 4, 64)
}
