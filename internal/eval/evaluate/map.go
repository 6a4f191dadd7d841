package evaluate

import (
	"gonum.org/v1/gonum/mat"
	"gonum.org/v1/gonum/stat"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/retrieval"
)

const (
	mapClasses = 8  // classes on the map, evenly spread over all classes
	mapImages  = 20 // images of each class
)

// mapOf projects images of some classes onto their first two principal components, and scales each coordinate to the range
// from 0 to 1. The map is empty if there are fewer than two images or dimensions.
func mapOf(split *dataset.Split, rows retrieval.Rows) (m history.Map) {
	byClass := split.ByClass()
	var x []float64 // x has the embedding of each dot.
	shownClasses := min(mapClasses, len(byClass))
	for i := range shownClasses {
		class := i * len(byClass) / shownClasses
		m.Classes = append(m.Classes, disk.Text(split.Classes[class]))
		for _, image := range byClass[class][:min(mapImages, len(byClass[class]))] {
			m.Dots = append(m.Dots, history.Dot{Class: i})
			for _, v := range rows.X[int(image)*rows.Dim : (int(image)+1)*rows.Dim] {
				x = append(x, float64(v))
			}
		}
	}
	var components stat.PC
	if len(m.Dots) < 2 || rows.Dim < 2 {
		return history.Map{}
	}
	points := mat.NewDense(len(m.Dots), rows.Dim, x)
	if !components.PrincipalComponents(points, nil) {
		return history.Map{}
	}
	var axes, places mat.Dense
	components.VectorsTo(&axes)
	places.Mul(points, axes.Slice(0, rows.Dim, 0, 2))
	for axis := range 2 {
		column := mat.Col(nil, axis, &places)
		lo, hi := mat.Min(places.ColView(axis)), mat.Max(places.ColView(axis))
		for i, v := range column {
			place := (v - lo) / max(hi-lo, 1e-9)
			if axis == 0 {
				m.Dots[i].X = place
			} else {
				m.Dots[i].Y = place
			}
		}
	}
	return m
}
