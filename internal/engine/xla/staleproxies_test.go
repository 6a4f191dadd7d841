package xla

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
)

// Begin leaves the host's sums of the proxies as they are, and a step in which no device computes them adds zeros all the same.
func TestSumsOfProxiesAreClearedOnlyWhenNothingOverwritesThem(t *testing.T) {
	x := openIdleRun(t, 1, 80, true, "sop/proxy_anchor_baseline data.size=32 model.arch=conv4 model.pretrained= model.dim=8")
	r := x.trainer.Replica().(*replica)
	earlier := r.hostSums(r.blocks.Proxies)
	copy(earlier, slices.Repeat([]int64{7}, len(earlier)))

	require.NoError(t, r.Begin(1))
	require.NotContains(t, earlier, int64(0))

	got := slices.Clone(earlier)
	require.NoError(t, r.Reduce(r.blocks.Proxies, func(own engine.Summands) error { return own.Load(got, 0) }))
	require.Equal(t, make([]int64, len(got)), got)
}
