package allreduce

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

var lengths = []int{0, 1, 2, 3, 7, 1000, 64*4*5*3 + 5}

// TestConformance runs every collective on every transport. The algorithms do not know their transport, so only one takes every world.
func TestConformance(t *testing.T) {
	srv := startServer(t)
	for name, open := range map[string]opener{
		"memory":         openMemory,
		"nats tcp":       openNATS(srv, false),
		"nats inprocess": openNATS(srv, true),
		"shared memory":  local(openNATS(srv, false)),
		"tcp links":      linked(srv),
	} {
		for world := 1; world <= 5; world++ {
			if name != "memory" && (world == 3 || world == 4) {
				continue
			}
			t.Run(fmt.Sprintf("%s/world %d", name, world), func(t *testing.T) {
				conform(t, rings(t, world, open), world)
			})
		}
	}
}

// conform checks all collectives on one set of rings, one after the other.
func conform(t *testing.T, all []*Ring, world int) {
	for _, n := range lengths {
		for _, parts := range [][]int{evenParts(n, world), unevenParts(n, world)} {
			checkReduceScatterInt64(t, all, parts)
			checkAllGather(t, all, parts)
			checkBuckets(t, all, parts, evenParts(n/2, world), parts)
		}
		for root := range world {
			checkBroadcast(t, all, n, root)
			checkBroadcast(t, all, n, root, (root+2)%world)
		}
		checkBarrier(t, all)
	}
}

func checkAllGather(t *testing.T, all []*Ring, parts []int) {
	want := input(99, total(parts))
	x, _ := scattered(want, parts)
	requireNone(t, together(all, func(rank int, r *Ring) error {
		return r.AllGather(t.Context(), 12, "embeddings", x[rank], parts)
	}))
	for rank := range x {
		requireSame(t, want, x[rank], "all-gather of parts %v on rank %d", parts, rank)
	}
}

// checkBroadcast gives n floats to all from the ranks that have them.
func checkBroadcast(t *testing.T, all []*Ring, n int, from ...int) {
	x := inputs(len(all), n)
	want, has := slices.Clone(x[from[0]]), make([]bool, len(all))
	for _, rank := range from {
		has[rank] = true
		copy(x[rank], want)
	}
	requireNone(t, together(all, func(rank int, r *Ring) error {
		return r.Broadcast(t.Context(), 12, "parameters", has, x[rank])
	}))
	for rank := range x {
		requireSame(t, want, x[rank], "broadcast of %d floats from ranks %v on rank %d", n, from, rank)
	}
}

// checkBarrier checks that nobody leaves before everybody has entered.
func checkBarrier(t *testing.T, all []*Ring) {
	entered := make([]chan struct{}, len(all))
	for i := range entered {
		entered[i] = make(chan struct{})
	}
	requireNone(t, together(all, func(rank int, r *Ring) error {
		close(entered[rank])
		if err := r.Barrier(t.Context(), 12, "end"); err != nil {
			return err
		}
		for other, ch := range entered {
			select {
			case <-ch:
			default:
				return fmt.Errorf("rank %d left the barrier before rank %d entered", rank, other)
			}
		}
		return nil
	}))
}

// The window bounds what is under way, not what can be sent: 1 is enough for everything.
func TestWindowOfOne(t *testing.T) {
	for _, world := range []int{2, 3, 4} {
		conform(t, rings(t, world, openMemory, func(c *Config) { c.Window = 1 }), world)
		conform(t, rings(t, world, openMemory, apart, func(c *Config) { c.Window = 1 }), world)
	}
}

func apart(c *Config) { c.Apart, c.Run = true, c.Run+"-apart" }

// Ranks on machines of their own come to the same sums.
func TestConformanceApart(t *testing.T) {
	srv := startServer(t)
	for world := 3; world <= 5; world++ {
		conform(t, rings(t, world, linked(srv), apart), world)
	}
}

// Ranks that disagree on whether all are on different machines would add up the wrong segments.
func TestRanksCompareWhetherTheyAreApart(t *testing.T) {
	all := rings(t, 3, openMemory, func(c *Config) { c.Apart = c.Rank == 0 })
	errs := together(all, func(_ int, r *Ring) error { return r.Barrier(t.Context(), 12, "end") })
	require.ErrorContains(t, errors.Join(errs...), "give all workers the same --transport")
}

// A vector of several MiB in the chunks of the default configuration, over NATS.
func TestDefaultChunks(t *testing.T) {
	srv := startServer(t)
	all := rings(t, 3, openNATS(srv, false), func(c *Config) {
		c.ChunkBytes, c.Window = DefaultConfig().ChunkBytes, DefaultConfig().Window
	})
	checkAllGather(t, all, evenParts(5<<19+1, 3))
	checkBroadcast(t, all, 3<<18, 1)
	for rank, r := range all {
		s := r.Stats()
		require.Less(t, s.BytesSent, int64(16<<20), "rank %d", rank)
		require.Greater(t, s.BytesSent, int64(5<<20), "rank %d", rank)
	}
}
