package worker

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/models/trained"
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
		require.ErrorIs(t, err, trained.ErrPretrained)
		s, err := c.client.Status(context.Background())
		require.NoError(t, err)
		require.Equal(t, phase, s.Runs[0].Phase, path)
	}
}

func TestProxiesAreKeptForTheSameClassesAndLoss(t *testing.T) {
	t.Parallel()
	set := []string{"loss={form: proxy_anchor}", "mix.level=none"}
	parent := newTestTrainer(t, t.TempDir(), set...)
	want := stateOf(t, parent).Proxies
	want[0] = 7
	set = append(set, "model.pretrained="+store(t, parent, 1))
	renamed := *parent.classes
	renamed.Classes = append([]string{"another"}, renamed.Classes[1:]...)
	parent.classes, parent.cfg.Out = &renamed, t.TempDir()
	for change, kept := range map[string]bool{
		"seed=9": true, "loss={form: arcface}": false, "model.dim=6": false, "model.pretrained=" + store(t, parent, 1): false,
	} {
		got := stateOf(t, newTestTrainer(t, t.TempDir(), append(set, change)...)).Proxies
		require.Equal(t, kept, slices.Equal(want, got), change)
		require.Equal(t, kept, got[0] == 7, change)
	}
}
