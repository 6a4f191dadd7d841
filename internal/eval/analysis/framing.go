package analysis

import (
	"image"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/results/history"
)

const framedImages = 4

// framing returns queries of a few classes, whole and as the model sees them.
func (a *analyser) framing() (framed []history.Framed) {
	if a.Transform == nil {
		return nil
	}
	for _, c := range spread(a.classes, framedImages) {
		q := c.queries[0]
		framed = append(framed, history.Framed{Whole: a.album.add(q, largeSide), Input: a.album.addInput(q, largeSide, a.Transform)})
	}
	return framed
}

// inputOf returns the pixels that a transform gives the model, without their normalisation.
func inputOf(img *image.RGBA, t *dataset.Transform) *image.RGBA {
	size := t.Bounds()
	area := size.X * size.Y
	planes := make([]float32, 3*area)
	t.Eval(planes, img)
	input := image.NewRGBA(image.Rectangle{Max: size})
	for p := range area {
		for c := range 3 {
			input.Pix[4*p+c] = uint8(255*min(1, max(0, planes[c*area+p]*t.Std[c]+t.Mean[c])) + 0.5)
		}
		input.Pix[4*p+3] = 255
	}
	return input
}
