package app

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/embeddings/serve"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/usertext"
)

// searchOptions are the flags of metrix search.
type searchOptions struct {
	encoding
	index, page string
	top         int
	json        bool
}

func newSearch() *cobra.Command {
	o := searchOptions{top: serve.DefaultTop}
	cmd := &cobra.Command{
		Use:   "search CHECKPOINT --index FILE IMAGE...",
		Short: "Find the nearest neighbours of an image",
		Long: `search embeds each query image and lists its nearest neighbours in an index that metrix embed wrote with the same
model. The search is exact, by cosine similarity.

If the index has labels, it also predicts the class by the model's rule (eval.prediction), or "unknown" if the
similarity is below the model's threshold. --top does not change the prediction.`,
		Example: "  metrix search facebook/dinov2-small --index photos.npy shoe.jpg --page similar.html",
		Args:    ordered(cobra.MinimumNArgs(2)),
		RunE:    cli.Interruptible(func(cmd *cobra.Command, args []string) error { return o.search(cmd, args[0], args[1:]) }),
	}
	f := cmd.Flags()
	f.StringVar(&o.index, "index", "", indexUsage)
	f.Func("top", "`number` of images to find (default 10)", cli.Positive(&o.top))
	f.StringVar(&o.page, "page", "", "also write an HTML page with thumbnails to this file")
	f.BoolVar(&o.json, "json", false, "print one JSON object")
	o.flags(f)
	o.thresholdFlag(f)
	_ = cmd.MarkFlagRequired("index") // the flag exists
	return cmd
}

// indexUsage describes --index.
const indexUsage = "file of embeddings to search in, written by metrix embed (required)"

func (o *searchOptions) search(cmd *cobra.Command, folder string, files []string) error {
	ctx := cmd.Context()
	e, index, err := o.openIndex(ctx, cmd, folder, o.index)
	if err != nil {
		return err
	}
	defer e.Close()
	warn(cmd, index.Outdated(o.index))
	x := make([]float32, len(files)*e.Dim)
	err = e.Embed(ctx, x, len(files), func(_ context.Context, pixels []float32, i int) error {
		data, err := os.ReadFile(files[i])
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
	r.Results, err = serve.NewIndex(index, e.Recipe.Eval.Prediction).Search(ctx, x, o.top, o.threads)
	if err != nil {
		return err
	}
	for i, file := range files {
		r.Results[i].Picture = file
		r.Results[i].Prediction.Decide(e.Threshold)
	}
	if o.page != "" {
		if err := r.WritePage(o.page, index); err != nil {
			return err
		}
	}
	if o.json {
		return printJSON(cmd.OutOrStdout(), r)
	}
	if err := printResults(cmd.OutOrStdout(), r); err != nil {
		return err
	}
	newPrinter(cmd, false).next("serve", folder, "--index", o.index)
	return nil
}

func printResults(out io.Writer, r serve.Results) error {
	fmt.Fprintf(out, "%d images in %s\n", r.Images, r.Root)
	for _, f := range r.Results {
		rows := [][]string{{f.Picture, "similarity", "class"}}
		for _, h := range f.Hits {
			rows = append(rows, []string{h.Path, strconv.FormatFloat(float64(h.Similarity), 'f', 3, 32), h.Label})
		}
		if err := report.Print(out, rows); err != nil {
			return err
		}
		if f.Prediction != nil {
			fmt.Fprintf(out, "  %s\n", usertext.Line(f.Prediction.String()))
		}
	}
	return nil
}
