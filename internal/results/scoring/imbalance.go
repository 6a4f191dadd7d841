package scoring

import (
	"fmt"
	"math"

	"github.com/metrixml/metrix/retrieval"
)

// clearDifference is how far Recall@1 must be from its mean over classes for both to be printed.
const clearDifference = 0.05

// Imbalance returns a clause with the mean over classes of Recall@1, if large classes decide the score. Otherwise it is empty.
// queries names what m has scored.
func Imbalance(m *retrieval.Metrics, queries string) string {
	if m == nil || m.Classes < 2 {
		return ""
	}
	mean := fmt.Sprintf("the mean over classes of Recall@1 is %.1f", 100*m.MacroRecall)
	switch {
	// One class has more than half of the queries, and more than one and a half times an equal share.
	case m.LargestClass > max(0.5, 1.5/float64(m.Classes)):
		return fmt.Sprintf("one class has %.0f %% of the %s; %s", 100*m.LargestClass, queries, mean)
	case len(m.Recall) > 0 && m.Recall[0].K == 1 && math.Abs(m.Recall[0].Value-m.MacroRecall) >= clearDifference:
		return fmt.Sprintf("large classes outweigh the others among the %s; %s, against %.1f over queries", queries, mean, 100*m.Recall[0].Value)
	}
	return ""
}
