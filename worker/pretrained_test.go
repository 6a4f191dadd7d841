package worker

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
)

// Weights that one machine cannot read are its own trouble. Weights that do not fit the network end the run for all.
func TestWeightsThatCannotBeTaken(t *testing.T) {
	t.Parallel()
	weights := store(t, newTestTrainer(t, t.TempDir()), 1)
	for path, phase := range map[string]api.Phase{t.TempDir() + "/missing.safetensors": api.Waiting, weights: api.Failed} {
		r := parse(t, "model.width=16", "model.pretrained="+path)
		c := newCluster(t, 1, patient)
		c.create("run", r, 1)
		_, err := Run(context.Background(), c.config("run", "w0", r, t.TempDir()))
		require.ErrorIs(t, err, ErrPretrained)
		s, err := c.client.Status(context.Background())
		require.NoError(t, err)
		require.Equal(t, phase, s.Runs[0].Phase, path)
	}
}
