package gradscale

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/exact"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/optim"
)

const weights = 1003 // weights of the backbone

// after returns a backbone, a head and proxies that have had so many updates, and how they train.
func after(t *testing.T, shards int, backbone, head float32) (*engine.Blocks, *engine.Training) {
	b := &engine.Blocks{Layout: engine.Layout{
		Backbone: engine.Part{Hi: weights}, Head: engine.Part{Lo: weights, Hi: weights + 10}, Proxies: engine.Part{Lo: weights + 10, Hi: weights + 20},
	}}
	training := &engine.Training{Shards: shards, Short: true, Scaled: true, Optimizer: optim.DefaultConfig()}
	for _, p := range []engine.Part{b.Backbone, b.Head, b.Proxies} {
		training.Groups = append(training.Groups, optim.Group{Lo: p.Lo, Hi: p.Hi, LRScale: 1})
	}
	var err error
	b.Optimizer, err = optim.New(training.Optimizer, b.Proxies.Hi, training.Groups)
	require.NoError(t, err)
	copy(b.Optimizer.State()[2].Data, []float32{backbone, head, head})
	return b, training
}

func TestWhatIsScaled(t *testing.T) {
	b, training := after(t, 4, warmUpdates-1, warmUpdates)
	require.False(t, Of(b, training, b.Backbone).On(), "the trunk has only begun to train")
	require.True(t, Of(b, training, b.Head).On())
	require.False(t, Of(b, training, b.Proxies).On())
	require.False(t, Of(b, training, engine.Part{Lo: b.Head.Lo, Hi: b.Proxies.Hi}).On())
	training.Scaled = false
	require.False(t, Of(b, training, b.Head).On())
}

// A shard's gradient comes back within half a step, which is less than a tenth of its usual size, for any size and at any time.
func TestRoundingError(t *testing.T) {
	r := random.Of(1, random.Test)
	for _, shards := range []int{1, 6, 32, 1024} {
		for _, updates := range []float32{3, 100, 1e6} {
			b, training := after(t, shards, updates, updates)
			s, squares := Of(b, training, b.Backbone), Squares(b, b.Backbone)
			sizes, want := make([]float64, weights), make([]float32, weights)
			for i := range want {
				sizes[i] = math.Pow(10, -8*r.Float64())
				squares[i] = float32(sizes[i] * sizes[i] * float64(shards) * (1 - math.Pow(0.999, float64(updates))))
				want[i] = float32(sizes[i] * r.Norm())
			}
			got := slices.Clone(want)
			s.Apply(got, squares, 2)
			require.Less(t, slices.Max(got), float32(math.Ldexp(127, UnitExponent)), "it fits a byte")
			s.Undo(got, squares, 0, 2)
			for i := range got {
				require.InDelta(t, want[i], got[i], sizes[i]/10, "%d shards, %v updates", shards, updates)
			}
		}
	}
}

// Gradients far above the second moment saturate, and those out of range are still refused. The vector loops equal the plain ones.
func TestExtremeGradients(t *testing.T) {
	b, training := after(t, 4, 10, 10)
	s := Of(b, training, b.Backbone)
	values := []float32{0, -1e-42, 1e-9, -1, 3e4, 1e30, float32(math.Inf(-1)), float32(math.NaN())}
	for _, square := range []float32{0, 1e-42, 1e-12, 1e8} {
		squares := slices.Repeat([]float32{square}, len(values))
		x, plain := slices.Clone(values), slices.Clone(values)
		s.apply(x, squares)
		s.applyPlain(plain, squares)
		require.Equal(t, plain[:7], x[:7])
		require.NoError(t, exact.Add(make([]int64, 5), x[:5], training.Shards))
		for _, v := range x[5:] {
			require.ErrorIs(t, exact.Add(make([]int64, 1), []float32{v}, training.Shards), exact.ErrRange)
		}
		copy(x[5:], x[2:5])
		copy(plain, x)
		s.undo(x, squares, 10)
		s.undoPlain(plain, squares, 10)
		require.Equal(t, plain, x)
		require.LessOrEqual(t, slices.Max(x), float32(10))
	}
}
