package command

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/message/progress"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/retrieval"
)

// checkPredictions checks the file of --predictions before any image is embedded. Only an earlier table of predictions may be
// replaced, so that a dataset's table is never overwritten.
func (o *evalOptions) checkPredictions() error {
	const header = "path,label,prediction,"
	if o.predictions == "" {
		return nil
	}
	folder, err := os.Stat(filepath.Dir(o.predictions))
	if err != nil || !folder.IsDir() || !strings.EqualFold(filepath.Ext(o.predictions), ".csv") {
		return fmt.Errorf("--predictions is %s; it must be a .csv file in an existing folder of this machine", o.predictions)
	}
	f, size, err := disk.Open(o.predictions)
	if os.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	begin, err := io.ReadAll(io.LimitReader(f, int64(len(header))))
	if err == nil && size > 0 && !bytes.Equal(begin, []byte(header)) {
		return fmt.Errorf("%s exists, and is no table of predictions; give --predictions another name", o.predictions)
	}
	return err
}

// writePredictions writes the table of --predictions, if that is asked for.
func (o *evalOptions) writePredictions(ctx context.Context, cmd *cobra.Command, rows searchInput, names evaluate.Names) error {
	if o.predictions == "" {
		return nil
	}
	opt := retrieval.Options{Threads: o.threads, Progress: progress.Begin(ctx, "predictions listed", rows.queries.Len())}
	table, err := evaluate.Predictions(ctx, rows.queries, rows.gallery, names, rows.predictionRule, rows.threshold, opt)
	if err != nil {
		return err
	}
	if err := disk.WriteOutputFile(o.predictions, table); err != nil {
		return err
	}
	inform(cmd, "The predictions are in "+o.predictions+".")
	return nil
}
