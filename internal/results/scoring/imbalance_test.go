package scoring

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/retrieval"
)

func TestTheMeanOverClassesIsNamedWhereItDiffers(t *testing.T) {
	of := func(mean, largest float64) string {
		return Imbalance(&retrieval.Metrics{Recall: []retrieval.RecallAt{{K: 1, Value: 0.5}}, MacroRecall: mean, Classes: 24, LargestClass: largest}, "queries")
	}
	require.Empty(t, of(0.48, 0.3))
	require.Contains(t, of(0.2, 0.3), "is 20.0, against 50.0")
	require.Contains(t, of(0.6, 0.3), "is 60.0, against 50.0")
	require.Contains(t, of(0.48, 0.8), "one class has 80 %")
}
