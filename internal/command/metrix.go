package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
)

// NewMetrix returns the root command metrix, with all its subcommands.
func NewMetrix() *cobra.Command {
	root := &cobra.Command{
		Use:   "metrix",
		Short: "Distributed deep metric learning: train, evaluate and export embedding models",
		Long: `metrix trains image embedding models: distributed, fault-tolerant deep metric learning with the
Metrix mixup losses (ICLR 2022). Training is bitwise reproducible for any number of workers.

Start with a folder of images that has a subfolder for each class:

  metrix train photos                                # train a head on a frozen pretrained backbone
  metrix embed runs/photos photos --out photos.npy   # index the images
  metrix serve runs/photos --index photos.npy        # search by image in a browser

Without images, 'metrix train demo' generates some.`,
		Version:           cli.Version(),
		CompletionOptions: cobra.CompletionOptions{HiddenDefaultCmd: true},
	}
	addGroups(root, []commandGroup{
		{"Train", []*cobra.Command{newTrain(), newSweep(), newStatus()}},
		{"Evaluate", []*cobra.Command{newEval(), newCompare()}},
		{"Use a model", []*cobra.Command{newEmbed(), newSearch(), newServe(), newExport()}},
		{"Prepare data", []*cobra.Command{newData(), newAudit()}},
		{"Run on a cluster", []*cobra.Command{newJob(), newFetch(), NewWorker(), newRuns(), newCoordinators(), newCerts()}},
	})
	root.AddCommand(newDoctor(), &cobra.Command{
		Use: "version", Short: "Print the version of this program", Args: cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) { fmt.Fprintln(cmd.OutOrStdout(), "metrix", cli.Version()) },
	})
	// These calls adjust the subcommands, so they come after all have been added.
	groupFlags(root)
	addRecipeHelp(root)
	suggestFlags(root)
	refuseBuckets(root)
	outliveReaders(root)
	return root
}
