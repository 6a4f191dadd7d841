package trained

import (
	"fmt"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/recipe"
)

// framing is the part of the preprocessing that data.fit decides. The fit says whether an image is cropped or squeezed to the
// network's input size.
type framing struct {
	fit    string
	resize int
}

// SetFit makes a pretrained model crop its images or squeeze them. A run keeps the fit that it was trained with.
func (n *Network) SetFit(fit string) error {
	data := n.withFit(n.Recipe.Data, fit)
	if !n.Published && data.Fit != n.Recipe.Data.Fit {
		return fmt.Errorf("the model was trained with data.fit %s, and --fit is for pretrained models: leave it out, or train with --set data.fit=%s", n.Recipe.Data.Fit, fit)
	}
	n.Recipe.Data = data
	if n.Published {
		n.chosenFit = fit
	}
	return nil
}

// ChosenFit returns the fit that SetFit has given a pretrained model, or "".
func (n *Network) ChosenFit() string { return n.chosenFit }

// HasOtherFit reports whether the network now squeezes images although it crops by default, or the reverse.
func (n *Network) HasOtherFit() bool {
	return n.defaultFraming != (framing{}) && n.defaultFraming.fit != n.Recipe.Data.Fit
}

// withFit returns the preprocessing d, changed to crop or to squeeze. If the network does that by default, its default fit and
// resize are used. The first call records them in n.defaultFraming.
func (n *Network) withFit(d recipe.Data, fit string) recipe.Data {
	if n.defaultFraming == (framing{}) {
		n.defaultFraming = framing{n.Recipe.Data.Fit, n.Recipe.Data.Resize}
	}
	usual := n.defaultFraming
	d.Fit, d.Resize = usual.fit, usual.resize
	switch {
	case fit == dataset.FitSqueeze && usual.fit != dataset.FitSqueeze: // as a recipe squeezes: nothing is cropped
		d.Fit, d.Resize = fit, d.Size
	case fit != dataset.FitSqueeze && usual.fit == dataset.FitSqueeze:
		d.Fit = fit
	}
	return d
}
