package app

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
)

// NewMetrix is the command for people.
func NewMetrix() *cobra.Command {
	root := &cobra.Command{
		Use:   "metrix",
		Short: "Distributed deep metric learning: train, evaluate and export embedding networks",
		Long: `metrix trains embedding networks with the Metrix mixup losses ("It Takes Two to Tango: Mixup for
Deep Metric Learning", ICLR 2022) on one machine or many. The result of a run depends on
its recipe and seed alone. It is the same for any number of workers, also if workers crash, join or leave, or if
the run is stopped and resumed.

Start with a folder of images:

  metrix embed facebook/dinov2-small photos --out photos.npy    # a published network finds similar images
  metrix serve facebook/dinov2-small --index photos.npy         # a page to search them by picture
  metrix train photos                                           # a network that knows your classes`,
		Version:           cli.Version(),
		CompletionOptions: cobra.CompletionOptions{HiddenDefaultCmd: true},
	}
	root.AddCommand(newTrain(), newSweep(), newCompare(), newEval(), newExport(), newEmbed(), newSearch(), newServe(), newAudit(),
		newData(), newJob(), newFetch(), newStatus(), newRuns(), newCoordinators(), newCerts(), newDoctor(), NewWorker())
	root.AddCommand(&cobra.Command{
		Use: "version", Short: "Print the version of this program", Args: cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) { fmt.Fprintln(cmd.OutOrStdout(), "metrix", cli.Version()) },
	})
	addRecipeHelp(root)
	suggestFlags(root)
	return root
}
