package allreduce

import (
	"math"
	"math/big"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/run"
)

func ringsInMemory(t *testing.T, world int) (all []*Ring) {
	t.Helper()
	for rank, transport := range Memory(world) {
		cfg := DefaultConfig()
		cfg.Run, cfg.Generation, cfg.Rank, cfg.World = "sum", 1, run.Rank(rank), world
		ring, err := New(cfg, transport)
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, ring.Close()) })
		all = append(all, ring)
	}
	return all
}

// sumByTurns deals the summands to the ranks by turns, and returns each rank's sum of n elements and its error.
func sumByTurns(t *testing.T, all []*Ring, n int, summands [][]float32) ([][]float32, []error) {
	sums, errs := make([][]float32, len(all)), make([]error, len(all))
	var ranks sync.WaitGroup
	for rank, ring := range all {
		var own [][]float32
		for i := rank; i < len(summands); i += len(all) {
			own = append(own, summands[i])
		}
		sums[rank] = make([]float32, n)
		ranks.Go(func() { errs[rank] = ring.Sum(t.Context(), 0, "test", sums[rank], own) })
	}
	ranks.Wait()
	return sums, errs
}

func TestSumIsTheExactSumOnAnyNumberOfRanks(t *testing.T) {
	const n = 600
	r := random.Of(1, random.Lambda)
	summands, want := make([][]float32, 5), make([]float32, n)
	for i := range n {
		exact := new(big.Float).SetPrec(300)
		exponent := r.IntN(275) - 152 // from below the least float32 to near the largest
		for k := range summands {
			v := float32(math.Ldexp(r.Norm(), exponent-r.IntN(1+i%100)))
			if k == 3 && i%2 == 0 {
				v = -summands[0][i] // so that a small summand can decide the sum
			}
			summands[k] = append(summands[k], v)
			exact.Add(exact, big.NewFloat(float64(v)))
		}
		want[i], _ = exact.Float32()
	}
	for _, world := range []int{1, 2, 3, 7} {
		sums, errs := sumByTurns(t, ringsInMemory(t, world), n, summands)
		for rank := range world {
			require.NoError(t, errs[rank])
			require.Equal(t, want, sums[rank], "rank %d of %d", rank, world)
		}
	}
}

func TestSumOfSeveralPiecesOfZerosAndOfNothing(t *testing.T) {
	all := ringsInMemory(t, 3)
	long, twice := make([]float32, elementsPerPiece+2), make([]float32, elementsPerPiece+2)
	for i := range long {
		long[i], twice[i] = float32(i), float32(2*i)
	}
	for _, c := range []struct {
		summands [][]float32
		want     []float32
	}{{[][]float32{long, long}, twice}, {[][]float32{{0, 0}}, []float32{0, 0}}, {nil, []float32{0}}, {nil, []float32{}}} {
		sums, errs := sumByTurns(t, all, len(c.want), c.summands)
		require.Equal(t, make([]error, 3), errs)
		require.True(t, slices.Equal(c.want, sums[2]))
	}
}

func TestSumReportsBadValuesOnAllRanksAndLeavesTheRingUsable(t *testing.T) {
	all := ringsInMemory(t, 3)
	for want, x := range map[string][]float32{
		"summand 0 of rank 1 holds NaN":                    {1, float32(math.NaN())},
		"or an infinity":                                   {float32(math.Inf(-1)), 1},
		"element 1 overflows":                              {1, math.MaxFloat32},
		"summand 0 of rank 1 does not have the 2 elements": {1},
	} {
		_, errs := sumByTurns(t, all, 2, [][]float32{{1, math.MaxFloat32}, x})
		for _, err := range errs {
			require.ErrorContains(t, err, want)
		}
	}
	sums, errs := sumByTurns(t, all, 1, [][]float32{{math.MaxFloat32}, {math.MaxFloat32}, {-math.MaxFloat32}})
	require.NoError(t, errs[0])
	require.Equal(t, []float32{math.MaxFloat32}, sums[0])
}

func TestSumRefusesRanksWithDifferentLengths(t *testing.T) {
	var ranks sync.WaitGroup
	for rank, ring := range ringsInMemory(t, 2) {
		ranks.Go(func() { assert.Error(t, ring.Sum(t.Context(), 0, "test", make([]float32, rank*elementsPerPiece), nil)) })
	}
	ranks.Wait()
}

func TestSumTakesSummandsUpToItsLimit(t *testing.T) {
	ring, summands := ringsInMemory(t, 1)[0], make([][]float32, mostSummands+1)
	require.NoError(t, ring.Sum(t.Context(), 0, "empty", nil, summands[1:]))
	require.ErrorContains(t, ring.Sum(t.Context(), 1, "empty", nil, summands), "the limit is 4194304")
}
