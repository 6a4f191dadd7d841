package command

import (
	"errors"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/models/trained"
)

// fitFlag adds --fit to a command that can embed without an index. With an index, the default is the index's fit.
func (o *encoding) fitFlag(f *pflag.FlagSet) {
	const usage = "`fit` of images to a pretrained model's input: crop keeps their middle, and squeeze all of them (default: the index's, or else the model's)"
	f.Func("fit", usage, func(text string) error {
		if text != dataset.FitCrop && text != dataset.FitSqueeze {
			return errors.New("it must be crop or squeeze")
		}
		o.fit = text
		return nil
	})
}

// The remedies that warnOfCrop can suggest.
const (
	addSqueeze     = "add --fit squeeze"
	rebuildSqueeze = "build the index with `metrix embed --force --fit squeeze`"
)

// warnOfCrop warns if a pretrained model's centre crop discards much of the images, unless the user has chosen the fit.
func warnOfCrop(cmd *cobra.Command, n *trained.Network, remedy string, splits ...*dataset.Split) {
	if !n.Published || n.ChosenFit() != "" {
		return
	}
	crop := evaluate.MeasureCrop(cmd.Context(), n.Recipe.Data.Transform(), splits...)
	if crop != nil {
		stderrEvents(cmd).Noticef("the model's centre crop discards %.0f %% of a typical image's %s. To show it the whole images, %s.", 100*crop.Discarded, crop.Side, remedy)
	}
}
