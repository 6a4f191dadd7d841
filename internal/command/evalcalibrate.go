package command

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/models/trained"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/internal/storage/vfs"
)

// calibration returns the threshold that --calibrate would store, with its error rates. The threshold is the value of --threshold,
// or else is calibrated on the searches in rows. An error says why the threshold must not be stored.
func (o *evalOptions) calibration(r *indexReport, rows searchInput) (scoring.Calibration, error) {
	searches := *rows.searches
	// If no query is a real impostor, the searches of queries without their own class stand in for impostors.
	searches.UseStandIns()
	c := scoring.Calibration{
		Queries: vfs.Abs(o.data), Split: r.Split, Index: vfs.Abs(o.index), Rows: rows.gallery.Len(), Simulated: r.simulatesImpostors(),
	}
	if o.threshold != nil {
		c.Errors = *searches.Effect(*o.threshold)
		return c, nil
	}
	// The calibrated threshold rejects at most the share MostLost (a tenth) of the queries that get their right class. It is useless if it
	// accepts more than the share MostAccepted (two thirds) of the impostors.
	threshold, enough := searches.Threshold()
	if !enough {
		return c, fmt.Errorf("only %d queries get their class, too few to calibrate a threshold; give at least %.0f such queries, and better 50",
			searches.Accuracy().Count, 1/evaluate.MostLost)
	}
	c.Errors = *searches.Effect(threshold)
	if accepted := c.Errors.Accepted; accepted.Share() > evaluate.MostAccepted {
		return c, fmt.Errorf("no threshold is stored: the calibrated one, %.4f, would accept %v %s, so the model keeps what it had. "+
			"Train on images like these, or store a threshold that rejects more correct matches with --calibrate --threshold X", threshold, accepted, r.impostorsWord())
	}
	return c, nil
}

// store saves a calibrated threshold in a model, and rewrites the report of the model's run.
func (o *evalOptions) store(ctx context.Context, cmd *cobra.Command, r *indexReport, n *trained.Network, c scoring.Calibration) error {
	if err := n.StoreThreshold(ctx, c); err != nil {
		return fmt.Errorf("the calibrated threshold, %.4f, cannot be stored: %w; pass it to search or serve as --threshold", c.Errors.Threshold, err)
	}
	r.Calibrated = n.Address()
	var err error
	r.Report, err = report.Rewrite(ctx, n.Address())
	if err != nil {
		stderrEvents(cmd).Warnf("the run's report still has the earlier threshold, since it cannot be written: %v", err)
	}
	if c.Errors.Accepted.Share() > evaluate.MostAccepted {
		text := fmt.Sprintf(`the stored threshold accepts %v %s, so do not rely on the answer "unknown"`, c.Errors.Accepted, r.impostorsWord())
		stderrEvents(cmd).Warnf("%s.", text)
		o.announce("warning", text)
	}
	return nil
}

// thresholdOf returns the threshold that a command uses, and its source: --threshold, or else the model. n may be nil.
func (o *encoding) thresholdOf(n *trained.Network) (*float64, *scoring.ThresholdSource) {
	switch {
	// Prediction is the rule that turns a query's neighbours into a class. Without a model, the nearest image decides.
	case o.threshold != nil && n == nil:
		return o.threshold, &scoring.ThresholdSource{From: scoring.FromFlag, Prediction: evaluate.Nearest}
	case o.threshold != nil:
		return o.threshold, &scoring.ThresholdSource{From: scoring.FromFlag, Prediction: n.Recipe.Eval.Prediction}
	case n == nil:
		return nil, nil
	}
	return n.Threshold(), n.ThresholdSource()
}
