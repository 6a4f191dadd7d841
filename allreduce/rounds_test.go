package allreduce

import (
	"context"
	"fmt"
	"math/bits"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/run"
)

// After the rounds a rank has heard of every other one once, and there are no more of them than needed.
func TestRoundsReachEverybody(t *testing.T) {
	for world := 1; world <= 70; world++ {
		rounds := roundsOf(world)
		require.Len(t, rounds, bits.Len(uint(world-1)), "world %d", world)
		known := make([][]int, world)
		for r := range known {
			known[r] = []int{r}
		}
		for _, s := range rounds {
			before := slices.Clone(known)
			for r := range known {
				from := mod(r-s.distance, world)
				known[r] = append(slices.Clone(known[r]), before[from][s.ranksBefore-s.distance:]...)
			}
		}
		for r, have := range known {
			slices.Sort(have)
			require.Len(t, slices.Compact(have), world, "what rank %d of %d knows", r, world)
			require.Len(t, have, world, "what rank %d of %d knows", r, world)
		}
	}
}

// Short collectives do the same in all worlds, on machines of their own or not.
func TestShortCollectives(t *testing.T) {
	for world := 1; world <= 13; world++ {
		all := rings(t, world, openMemory, defaultChunks)
		for _, n := range []int{0, 1, 300, 5000} {
			for _, parts := range [][]int{evenParts(n, world), unevenParts(n, world)} {
				checkReduceScatterInt64(t, all, parts)
				checkAllGather(t, all, parts)
				checkAllReduce(t, all, parts, Float32)
				checkAllReduce(t, all, parts, BFloat16)
			}
		}
		checkBarrier(t, all)
	}
}

// An all-reduce of any length leaves the same sums on all ranks.
func TestAllReduce(t *testing.T) {
	srv := startServer(t)
	for world := 1; world <= 5; world++ {
		for name, all := range map[string][]*Ring{
			"shared memory": rings(t, world, local(openNATS(srv, false)), defaultChunks),
			"apart":         rings(t, world, linked(srv), defaultChunks, apart),
		} {
			for _, n := range []int{wholeInts, wholeInts + 1, 100_000, 400_000} {
				t.Run(fmt.Sprintf("%s/world %d/%d", name, world, n), func(t *testing.T) {
					checkAllReduce(t, all, evenParts(n, world), Float32)
					checkAllReduce(t, all, evenParts(n, world), BFloat16)
				})
			}
		}
	}
}

// floatSums is a vector whose sums are written as floats.
type floatSums struct {
	vector
	sums []float32
}

func (x floatSums) Finish(others []int64, lo int) error {
	for i, v := range others {
		x.sums[lo+i] = float32(v + x.vector[lo+i])
	}
	return nil
}

func checkAllReduce(t *testing.T, all []*Ring, parts []int, wire Wire) {
	t.Helper()
	x := integerInputs(len(all), total(parts))
	want := make([]float32, total(parts))
	for i := range want {
		var sum int64
		for _, v := range x {
			sum += v[i]
		}
		want[i] = float32(sum)
	}
	if wire == BFloat16 {
		RoundBFloat16(want)
	}
	sums := make([][]float32, len(all))
	requireNone(t, together(all, func(rank int, r *Ring) error {
		sums[rank] = make([]float32, len(want))
		return r.AllReduce(t.Context(), 12, "gradients", floatSums{x[rank], sums[rank]}, sums[rank], parts, wire)
	}))
	for rank := range sums {
		requireSame(t, want, sums[rank], "sums on rank %d", rank)
	}
}

// distant delivers each frame a while after it was sent.
type distant struct {
	Transport
	way chan sentFrame
}

type sentFrame struct {
	to    run.Rank
	frame []byte
	at    time.Time
}

const hopTime = time.Millisecond

func newDistant(t *testing.T, inner Transport) *distant {
	d := &distant{inner, make(chan sentFrame, 1<<10)}
	go func() {
		for f := range d.way {
			time.Sleep(hopTime - time.Since(f.at))
			assert.NoError(t, inner.Send(context.Background(), f.to, f.frame))
		}
	}()
	return d
}

func (d *distant) Send(_ context.Context, to run.Rank, frame []byte) error {
	d.way <- sentFrame{to, frame, time.Now()}
	return nil
}

// What waiting costs in many ranks, without what a processor needs: on the clock of synctest only messages take time.
func TestWaitingGrowsWithTheLogarithm(t *testing.T) {
	for world, rounds := range map[int]time.Duration{2: 1, 3: 2, 8: 3, 31: 5, 32: 5, 33: 6, 64: 6} {
		synctest.Test(t, func(t *testing.T) {
			all := rings(t, world, func(t testing.TB, cfgs []Config) []Transport {
				ts := Memory(world)
				for i := range ts {
					d := newDistant(t.(*testing.T), ts[i])
					t.Cleanup(func() { close(d.way) })
					ts[i] = d
				}
				return ts
			}, defaultChunks, apart)
			wait := func(what string, collective func(rank int, r *Ring) error) {
				start := time.Now()
				requireNone(t, together(all, collective))
				assert.Equal(t, rounds*hopTime, time.Since(start), "%s of %d ranks", what, world)
			}
			requireNone(t, together(all, func(_ int, r *Ring) error { return r.Barrier(t.Context(), 0, "meet") }))
			time.Sleep(time.Second) // late hellos are gone
			wait("barrier", func(_ int, r *Ring) error { return r.Barrier(t.Context(), 1, "end") })
			parts := evenParts(1000, world)
			wait("all-gather", func(_ int, r *Ring) error {
				return r.AllGather(t.Context(), 1, "embeddings", make([]float32, 1000), parts)
			})
			wait("reduce-scatter", func(_ int, r *Ring) error {
				return r.ReduceScatterInt64(t.Context(), 1, "rows", make([]int64, 1000), parts)
			})
			wait("all-reduce", func(_ int, r *Ring) error {
				sums := make([]float32, 1000)
				return r.AllReduce(t.Context(), 1, "gradients", floatSums{make([]int64, 1000), sums}, sums, parts, Float32)
			})
		})
	}
}
