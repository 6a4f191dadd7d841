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
		Short: "Distributed deep metric learning: train, evaluate and export embedding models",
		Long: `metrix is distributed, fault-tolerant deep metric learning, with the Metrix mixup losses ("It Takes Two to Tango:
Mixup for Deep Metric Learning", ICLR 2022). Training is bitwise reproducible: the result depends only on the recipe
and seed, for any number of workers, and across crashes and resumes.

Start with a folder of images:

  metrix embed facebook/dinov2-small photos --out photos.npy    # embed with a pretrained model
  metrix serve facebook/dinov2-small --index photos.npy         # search by image in a browser
  metrix train photos                                           # fine-tune on your classes`,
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
