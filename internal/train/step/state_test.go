package step

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/run"
)

// stateful are settings that each add something to the state, or to the memory that steps use again.
func stateful(t *testing.T) map[string]Config {
	all := map[string]Config{
		"mixed images":       testConfig(t, metrix.LevelInput, frozen()),
		"mixed feature maps": testConfig(t, metrix.LevelFeature),
		"EMA":                testConfig(t, metrix.LevelNone, frozen(), withLoss(t, "proxy_anchor"), func(c *Config) { c.Average = 0.8 }),
		"memory":             testConfig(t, metrix.LevelEmbed, func(c *Config) { c.Memory.Size = 31 }),
		"sampled proxies":    testConfig(t, metrix.LevelNone, withLoss(t, "arcface"), func(c *Config) { c.SampledClasses = 5 }),
	}
	for name, c := range all {
		c.Engine = newApart(c.Engine)
		all[name] = c
	}
	all["scaled gradients"] = testConfig(t, metrix.LevelNone, scaled, func(c *Config) { c.ClipNorm = 0.01 })
	return all
}

// stepped returns a copy of the state's blocks after the steps from first up to end.
func stepped(t *testing.T, tr *Trainer, first, end run.Step) (blocks [][]float32) {
	t.Helper()
	place := places(t, testShards)[0]
	for at := first; at < end; at++ {
		_, err := tr.Step(t.Context(), place, batch(place, at))
		require.NoError(t, err)
	}
	state, err := tr.State()
	require.NoError(t, err)
	for _, block := range state.Blocks() {
		blocks = append(blocks, slices.Clone(block))
	}
	return blocks
}

// A trainer that has only the blocks of another makes the same next step. So nothing else passes from one step to the next.
func TestTheBlocksOfTheStateAreAllThatAStepInherits(t *testing.T) {
	for name, c := range stateful(t) {
		t.Run(name, func(t *testing.T) {
			first, second := open(t, c), open(t, c)
			saved := stepped(t, first, 0, 2)
			state, err := second.State()
			require.NoError(t, err)
			for i, block := range state.Blocks() {
				copy(block, saved[i])
			}
			second.Written()
			require.Equal(t, stepped(t, first, 2, 3), stepped(t, second, 2, 3))
			want, err := first.State()
			require.NoError(t, err)
			got, err := second.State()
			require.NoError(t, err)
			require.Equal(t, [][]float32{want.Averages, want.ProxyState, want.Clipping}, [][]float32{got.Averages, got.ProxyState, got.Clipping})
		})
	}
}

func TestInitializeForgetsEarlierSteps(t *testing.T) {
	for name, c := range stateful(t) {
		t.Run(name, func(t *testing.T) {
			tr := open(t, c)
			initial := stepped(t, tr, 0, 0)
			want := stepped(t, tr, 0, 2)
			require.NoError(t, tr.Initialize())
			require.Equal(t, initial, stepped(t, tr, 0, 0))
			require.Equal(t, want, stepped(t, tr, 0, 2))
		})
	}
}

func TestProxiesStartWithKaimingsDeviation(t *testing.T) {
	const classes = 800
	proxies := open(t, testConfig(t, metrix.LevelNone, withLoss(t, "proxy_anchor"), func(c *Config) { c.Classes = classes })).proxies()
	length := 0.0
	for _, x := range proxies {
		length = math.Hypot(length, float64(x))
	}
	require.InEpsilon(t, math.Sqrt(2.0/classes), length/math.Sqrt(float64(len(proxies))), 0.05)
}

// Its checkpoints would otherwise have another layout.
func TestASampleOfAllClassesIsNoSample(t *testing.T) {
	c := testConfig(t, metrix.LevelNone, withLoss(t, "arcface"))
	want := stepped(t, open(t, c), 0, 1)
	c.SampledClasses = c.Classes
	require.Equal(t, want, stepped(t, open(t, c), 0, 1))
}
