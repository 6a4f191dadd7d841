package step

import (
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/multidevice"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/metrix"
)

func withProxies(name string, params map[string]float64) func(*Config) {
	return func(c *Config) {
		c.Loss, _ = metrix.NewForm(name, params)
		c.Loss.Float32 = true
		c.Mix.Pairs = "positive_negative"
	}
}

// requirePasses trains with the gradient cache, which must give the wanted state in so many forward passes a step.
func requirePasses(t *testing.T, x cluster, c Config, want []float32, passes int) {
	t.Helper()
	c.GradientCache, c.Scratch = true, t.TempDir()
	got, done := x.train(t, c)
	require.Equal(t, want, got, "%+v", x)
	require.EqualValues(t, testSteps*passes, done.forwards.Load(), "%+v", x)
}

func TestTheHostRepeatsOnlyTheForwardPassesThatItMust(t *testing.T) {
	arcFace := withProxies("arcface", map[string]float64{"average_mixes": 1})
	for name, test := range map[string]struct {
		c       Config
		repeats bool
	}{
		"arcface":        {testConfig(t, metrix.LevelNone, arcFace), false},
		"mixed":          {testConfig(t, metrix.LevelEmbed, arcFace, func(c *Config) { c.Short = true }), false},
		"proxy_nca":      {testConfig(t, metrix.LevelNone, withProxies("proxy_nca", nil)), false},
		"one loss shard": {testConfig(t, metrix.LevelNone, arcFace, func(c *Config) { c.LossShards = 1 }), true},
		"pairs":          {testConfig(t, metrix.LevelEmbed), true},
	} {
		t.Run(name, func(t *testing.T) {
			want, _ := cluster{test.c.Engine, 0, []int{testShards}}.train(t, test.c)
			for _, shards := range [][]int{{testShards}, {1, 3}} {
				passes := testShards
				if test.repeats {
					passes += testShards - len(shards) // each worker keeps its last shard
				}
				requirePasses(t, cluster{test.c.Engine, 0, shards}, test.c, want, passes)
			}
		})
	}
}

func TestAcceleratorsRepeatOnlyTheForwardPassesThatTheyMust(t *testing.T) {
	testenv.LongConcurrent(t)
	one, three := onXLA(t, 1), onXLA(t, 3)
	all := []int{testShards}
	c := testConfig(t, metrix.LevelEmbed, withProxies("arcface", map[string]float64{"average_mixes": 1}))
	want, _ := cluster{one, 99, all}.train(t, c)
	requirePasses(t, cluster{one, 1, all}, c, want, testShards)
	requirePasses(t, cluster{three, 1, all}, c, want, testShards)
	requirePasses(t, cluster{one, 1, []int{3, 1}}, c, want, 3) // the second worker fuses its step, whose pass is not counted

	c = testConfig(t, metrix.LevelNone)
	want, _ = cluster{one, 99, all}.train(t, c)
	for room := 1; room < testShards; room++ {
		requirePasses(t, cluster{one, room, all}, c, want, 2*testShards-room)
	}
}

// overflowing spoils the embeddings of the first own shard.
type overflowing struct{ engine.Replica }

func (o overflowing) Forward(x engine.Input, n int, opt engine.Forward) (engine.Tape, error) {
	tape, err := o.Replica.Forward(x, n, opt)
	if err == nil && opt.Shard == 0 {
		tape.Embeddings()[0] = float32(math.NaN())
	}
	return tape, err
}

func TestAllWorkersSeeThatAnEarlyShardHasDiverged(t *testing.T) {
	c := testConfig(t, metrix.LevelNone, withProxies("arcface", nil))
	c.GradientCache, c.Scratch = true, t.TempDir()
	var workers sync.WaitGroup
	for rank, place := range places(t, 3, 1) {
		tr := open(t, c)
		if rank == 0 {
			tr.replica = overflowing{tr.replica}
		}
		workers.Go(func() {
			_, err := tr.Step(t.Context(), place, batch(place, 0))
			assert.ErrorIs(t, err, ErrDiverged, "rank %d", rank)
		})
	}
	workers.Wait()
}

func TestShardsFinishEarlyOnlyInPlaceOfTheGradientCache(t *testing.T) {
	for i, test := range []struct {
		cache          bool
		headOnlyEpochs float64
		devices, early int
	}{{true, 0, 1, 3}, {true, 0, 3, 3}, {true, 0, 2, 2}, {false, 0, 1, 0}, {true, 1, 1, 0}} {
		c := testConfig(t, metrix.LevelNone, withProxies("arcface", nil))
		c.Schedule.HeadOnlyEpochs = test.headOnlyEpochs
		want := stepped(t, open(t, c), 0, 1)
		c.GradientCache = test.cache
		c.Engine = multidevice.Of(slices.Repeat([]engine.Engine{c.Engine}, test.devices)...)
		tr, place := open(t, c), places(t, testShards)[0]
		require.Equal(t, test.early, tr.newStep(place, batch(place, 0)).early, "case %d", i)
		require.Equal(t, want, stepped(t, tr, 0, 1), "case %d", i)
	}
}
