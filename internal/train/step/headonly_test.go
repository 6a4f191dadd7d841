package step

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
)

// liveHeadOnly trains the head alone in the first two steps, behind live batch norm.
func liveHeadOnly(c *Config) {
	frozen()(c)
	c.Schedule.HeadOnlyEpochs, c.PerEpoch, c.HeadOnlyLive = 1, 2, true
}

// Such a step has the loss and the statistics of one that trains everything, and leaves the backbone's weights alone.
func TestAHeadOnlyStepWithLiveBatchNorm(t *testing.T) {
	for _, level := range []string{metrix.LevelNone, metrix.LevelInput, metrix.LevelFeature} {
		for _, cached := range []bool{false, true} {
			c := testConfig(t, level, liveHeadOnly)
			c.GradientCache, c.Scratch = cached, t.TempDir()
			whole := c
			whole.Schedule.HeadOnlyEpochs = 0
			tr, all, untrained, place := open(t, c), open(t, whole), open(t, c), places(t, testShards)[0]
			got, err := tr.Step(t.Context(), place, batch(place, 0))
			require.NoError(t, err)
			want, err := all.Step(t.Context(), place, batch(place, 0))
			require.NoError(t, err)
			require.Equal(t, want, got, level)
			require.Equal(t, all.blocks.Buffers, tr.blocks.Buffers, level)
			require.NotEqual(t, untrained.blocks.Buffers, tr.blocks.Buffers, level)
			require.Equal(t, tr.blocks.Backbone.Of(untrained.blocks.Weights), tr.blocks.Backbone.Of(tr.blocks.Weights), level)
		}
	}
}

func TestLiveHeadOnlyStepsOnXLAAreTheSameOnAnyDevices(t *testing.T) {
	testenv.Long(t)
	one, three := onXLA(t, 1), onXLA(t, 3)
	c := testConfig(t, metrix.LevelNone, liveHeadOnly, withLoss(t, "arcface"))
	want, _ := cluster{updatedOnHost{one}, 0, []int{testShards}}.train(t, c)
	for _, x := range []cluster{{one, 99, []int{testShards}}, {three, 99, []int{1, 3}}} {
		got, done := x.train(t, c)
		require.NotZero(t, done.fused.Load())
		require.Equal(t, want, got, "%+v", x)
	}
}
