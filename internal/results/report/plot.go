package report

import (
	"bytes"
	"fmt"
	"image/color"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"

	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/watch"
)

// plotColours are the colours that runs have on pages.
var plotColours = []color.RGBA{
	{0x00, 0x72, 0xb2, 255}, {0xd5, 0x5e, 0x00, 255}, {0x00, 0x84, 0x5f, 255}, {0xb8, 0x57, 0x8f, 255},
	{0xa8, 0x74, 0x00, 255}, {0x3a, 0x8f, 0xc7, 255}, {0x7a, 0x51, 0x95, 255}, {0x66, 0x66, 0x66, 255},
}

// draw plots Recall@1 of every row that has one, as "svg" or "png". The first row is on top, and each recipe has a colour.
func (t *Table) draw(format string) (file []byte, err error) {
	defer func() { // gonum panics on some degenerate plots.
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	var rows []int // indices in t.Rows of the rows that have scores of their delivered models
	for i, r := range t.Rows {
		if r.Delivered != nil {
			rows = append(rows, i)
		}
	}
	p, grid := plot.New(), plotter.NewGrid()
	p.Title.Text = usertext.Capital(t.scoredImages()) + " Recall@1: mean, standard deviation and runs"
	p.X.Label.Text = "percent"
	if t.SelectedOnTest {
		p.X.Label.Text += "; the test images selected checkpoints"
	}
	grid.Horizontal.Color = nil
	p.Add(grid)
	names := make([]string, len(rows))
	longestName := 0
	colours := map[string]color.RGBA{}
	for i, at := range rows {
		r := t.Rows[at]
		if _, known := colours[r.Recipe]; !known {
			colours[r.Recipe] = plotColours[len(colours)%len(plotColours)]
		}
		y := len(rows) - 1 - i
		names[y] = usertext.Line(r.Name) // XML has no control characters.
		longestName = max(longestName, len(names[y]))
		// Only those runs of the row are drawn that were scored on the same kind of images as the table.
		runs := scoredOn(t.DeliveredScoresOf, t.sources[at].Runs)
		if err := r.plot(p, runs, float64(y), colours[r.Recipe]); err != nil {
			return nil, err
		}
	}
	p.NominalY(names...)
	// The horizontal axis gets a margin of half a percentage point, and the vertical one about half a row.
	x := watch.NewAxis([]float64{p.X.Min - 0.5, p.X.Max + 0.5})
	p.X.Min, p.X.Max, p.X.Tick.Marker = x.Min, x.Max, plot.ConstantTicks(x.Ticks())
	p.Y.Min, p.Y.Max = -0.5, float64(len(rows))-0.4
	const baseWidth, characterWidth, baseHeight, rowHeight = 380, 5, 70, 26 // in points
	figure, err := p.WriterTo(vg.Length(baseWidth+characterWidth*longestName), vg.Length(baseHeight+rowHeight*len(rows)), format)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	_, err = figure.WriteTo(&b)
	return b.Bytes(), err
}

// plot adds the mean as a dot, the standard deviation as a bar, and the runs as rings above them. y is the row's height.
func (r tableRow) plot(p *plot.Plot, scored []*Run, y float64, c color.Color) error {
	m, deviation := r.Delivered.recallAt1(), 0.0
	if m.Deviation != nil {
		deviation = 100 * *m.Deviation
	}
	mean, runs := plotter.XYs{{X: 100 * m.Mean, Y: y}}, plotter.XYs{}
	for _, run := range scored {
		_, e := run.deliveredScores()
		runs = append(runs, plotter.XY{X: 100 * e.RecallAt1(), Y: y + 0.3})
	}
	bar, err := plotter.NewXErrorBars(struct {
		plotter.XYs
		plotter.XErrors
	}{mean, plotter.XErrors{{Low: deviation, High: deviation}}})
	if err != nil {
		return err
	}
	bar.Color, bar.Width = c, 1.5
	p.Add(bar,
		&plotter.Scatter{XYs: mean, GlyphStyle: draw.GlyphStyle{Color: c, Radius: 3.5, Shape: draw.CircleGlyph{}}},
		&plotter.Scatter{XYs: runs, GlyphStyle: draw.GlyphStyle{Color: c, Radius: 2, Shape: draw.RingGlyph{}}})
	return nil
}
