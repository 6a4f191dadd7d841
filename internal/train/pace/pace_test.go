package pace

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gorgonia"
	"github.com/metrixml/metrix/recipe"
)

func probe(t *testing.T, norm string, mode engine.Mode, rows, shards int) Probe {
	t.Helper()
	r, err := recipe.Parse("tiny", []byte("{data: {size: 16}, model: {arch: conv4, width: 8, dim: 8}}"), []string{"model.norm=" + norm})
	require.NoError(t, err)
	network, err := r.NewNetwork()
	require.NoError(t, err)
	return Probe{Engine: gorgonia.New(), Network: network, Mode: mode, Threads: 1, Rows: rows, Shards: shards}
}

func TestCachedFeaturesNeedOnlyTheForwardPass(t *testing.T) {
	pace, err := probe(t, "group", engine.Eval, 4, 1).Measure()
	require.NoError(t, err)
	require.Positive(t, pace.Embedded)
	require.Equal(t, Pace{Embedded: pace.Embedded}, pace)
}

func TestEveryKindOfStepIsMeasured(t *testing.T) {
	for name, p := range map[string]Probe{
		"one shard":         probe(t, "group", engine.Train, 16, 1),
		"several shards":    probe(t, "group", engine.Train, 16, 4),
		"the fewest rows":   probe(t, "batch", engine.Train, 2, 1),
		"frozen batch norm": probe(t, "batch", engine.Frozen, 16, 2),
	} {
		pace, err := p.Measure()
		require.NoError(t, err, name)
		require.Positive(t, pace.Trained, name)
		require.Positive(t, pace.Update, name)
	}
}
