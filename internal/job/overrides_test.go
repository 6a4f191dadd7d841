package job

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/results/scoring"
)

// A worker that has only joined a run has no recipe of its own.
func TestOverridesAreDeliveredWithoutARecipe(t *testing.T) {
	finished := &scoring.Result{Finished: true, Best: new(scoring.Evaluation)}
	err := Request{}.DeliverOverrides(t.Context(), t.TempDir(), finished)
	require.ErrorContains(t, err, "cannot be stored in its model", "it gets as far as opening the model, which this folder lacks")
}
