package step

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/metrix"
)

// A Ring with only the methods of the interface gives the same bits as one that has AllReduce.
func TestRingWithoutAllReduce(t *testing.T) {
	train := func(c Config, wrap func(Ring) Ring) [][]float32 {
		var workers sync.WaitGroup
		var last *Trainer
		for _, place := range places(t, 1, 3) {
			tr := open(t, c)
			last, place.Ring = tr, wrap(place.Ring)
			workers.Go(func() {
				_, err := tr.Step(t.Context(), place, batch(place, 0))
				assert.NoError(t, err)
			})
		}
		workers.Wait()
		state, err := last.State()
		require.NoError(t, err)
		return state.Blocks()
	}
	for _, short := range []bool{false, true} {
		c := testConfig(t, metrix.LevelEmbed, func(c *Config) { c.Short = short })
		require.Equal(t, train(c, func(r Ring) Ring { return r }), train(c, func(r Ring) Ring { return struct{ Ring }{r} }))
	}
}

func TestEvenPartsCoverAllValuesInWholeBlocks(t *testing.T) {
	for world := 1; world <= 4; world++ {
		for _, n := range []int{0, 1, exact.Block - 1, exact.Block, exact.Block + 1, 7*exact.Block + 1} {
			end := 0
			for _, part := range (&Place{World: world}).evenParts(n) {
				require.True(t, end%exact.Block == 0 || part == 0, "%d values on %d ranks", n, world)
				require.Less(t, part, n/world+2*exact.Block)
				end += part
			}
			require.Equal(t, n, end, "%d ranks", world)
		}
	}
}
