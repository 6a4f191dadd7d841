package step

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

func withLoss(t *testing.T, name string) func(*Config) {
	form, err := metrix.NewForm(name, nil)
	require.NoError(t, err)
	return func(c *Config) { c.Loss = form }
}

// Without mixed images or feature maps, a step has the same bits whether or not it is fused, for any workers and devices.
func TestAFusedLossOnXLAHasTheBitsOfTheHostsPath(t *testing.T) {
	testenv.Long(t)
	one, three := onXLA(t, 1), onXLA(t, 3)
	for name, c := range map[string]Config{
		"the default of fine-tuning": testConfig(t, metrix.LevelNone, transformer, withLoss(t, "supcon")),
		"live batch norm, a memory":  testConfig(t, metrix.LevelEmbed, frozen(), func(c *Config) { c.Memory.Size = 20 }),
		"proxies, one shard":         testConfig(t, metrix.LevelNone, withLoss(t, "arcface"), func(c *Config) { c.LossShards, c.Short = 1, true }),
		"non-zero terms":             testConfig(t, metrix.LevelNone, withLoss(t, "contrastive_euclidean"), func(c *Config) { c.Schedule.HeadOnlyEpochs = 0.2 }),
	} {
		t.Run(name, func(t *testing.T) {
			want, _ := cluster{one, 0, []int{testShards}}.train(t, c)
			for _, x := range []cluster{{one, 99, []int{testShards}}, {three, 99, []int{testShards}}, {three, 99, []int{1, 3}}, {one, 99, []int{3, 1}}} {
				got, done := x.train(t, c)
				require.EqualValues(t, testSteps*len(x.shards), done.fused.Load(), "%+v", x)
				require.Equal(t, want, got, "%+v", x)
			}
		})
	}
}

func TestAFusedLossOnXLAStillInspectsTheEmbeddings(t *testing.T) {
	c := testConfig(t, metrix.LevelNone, func(c *Config) { c.Engine = onXLA(t, 1) })
	tr, unfused, place := open(t, c), open(t, c), places(t, testShards)[0]
	unfused.devices = nil
	want, err := unfused.Step(t.Context(), place, batch(place, 0))
	require.NoError(t, err)
	got, err := tr.Step(t.Context(), place, batch(place, 0))
	require.NoError(t, err)
	require.NotZero(t, got.Similarity)
	require.Equal(t, want, got)

	state, err := tr.State()
	require.NoError(t, err)
	tr.blocks.Head.Of(state.Params)[0] = float32(math.NaN())
	tr.Written()
	_, err = tr.Step(t.Context(), place, batch(place, 1))
	require.ErrorIs(t, err, ErrDiverged)
}

// updatedOnHost leaves the update of an engine's replicas to the host.
type updatedOnHost struct{ engine.Engine }

func (e updatedOnHost) Open(c engine.Config) (engine.Replica, error) {
	c.Training.Constrain = func([]float32) error { return nil }
	return e.Engine.Open(c)
}

// A device has no sums, moments or EMA of frozen weights, and makes the host's update all the same.
func TestFrozenWeightsOnXLA(t *testing.T) {
	testenv.Long(t)
	one, three := onXLA(t, 1), onXLA(t, 3)
	everyOther := func(c *Config) {
		c.Average, c.Schedule.HeadOnlyEpochs = 0.9, 0.2
		c.Rate = func(p model.Param) float64 {
			if p.Stage == model.Backbone && len(p.Shape) > 1 {
				return 0
			}
			return 1
		}
	}
	for name, c := range map[string]Config{
		"the first layers":    testConfig(t, metrix.LevelNone, frozen("1", "2"), withLoss(t, "arcface")),
		"between trained":     testConfig(t, metrix.LevelNone, everyOther),
		"compressed gradient": testConfig(t, metrix.LevelNone, everyOther, func(c *Config) { c.Short = true }),
	} {
		t.Run(name, func(t *testing.T) {
			want, _ := cluster{updatedOnHost{one}, 0, []int{testShards}}.train(t, c)
			for _, x := range []cluster{{one, 99, []int{testShards}}, {three, 99, []int{testShards}}, {three, 99, []int{1, 3}}, {one, 99, []int{3, 1}}} {
				got, _ := x.train(t, c)
				require.Equal(t, want, got, "%+v", x)
			}
		})
	}
}
