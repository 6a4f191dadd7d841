package report

import (
	"fmt"
	"html/template"
	"slices"

	"github.com/metrixml/metrix/internal/results/history"
)

// atlas is the map of the embedding, with its legend.
type atlas struct {
	Images  string   // test, validation or training
	Classes []string // sorted
	Dots    []dot
}

type dot struct {
	history.Placed
	Class int // index in atlas.Classes
}

// Atlas returns the map of the embedding, or nil if the run has none.
func (d *document) Atlas() *atlas {
	if d.Analysis == nil || len(d.Analysis.Map) == 0 {
		return nil
	}
	a := &atlas{Images: d.Analysis.Images}
	for _, p := range d.Analysis.Map {
		a.Classes = append(a.Classes, p.Image.Class)
	}
	slices.Sort(a.Classes)
	a.Classes = slices.Compact(a.Classes)
	for _, p := range d.Analysis.Map {
		a.Dots = append(a.Dots, dot{p, slices.Index(a.Classes, p.Image.Class)})
	}
	return a
}

// tint returns the style that gives a class its colour. Hues advance by the golden angle, since classes with adjacent names
// are often alike.
func tint(class int) template.CSS {
	const firstHue, twoGoldenAngles = 225, 275 // in degrees
	hue := (firstHue + class*twoGoldenAngles/2) % 360
	lightness := []int{38, 49, 60}[class%3] // in percent
	return template.CSS(fmt.Sprintf("--c:hsl(%d 68%% %d%%)", hue, lightness))
}
