package allreduce

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// Between ranks that are all apart, a bad frame is never used either, and all ranks learn of it: whoever had everything before
// another one noticed does so in the next collective.
func TestBadFrameAmongRanksApart(t *testing.T) {
	for _, bad := range badFrames() {
		if bad.name == "repeated" {
			continue // the last one to a rank may be, which is found out later
		}
		all := rings(t, 3, between(openMemory, func(number int, frame []byte) [][]byte {
			if number == 5 {
				return bad.frame(frame)
			}
			return one(frame)
		}), apart)
		errs := gatherWith(t, all)
		require.ErrorContains(t, errors.Join(errs...), "rank 1: ", bad.name)
		for rank, err := range gatherWith(t, all) {
			require.Error(t, err, "%s, on rank %d", bad.name, rank)
		}
	}
}

// A rank that says nothing is named by all others, and nobody else is.
func TestWhoIsAwaitedAmongRanksApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := rings(t, 5, openMemory, apart)
		requireNone(t, exchangeWith(t, all, Float32, short))
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		together(all, func(rank int, r *Ring) error {
			if rank == 3 {
				return nil
			}
			return r.AllGather(ctx, 5, "gradients", make([]float32, 1000), evenParts(1000, 5))
		})
		for rank, r := range all {
			awaited, waits := r.Awaits()
			require.Equal(t, rank != 3, waits, "rank %d", rank)
			if waits {
				require.EqualValues(t, 3, awaited, "rank %d", rank)
			}
		}
	})
}

// A chunk that several cores sum, each from the middle of the packed messages, has the sums that one core finds.
func TestAChunkIsSummedAlikeOnSeveralCores(t *testing.T) {
	const n = 2*minSummandsPerCore + 300
	theirs := make([]int64, n)
	for i := range theirs {
		theirs[i] = int64(i%97-48) << (i / blockInts % 30)
	}
	c := &call{summands: vector(theirs)}
	frame := make([]byte, headerBytes+c.payloadBytes(n))
	m := message{frame: frame[:headerBytes+packIntegers(frame[headerBytes:], theirs)]}
	for _, cores := range []int{0, 1, 3} {
		sums := make(vector, n)
		c.summands = sums
		require.NoError(t, c.sumAndFinishChunk(span{0, n}, []message{m, m}, cores))
		require.True(t, slices.EqualFunc(sums, theirs, func(sum, x int64) bool { return sum == 2*x }), "%d cores", cores)
	}
}
