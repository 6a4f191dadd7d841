package job

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/event"
	"github.com/metrixml/metrix/internal/networks/trained"
	"github.com/metrixml/metrix/internal/results/rundir"
)

// DeliverOverrides gives the model of the finished run at an address the keys of eval that the request has now. A resumed run does not
// write its best checkpoint again, so that can be from before they were changed.
func (q Request) DeliverOverrides(ctx context.Context, out string, result *rundir.Result) error {
	if result == nil || result.Best == nil || !result.Finished {
		return nil
	}
	if q.Say != nil && q.Recipe.Eval.Geometry == "yes" && result.Final != nil && result.Final.Geometry == nil {
		q.Say("Note: eval.geometry has no effect, since the run had no evaluation left; `metrix eval --geometry` measures a finished model.")
	}
	var threshold *float64
	if stated := q.Recipe.Eval.Threshold; stated != 0 {
		threshold = &stated
	} else if calibrated := result.Best.Threshold; calibrated != nil {
		threshold = &calibrated.Threshold
	}
	overridden := slices.ContainsFunc(q.Set, func(setting string) bool { return strings.HasPrefix(setting, "eval.threshold=") })
	n, err := trained.Open(ctx, out, nil)
	if err == nil {
		err = n.Follow(ctx, threshold, overridden, q.Recipe.Eval.Recall)
	}
	if err != nil {
		return fmt.Errorf("the run is finished, but eval.threshold and eval.recall cannot be stored in its model: %w", err)
	}
	if stored := n.Threshold(); stored != nil && n.ThresholdIsNewer() {
		q.tell(event.Event{Topic: "threshold", Prefix: "Note: "},
			fmt.Sprintf("search and serve use %.4f, which metrix eval --calibrate has stored, instead of the run's own threshold", *stored))
	}
	return nil
}
