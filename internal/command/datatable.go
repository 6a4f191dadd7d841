package command

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/storage/disk"
)

func newDataTable() *cobra.Command {
	var reading dataset.Reading
	var out string
	cmd := &cobra.Command{
		Use: "table DIR --out FILE.csv", SuggestFor: []string{"csv", "export"},
		Short: "List all images in a table, to edit and train on",
		Long: `Lists every image of a folder, its archives and its shards, whatever their layout. Images have the label and the split that
metrix reads for them. Those that a run leaves out have yes in the column left_out; clear that cell to use one. Edit the
table, and give it in place of the folder.`,
		Example: "  metrix data table photos --out all.csv",
		Args:    cobra.ExactArgs(1),
	}
	readingFlags(cmd.Flags(), &reading)
	cmd.Flags().StringVar(&out, "out", "", "table to write, `FILE.csv` (required)")
	_ = cmd.MarkFlagRequired("out") // The flag exists.
	cmd.RunE = cli.Interruptible(func(cmd *cobra.Command, args []string) error {
		var notes []string
		err := writeNewTable(out, func() (table []byte, err error) {
			table, notes, err = reading.Table(watching(cmd), args[0])
			return table, err
		})
		if err != nil {
			return cli.Usage(err)
		}
		view := newPrinter(cmd, false)
		for _, note := range notes {
			view.events().Detailf("%s", note)
		}
		view.events().Detailf("edit %s, and then: metrix train %s", out, quote(out))
		return nil
	})
	return cmd
}

// writeNewTable writes a table to a new file. It refuses an existing file, which the user may have edited.
func writeNewTable(file string, contents func() ([]byte, error)) error {
	release, err := disk.Claim(file)
	if err != nil {
		return err
	}
	defer release()
	if _, err := os.Lstat(file); err == nil {
		return fmt.Errorf("%s exists; choose another name with --out, or delete it", file)
	}
	table, err := contents()
	if err != nil {
		return err
	}
	return disk.WriteFile(file, table)
}
