package trained

import (
	"fmt"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/recipe"
)

// framing is the part of the preprocessing that a fit decides.
type framing struct {
	fit    string
	resize int
}

// SetFit makes a published network crop its images or squeeze them. A run keeps the fit that it was trained with.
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

// ChosenFit is what SetFit has given a published network; "" if nothing.
func (n *Network) ChosenFit() string { return n.chosenFit }

// HasOtherFit reports whether the network squeezes where it would crop by itself, or the reverse.
func (n *Network) HasOtherFit() bool {
	return n.ownFraming != (framing{}) && n.ownFraming.fit != n.Recipe.Data.Fit
}

// withFit returns a preprocessing that crops or squeezes. If the network does that by itself, it is done in the network's way.
func (n *Network) withFit(d recipe.Data, fit string) recipe.Data {
	if n.ownFraming == (framing{}) {
		n.ownFraming = framing{n.Recipe.Data.Fit, n.Recipe.Data.Resize}
	}
	own := n.ownFraming
	d.Fit, d.Resize = own.fit, own.resize
	switch {
	case fit == dataset.FitSqueeze && own.fit != dataset.FitSqueeze: // as a recipe squeezes: nothing is cropped
		d.Fit, d.Resize = fit, d.Size
	case fit != dataset.FitSqueeze && own.fit == dataset.FitSqueeze:
		d.Fit = fit
	}
	return d
}
