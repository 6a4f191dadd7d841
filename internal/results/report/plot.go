package report

import (
	"bytes"
	"fmt"
	"html"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"math"
	"slices"

	"golang.org/x/image/font"
	"golang.org/x/image/font/gofont/goregular"
	"golang.org/x/image/font/opentype"
	"golang.org/x/image/math/fixed"

	"github.com/metrixml/metrix/internal/results/watch"
)

// plotColours are those of runs on pages.
var plotColours = []color.RGBA{
	{0x00, 0x72, 0xb2, 255}, {0xd5, 0x5e, 0x00, 255}, {0x00, 0x84, 0x5f, 255}, {0xb8, 0x57, 0x8f, 255},
	{0xa8, 0x74, 0x00, 255}, {0x3a, 0x8f, 0xc7, 255}, {0x7a, 0x51, 0x95, 255}, {0x66, 0x66, 0x66, 255},
}

// draw shows Recall@1 of every row that has one, the first row on top: the mean as a dot, the
// standard deviation as a bar, the runs as small circles, the recipes in different colours.
func (t *Table) draw() (svg, picture []byte, err error) {
	const top, height, width = 34.0, 32.0, 460.0 // of the first row, of a row, and of the plot, in pixels
	rows := slices.DeleteFunc(slices.Clone(t.Rows), func(r tableRow) bool { return r.recall(1) == nil })
	values := make([][]float64, len(rows)) // the ends of the bar, the mean, and each run, in percent
	x := watch.Scale{Lo: math.Inf(1), Hi: math.Inf(-1)}
	for i, r := range rows {
		m, deviation := r.recall(1), 0.0
		if m.Deviation != nil {
			deviation = *m.Deviation
		}
		values[i] = []float64{100 * (m.Mean - deviation), 100 * (m.Mean + deviation), 100 * m.Mean}
		for _, run := range r.Runs {
			if run.Final != nil {
				recall, _ := run.Final.RecallAt(1)
				values[i] = append(values[i], 100*recall)
			}
		}
		x.Lo, x.Hi, x.From = min(x.Lo, slices.Min(values[i])), max(x.Hi, slices.Max(values[i])), max(x.From, 30+8*float64(len(r.Name)))
	}
	room := max(0.05*(x.Hi-x.Lo), 0.5) // left and right of the values
	x.Lo, x.Hi, x.To = x.Lo-room, x.Hi+room, x.From+width
	bottom, middle := top+height*float64(len(rows)), x.From+width/2
	f, err := newCanvas(x.To+24, bottom+48)
	if err != nil {
		return nil, nil, err
	}
	f.text(middle, 20, "middle", "Recall@1: mean, standard deviation and runs")
	f.text(middle, bottom+38, "middle", "percent")
	for _, v := range x.Ticks() {
		f.rect(x.At(v)-0.5, top, 1, bottom-top, color.RGBA{200, 200, 200, 255})
		f.text(x.At(v), bottom+18, "middle", watch.Short(v))
	}
	colours := map[string]color.RGBA{}
	for i, r := range rows {
		if _, known := colours[r.Recipe]; !known {
			colours[r.Recipe] = plotColours[len(colours)%len(plotColours)]
		}
		c, y, lo, hi := colours[r.Recipe], top+height*(float64(i)+0.6), x.At(values[i][0]), x.At(values[i][1])
		f.text(x.From-12, y+5, "end", r.Name)
		f.rect(lo, y-1, hi-lo, 2, c)
		f.rect(lo-1, y-4, 2, 8, c)
		f.rect(hi-1, y-4, 2, 8, c)
		f.dot(x.At(values[i][2]), y, 4.5, c, c)
		for _, v := range values[i][3:] {
			f.dot(x.At(v), y-10, 2.5, c, color.RGBA{255, 255, 255, 255})
		}
	}
	f.svg.WriteString("</svg>\n")
	var b bytes.Buffer
	err = png.Encode(&b, f.img)
	return f.svg.Bytes(), b.Bytes(), err
}

// canvas is drawn on as SVG and as an image at once.
type canvas struct {
	svg  bytes.Buffer
	img  *image.RGBA
	face font.Face
}

// density is how many pixels of the image there are each way for one of the SVG.
const density = 2

func newCanvas(width, height float64) (*canvas, error) {
	parsed, err := opentype.Parse(goregular.TTF)
	if err != nil {
		return nil, err
	}
	f := &canvas{img: image.NewRGBA(image.Rect(0, 0, int(width*density), int(height*density)))}
	fmt.Fprintf(&f.svg, `<svg xmlns="http://www.w3.org/2000/svg" width="%.0f" height="%.0f" font-family="sans-serif" font-size="14">`, width, height)
	f.rect(0, 0, width, height, color.RGBA{255, 255, 255, 255})
	f.face, err = opentype.NewFace(parsed, &opentype.FaceOptions{Size: 14 * density, DPI: 72})
	return f, err
}

func hex(c color.RGBA) string { return fmt.Sprintf("#%02x%02x%02x", c.R, c.G, c.B) }

func (f *canvas) rect(x, y, width, height float64, c color.RGBA) {
	fmt.Fprintf(&f.svg, `<rect x="%.1f" y="%.1f" width="%.1f" height="%.1f" fill="%s"/>`, x, y, width, height, hex(c))
	at := func(v float64) int { return int(math.Round(v * density)) }
	draw.Draw(f.img, image.Rect(at(x), at(y), at(x+width), at(y+height)), image.NewUniform(c), image.Point{}, draw.Src)
}

// dot draws a disc with a line around it.
func (f *canvas) dot(x, y, r float64, line, fill color.RGBA) {
	fmt.Fprintf(&f.svg, `<circle cx="%.1f" cy="%.1f" r="%.1f" fill="%s" stroke="%s"/>`, x, y, r, hex(fill), hex(line))
	for _, disc := range []struct {
		r float64
		c color.RGBA
	}{{r + 0.5, line}, {r - 0.5, fill}} {
		mask := image.NewAlpha(image.Rect(int((x-r)*density)-2, int((y-r)*density)-2, int((x+r)*density)+3, int((y+r)*density)+3))
		for i := range mask.Pix {
			px, py := float64(mask.Rect.Min.X+i%mask.Stride)+0.5, float64(mask.Rect.Min.Y+i/mask.Stride)+0.5
			mask.Pix[i] = uint8(255 * min(max(disc.r*density+0.5-math.Hypot(px-x*density, py-y*density), 0), 1))
		}
		draw.DrawMask(f.img, mask.Rect, image.NewUniform(disc.c), image.Point{}, mask, mask.Rect.Min, draw.Over)
	}
}

// text writes a line that has its middle or its end at x.
func (f *canvas) text(x, y float64, anchor, text string) {
	fmt.Fprintf(&f.svg, `<text x="%.1f" y="%.1f" text-anchor="%s">%s</text>`, x, y, anchor, html.EscapeString(text))
	left := fixed.I(int(x*density)) - font.MeasureString(f.face, text)
	if anchor == "middle" {
		left = (left + fixed.I(int(x*density))) / 2
	}
	d := font.Drawer{Dst: f.img, Src: image.Black, Face: f.face, Dot: fixed.Point26_6{X: left, Y: fixed.I(int(y * density))}}
	d.DrawString(text)
}
