package watch

import (
	"fmt"
	"html/template"
	"math"
	"strings"

	"github.com/metrixml/metrix/internal/results/history"
)

// A chart's size and its margins, in units of the SVG element, which is scaled to the page.
const (
	chartWidth, chartHeight        = 440, 230
	leftEdge, rightEdge            = 46, 432
	topEdge, bottomEdge            = 8, 208
	mostDots                int    = 40 // a curve of at most this many points has a dot at each
	colours                 int    = 9  // number of colours, enough for each phase of a step
	axisText                string = `<text x="%.1f" y="%.1f" text-anchor="%s">%s</text>`
)

// curve is a line of a chart, in the colour of its run.
type curve struct {
	run  int       // number of the run on the page
	x, y []float64 // steps, and the value at each
}

// figure returns the SVG element that render writes, and adds its closing tag. If render panics, a note takes the element's
// place, so that a drawing cannot make a page or a run fail.
func figure(render func(b *strings.Builder)) (svg template.HTML) {
	defer func() {
		if p := recover(); p != nil {
			svg = template.HTML("<p>This figure could not be drawn: " + template.HTMLEscapeString(fmt.Sprint(p)) + "</p>")
		}
	}()
	var b strings.Builder
	render(&b)
	return template.HTML(b.String() + "</svg>")
}

// draw returns the SVG element of a chart over the steps up to last, without NaN and infinite values. The page's script reads the
// vertical axis and the steps from the element, to show the values under the pointer.
func draw(title string, last int64, curves []curve) template.HTML {
	return figure(func(b *strings.Builder) {
		var values []float64
		for _, c := range curves {
			values = append(values, c.y...)
		}
		area := plotArea{NewAxis([]float64{0, float64(max(last, 1))}), NewAxis(values)}
		fmt.Fprintf(b, `<svg viewBox="0 0 %d %d" role="img" aria-label="%s" data-y="%g %g">`,
			chartWidth, chartHeight, template.HTMLEscapeString(title), area.values.Min, area.values.Max)
		area.drawAxes(b)
		for _, c := range curves {
			area.drawCurve(b, c)
		}
	})
}

// plotArea maps steps and values to the coordinates of a chart.
type plotArea struct{ steps, values Axis }

func (a plotArea) x(step float64) float64  { return a.steps.at(step, leftEdge, rightEdge) }
func (a plotArea) y(value float64) float64 { return a.values.at(value, bottomEdge, topEdge) }

// drawAxes writes the horizontal grid lines, and the labels of both axes. The small offsets place a label beside its tick.
func (a plotArea) drawAxes(b *strings.Builder) {
	for _, t := range a.values.Ticks() {
		fmt.Fprintf(b, `<path class="grid" d="M%d %.1fH%d"/>`, leftEdge, a.y(t.Value), rightEdge)
		fmt.Fprintf(b, axisText, leftEdge-5.0, a.y(t.Value)+4, "end", t.Label)
	}
	for _, t := range a.steps.Ticks() {
		isWholeStep := math.Abs(t.Value-math.Round(t.Value)) < 1e-3
		if isWholeStep {
			fmt.Fprintf(b, axisText, min(a.x(t.Value), rightEdge-4), bottomEdge+16.0, "middle", t.Label)
		}
	}
}

// drawCurve writes the line of a curve, and a dot at each point if it has few.
func (a plotArea) drawCurve(b *strings.Builder, c curve) {
	var points, steps, dots strings.Builder
	for i, value := range c.y {
		if !plottable(value) {
			continue
		}
		x, y := a.x(c.x[i]), a.y(value)
		fmt.Fprintf(&points, "%.1f,%.1f ", x, y)
		fmt.Fprintf(&steps, "%.0f ", c.x[i])
		if len(c.y) <= mostDots {
			fmt.Fprintf(&dots, `<circle class="c%d" cx="%.1f" cy="%.1f" r="2.5"/>`, c.run%colours, x, y)
		}
	}
	if points.Len() > 0 {
		fmt.Fprintf(b, `<polyline class="c%d" data-run="%d" data-steps="%s" points="%s"/>%s`, c.run%colours, c.run, &steps, &points, &dots)
	}
}

// drawMap returns the SVG element of a map, with a colour for each class. The coordinates of its dots, from 0 to 1, are scaled to
// leave a margin of 5 units at each edge.
func drawMap(m history.Map) template.HTML {
	return figure(func(b *strings.Builder) {
		fmt.Fprintf(b, `<svg class="map" viewBox="-5 -5 %d %d" role="img" aria-label="map of embeddings">`, chartWidth, chartHeight)
		for _, d := range m.Dots {
			fmt.Fprintf(b, `<circle class="c%d" cx="%.1f" cy="%.1f" r="3.5"><title>%s</title></circle>`,
				d.Class%colours, d.X*(chartWidth-10), d.Y*(chartHeight-10), template.HTMLEscapeString(m.Classes[d.Class]))
		}
	})
}
