package command

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/serve"
)

// searchOptions are the flags of metrix search.
type searchOptions struct {
	encoding           // the flags that all commands that embed images share, such as --engine and --threshold
	index, page string // the files of --index and --page
	query       serve.Query
	json        bool
}

func newSearch() *cobra.Command {
	o := searchOptions{query: serve.Query{Top: serve.DefaultTop}}
	cmd := &cobra.Command{
		Use:   "search CHECKPOINT --index FILE IMAGE...",
		Short: "Find the nearest neighbours of an image",
		Long: `search embeds each query image and lists its nearest neighbours in an index that metrix embed wrote with the same
model. The search is exact, by cosine similarity.

If the index has labels, it also predicts the class by the model's rule (eval.prediction), or "unknown" if the
similarity is below the model's threshold. --top and --group-by do not change the prediction.

Hits have the other columns of the table that was indexed. A row passes the filters if it has one of the given values in
every column that they name. Values are compared as text. Only such rows count for the prediction (docs/guides/serve.md).`,
		Example: `  metrix search facebook/dinov2-small --index photos.npy shoe.jpg --page similar.html
  metrix search runs/shop --index shop.npy shoe.jpg --filter category=boots --group-by class`,
		// ordered also checks that the model comes before the images.
		Args: ordered(cobra.MinimumNArgs(2)),
		RunE: cli.Interruptible(func(cmd *cobra.Command, args []string) error { return o.search(cmd, args[0], args[1:]) }),
	}
	f := cmd.Flags()
	f.StringVar(&o.index, "index", "", indexUsage)
	f.Func("top", "`number` of images to find (default 10)", cli.Positive(&o.query.Top))
	f.StringArrayVar(&o.query.Classes, "class", nil, "search only in the class with this `name`; repeat it for several")
	f.StringArrayVar(&o.query.Filters, "filter", nil, "search only in the rows with `COLUMN=VALUE`; repeat it for more values or columns")
	f.StringVar(&o.query.GroupBy, "group-by", "", "list only the best hit of each value of this `column`; class gives one hit per class")
	f.StringVar(&o.page, "page", "", "also write an HTML page with thumbnails to this file")
	f.BoolVar(&o.json, "json", false, "print one JSON object")
	o.flags(f)
	o.thresholdFlag(f)
	_ = cmd.MarkFlagRequired("index") // the flag exists
	return cmd
}

// indexUsage describes --index.
const indexUsage = "file of embeddings to search in, written by metrix embed (required)"

// search embeds the query images in files with a model, finds their neighbours in the index, and prints them.
func (o *searchOptions) search(cmd *cobra.Command, model string, files []string) error {
	ctx := cmd.Context()
	e, index, err := o.openIndex(ctx, cmd, model, o.index)
	if err != nil {
		return err
	}
	defer e.Close()
	// Outdated and SimilarLabels return a note for the user, or "", for which inform prints nothing.
	inform(cmd, index.Outdated(o.index))
	searchable := serve.NewIndex(index, e.Recipe.Eval.Prediction)
	inform(cmd, searchable.SimilarLabels())
	if err := searchable.CheckThreshold(o.threshold); err != nil {
		return err
	}
	embeddings := make([]float32, len(files)*e.Dim)
	err = e.Embed(ctx, embeddings, len(files), func(_ context.Context, pixels []float32, i int) error {
		data, err := serve.ReadQuery(files[i])
		if err != nil {
			return cli.Usage(err)
		}
		if err := e.Prepare(pixels, data); err != nil {
			return cli.Usage(fmt.Errorf("%s cannot be used: %w", files[i], err))
		}
		return nil
	})
	if err != nil {
		return err
	}
	r := serve.Results{Index: o.index, Images: index.Len(), Root: index.Root}
	r.Results, err = searchable.Find(ctx, embeddings, o.query, o.threads)
	if err != nil {
		return err
	}
	for i, file := range files {
		r.Results[i].Picture = file
		r.Results[i].Prediction.Decide(e.Threshold) // sets the class, unless the similarity is below the threshold
	}
	if o.page != "" {
		if err := r.WritePage(o.page, index); err != nil {
			return err
		}
	}
	if o.json {
		return printJSON(cmd.OutOrStdout(), r)
	}
	const toStderr, verbose = false, false
	view := newPrinter(cmd, toStderr).fitToScreen(verbose)
	for _, lines := range searchReport(r, searchable.ColumnNames(), o.query) {
		if err := view.Show(lines...); err != nil {
			return err
		}
	}
	// The last line suggests the command to run next.
	return view.Show(view.next("serve", model, "--index", o.index))
}
