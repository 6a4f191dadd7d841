package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/eval/split"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/internal/message/storedtext"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/recipe"
)

// newCompare builds the command metrix compare.
func newCompare() *cobra.Command {
	var page, out string // the file of the HTML page, and the folder of the table's files
	var asJSON, verbose bool
	cmd := &cobra.Command{
		Use:   "compare RUN...",
		Short: "Compare runs: recipe differences, scores with standard errors, curves, neighbours",
		Long: `compare prints the recipe keys in which runs differ and their scores, and writes a page that adds their curves and
sample neighbours. RUN is the output folder of a finished or unfinished run.

The scores are those of each run's final model on the test images, from before any refit. Without test scores, they are
validation scores. Where the runs validate, their validation Recall@1 chooses the best row. A winner needs two standard errors.
A terminal shows the main columns. --verbose, piped output and the page have all of them, and --out writes them as
Markdown, CSV and LaTeX.

Finished runs on the same data that differ only in their seed share a row, with the mean and standard deviation over the
seeds. A single run shows the standard error over its queries, which does not include the variance between seeds.
If the data differs, a note says which images were added, removed or relabelled.

Rows that were scored on the same queries as the first one show their difference from it, with a paired standard error
that is clustered by class.`,
		Example: `  metrix compare runs/photos runs/photos-2 --page photos.html
  metrix compare runs/photos runs/photos-2 --out tables`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			runs, err := report.ReadAll(cmd.Context(), args)
			if err != nil {
				return cli.Usage(err)
			}
			if err := identifyData(cmd.Context(), runs); err != nil {
				return err
			}
			// GroupSeeds makes one row of the runs that differ only in their seed. It needs the Data that identifyData has set.
			table := report.Tabulate(report.GroupSeeds(runs))
			table.AddErrorBars()
			if out != "" {
				if err := table.SaveDocuments(out); err != nil {
					return cli.Usage(fmt.Errorf("%w; choose another folder with --out", err))
				}
			}
			// The Python package gets the table instead of any output; Announce reports whether it has sent it there.
			// If the table cannot be encoded, printJSON reports the error.
			if text, err := json.Marshal(table); err == nil && cli.Announce("table", string(text)) {
				return nil
			}
			if asJSON {
				return printJSON(cmd.OutOrStdout(), table)
			}
			return showComparison(newPrinter(cmd, false).fitToScreen(verbose), runs, table, page, out)
		},
	}
	cmd.Flags().StringVar(&page, "page", "compare.html", "file of the page")
	cmd.Flags().StringVar(&out, "out", "", "write table.md, table.csv and table.tex to this `folder`")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the scores as one JSON object and write no page")
	verboseFlag(cmd.Flags(), &verbose)
	return cmd
}

// showComparison writes the page of a table, and shows the table, even if the page cannot be written. page is the path of the page. out
// is the folder in which the table has been saved, or empty.
func showComparison(view output.Renderer, runs []report.StoredRun, table *report.Table, page, out string) error {
	ranking := table.Ranking()
	// The keys in which the recipes differ come first, and then the scores. Ranking is the table as the commands show it.
	lines := append(differenceLines(runs), rankingLines(ranking)...)
	if err := table.WritePage(page, runs); err != nil {
		return errors.Join(view.Show(lines...), fmt.Errorf("the page could not be written: %w; choose another file with --page", err))
	}
	lines.Add(output.Field("page", page).In(output.Files))
	if out != "" {
		lines.Add(output.Field("table", report.TableFile(out, "md")+alsoCSVAndLaTeX).In(output.Files))
	}
	lines.Add(output.Conclusion(ranking.Verdict))
	return view.Show(lines...)
}

// identifyData sets three fields of each run. Data numbers its dataset, such as "#2", so that runs on the same data have the same
// number. Validates says whether it has validation images. Warnings says what limits the comparison, such as a dataset that differs
// from the first one.
func identifyData(ctx context.Context, runs []report.StoredRun) (err error) {
	// A run's inventory is the record of its dataset that it has stored. It is nil if the run has none.
	inventories := make([]*split.Inventory, len(runs))
	for i, r := range runs {
		if inventories[i], err = split.ReadInventory(ctx, r.Folder()); err != nil {
			return err
		}
	}
	datasetNumbers := map[int]int{} // number of each dataset, by the index of the first run that has it
	// The datasets are compared with that of the first run that has an inventory.
	reference := slices.IndexFunc(inventories, func(v *split.Inventory) bool { return v != nil })
	// Distinguish gives, for each run, the index of the first run with the same data.
	for i, firstWithSameData := range split.Distinguish(inventories) {
		r, inventory := &runs[i], inventories[i]
		// The recipe is consulted too, since a run may lack an inventory. The methods of a nil inventory may be called.
		asksForValidation := r.Recipe.Data.Validation > 0 && r.Recipe.Data.Protocol != recipe.ProtocolTrain
		r.Validates = inventory.Validates() || asksForValidation
		// Of the warnings about the run's test, only those are shown that say its scores cannot be compared with others.
		r.Warnings = storedtext.With(event.NotComparable, r.TestWarnings())
		// Unchecked is a clause that says what the run has not recorded, and what therefore cannot be compared.
		if clause := inventory.Unchecked(); clause != "" && len(runs) > 1 {
			r.Warnings = append(r.Warnings, "a run "+clause)
		}
		if inventory == nil {
			r.Data = "unknown"
			continue
		}
		if firstWithSameData == i {
			datasetNumbers[i] = len(datasetNumbers) + 1
		}
		r.Data = fmt.Sprint("#", datasetNumbers[firstWithSameData])
		if firstWithSameData != reference {
			changes := inventories[reference].Diff(inventories[firstWithSameData])
			r.Warnings = append(r.Warnings, fmt.Sprintf("its dataset differs from that of %s: %v", runs[reference].Name, changes))
		}
	}
	return nil
}
