package allreduce

import (
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
)

// integerInputs are vectors that use all 64 bits, so that carries between the words of a sum show.
//
//go:norace
func integerInputs(world, n int) [][]int64 {
	out := make([][]int64, world)
	for rank := range out {
		r := random.Of(1, random.Test, uint64(rank), uint64(n))
		out[rank] = make([]int64, n)
		for i := range out[rank] {
			out[rank][i] = int64(r.Uint64()) >> 3
		}
	}
	return out
}

func checkReduceScatterInt64(t *testing.T, all []*Ring, parts []int) {
	n := total(parts)
	x := integerInputs(len(all), n)
	sum := make([]int64, n)
	for _, v := range x {
		for i := range v {
			sum[i] += v[i]
		}
	}
	before := slices.Clone(x)
	for i := range before {
		before[i] = slices.Clone(before[i])
	}
	requireNone(t, together(all, func(rank int, r *Ring) error {
		return r.ReduceScatterInt64(t.Context(), 12, "rows", x[rank], parts)
	}))
	for rank, lo := 0, 0; rank < len(all); lo, rank = lo+parts[rank], rank+1 {
		want := before[rank]
		copy(want[lo:lo+parts[rank]], sum[lo:])
		requireSame(t, want, x[rank], "parts %v on rank %d", parts, rank)
	}
}

// made are integers i*rank that exist only where they are asked for; sums is where their sums go.
type made struct {
	rank int64
	sums []int64
	bad  int // an element that cannot be made, -1 for none
}

var errMade = errors.New("an element cannot be made")

func (m *made) at(lo, n int, do func(i int, v int64)) error {
	for i := range n {
		if lo+i == m.bad {
			return errMade
		}
		do(i, int64(lo+i)*m.rank)
	}
	return nil
}

func (m *made) Load(dst []int64, lo int) error {
	return m.at(lo, len(dst), func(i int, v int64) { dst[i] = v })
}

func (m *made) Add(dst []int64, lo int) error {
	return m.at(lo, len(dst), func(i int, v int64) { dst[i] += v })
}

func (m *made) Finish(others []int64, lo int) error {
	return m.at(lo, len(others), func(i int, v int64) { m.sums[lo+i] = others[i] + v })
}

// converted are such integers of which some ranks send floats.
type converted struct{ *made }

func (c converted) Floats(lo, hi int) []float32 {
	if c.rank%3 == 0 {
		return nil
	}
	x := make([]float32, hi-lo)
	_ = c.at(lo, hi-lo, func(i int, v int64) { x[i] = float32(v) }) // which has all of its bits
	return x
}

func (c converted) AddFloats(dst []int64, x []float32) error {
	for i, v := range x {
		dst[i] += int64(v)
	}
	return nil
}

func (c converted) Short(dst []byte, lo int) (shift int) {
	if c.rank%3 != 0 {
		return -1
	}
	for i := range blockInts {
		binary.LittleEndian.PutUint16(dst[2*i:], uint16(int64(lo+i)*c.rank))
	}
	return 0
}

// Every rank gets the sums of its own part, of integers that nobody holds, and that may come as floats.
func TestReduceScatterIntegers(t *testing.T) {
	srv := startServer(t)
	for world := 1; world <= 4; world++ {
		checkMade(t, rings(t, world, local(openNATS(srv, false))))
		checkMade(t, rings(t, world, linked(srv), apart))
	}
}

func checkMade(t *testing.T, all []*Ring) {
	world := len(all)
	for trial, parts := range [][]int{unevenParts(4001, world), evenParts(4001, world), unevenParts(4001, world)} {
		x := make([]*made, world)
		for rank := range x {
			x[rank] = &made{int64(rank + 1), make([]int64, 4001), -1}
		}
		requireNone(t, together(all, func(rank int, r *Ring) error {
			if trial == 0 {
				return r.ReduceScatterIntegers(t.Context(), 12, "rows", x[rank], parts)
			}
			return r.ReduceScatterIntegers(t.Context(), 12, "rows", converted{x[rank]}, parts)
		}))
		for rank, lo := 0, 0; rank < world; lo, rank = lo+parts[rank], rank+1 {
			want := make([]int64, 4001)
			for i := lo; i < lo+parts[rank]; i++ {
				want[i] = int64(i) * int64(world*(world+1)/2)
			}
			require.Equal(t, want, x[rank].sums, "parts %v on rank %d of %d", parts, rank, world)
		}
	}
}

// An integer that cannot be made ends the collective on all ranks, whoever should have made it.
func TestReduceScatterIntegersThatCannotBeMade(t *testing.T) {
	for _, bad := range []int{0, 500, 999} {
		all := rings(t, 2, openMemory)
		errs := together(all, func(rank int, r *Ring) error {
			m := &made{1, make([]int64, 1000), -1}
			if rank == 0 {
				m.bad = bad
			}
			return r.ReduceScatterIntegers(t.Context(), 12, "rows", m, []int{500, 500})
		})
		require.ErrorIs(t, errs[0], errMade)
		if bad >= 500 { // else rank 1 may have all it needs
			require.ErrorContains(t, errs[1], "rank 0 gave up: an element cannot be made")
		}
	}
	all := rings(t, 1, openMemory)
	require.ErrorIs(t, all[0].ReduceScatterIntegers(t.Context(), 12, "rows", &made{1, make([]int64, 9), 8}, []int{9}), errMade)
}
