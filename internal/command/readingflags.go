package command

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// The help texts of the flags for a dataset's labels and split.
const (
	patternUsage  = "regular `expression` whose first group finds the class in a file name, such as '^(.+)_\\d+\\.jpg$'; one named group finds related images"
	labelUsage    = "`column` of a table that has the class (default: label, or a usual other name); or the extension or JSON key of label files beside the images"
	protocolUsage = "`protocol` of the test: known (new images of the training classes), new (other classes), both, or halves (of the sorted classes); train or all hold out no images (default: given splits decide, or else both)"
)

func layoutUsage() string { return "layout of the images: " + strings.Join(dataset.Layouts(), ", ") }

// readingFlags adds --layout, --pattern and --label to a command that reads a dataset.
func readingFlags(f *pflag.FlagSet, r *dataset.Reading) {
	f.StringVar(&r.Layout, "layout", dataset.LayoutAuto, layoutUsage())
	f.StringVar(&r.Pattern, "pattern", "", patternUsage)
	f.StringVar(&r.Label, "label", "", labelUsage)
}

// readingIsAsked reports whether the user has given --layout, --pattern or --label.
func readingIsAsked(cmd *cobra.Command) bool {
	return slices.ContainsFunc([]string{"layout", "pattern", "label"}, cmd.Flags().Changed)
}

// dataFlags adds --layout, --pattern, --label and --protocol to a command that takes a recipe. Each overrides the key data.NAME.
func dataFlags(f *pflag.FlagSet, set *[]string) {
	for name, usage := range map[string]string{"layout": layoutUsage(), "pattern": patternUsage, "label": labelUsage, "protocol": protocolUsage} {
		f.Func(name, usage, func(value string) error {
			*set = append(*set, "data."+name+"="+strconv.Quote(value))
			return nil
		})
	}
}

// readingFor returns how a command reads the images at a path for a model. halves says that the model's run has split their classes
// into a training half and a test half.
func readingFor(ctx context.Context, model, path string, asked dataset.Reading) (_ dataset.Reading, halves bool) {
	_, m, r, err := rundir.Checkpoint(model)
	if err != nil { // The model is a pretrained one, or the command will report that it cannot be opened.
		return asked, false
	}
	return (&trained.Network{Manifest: m, Recipe: r}).Reading(ctx, path, asked)
}
