package step

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/train/rowstore"
)

// The methods of mixing in this file move rows between workers: the partners of mixes, and the gradients with respect to mixed
// feature maps. A mixing has the mixes of one step, and its place says that this worker owns the rows [lo, hi) of the batch.

// exchange describes an all-to-all exchange of rows between the ranks. A row's id is its index in the batch, or that of its mix.
type exchange struct {
	what string         // names the collective
	wire allreduce.Wire // the number format in which rows travel
	ids  [][][]int32    // ids[from][to] lists the rows that go from one rank to another; all ranks know it

	from    reader // reads own rows, by their id minus firstID
	firstID int

	to     *rowstore.Store // receives the incoming rows, in the order of the ranks
	offset int             // the index in to of the first incoming row
}

// exchange sends and receives rows in rounds, so that a worker has no more of them in memory at a time than
// the mixes of a shard, in each direction.
func (m *mixing) exchange(ctx context.Context, ex exchange) error {
	place := m.place
	if place.World == 1 {
		return nil
	}
	own, width := int(place.Rank), ex.to.Width()
	longest := 0
	for _, lists := range ex.ids {
		for _, list := range lists {
			longest = max(longest, len(list))
		}
	}
	// In a round, each pair of ranks exchanges at most quota rows. The longest list decides the number of rounds, alike on all ranks.
	mixesOfShard, otherRanks := place.shardRows*m.k, place.World-1
	quota := max(1, mixesOfShard/otherRanks)
	for lo := 0; lo < longest; lo += quota {
		send, recv := make([][]float32, place.World), make([][]float32, place.World)
		for rank := range place.World {
			out := window(ex.ids[own][rank], lo, quota)
			send[rank] = make([]float32, len(out)*width)
			for i, id := range out {
				if err := ex.from(send[rank][i*width:][:width], int(id)-ex.firstID); err != nil {
					return err
				}
			}
			recv[rank] = make([]float32, len(window(ex.ids[rank][own], lo, quota))*width)
		}
		if err := place.Ring.Exchange(ctx, m.batch.Step, ex.what, send, recv, ex.wire); err != nil {
			return err
		}
		at := ex.offset // where the rows of a rank begin; this round has those from lo on
		for rank, rows := range recv {
			if err := ex.to.Put(at+lo, rows); err != nil {
				return err
			}
			at += len(ex.ids[rank][own])
		}
	}
	return nil
}

// window returns up to n entries of list, from lo on.
func window(list []int32, lo, n int) []int32 {
	return list[min(lo, len(list)):min(lo+n, len(list))]
}

// gradientExchange returns the exchange that takes the gradients with respect to mixed feature maps from the worker that mixed them to the
// owners of their second rows. It lists the mixes whose gradients this worker receives in m.returned.
func (m *mixing) gradientExchange() exchange {
	place := m.place
	ids := place.pairwise(func(from, to int) (out []int32) {
		fromLo, fromHi := place.span(from)
		toLo, toHi := place.span(to)
		for v := fromLo * m.k; v < fromHi*m.k; v++ {
			if row := int(m.second[v]); row >= toLo && row < toHi {
				out = append(out, int32(v))
			}
		}
		return out
	})
	for rank := range place.World {
		m.returned = append(m.returned, ids[rank][place.Rank]...)
	}
	// One store is both source and target: the incoming gradients follow those of the own mixes.
	firstOwnMix, ownMixes := place.lo*m.k, (place.hi-place.lo)*m.k
	return exchange{
		what: "feature gradients", wire: m.cfg.Mix.Wire, ids: ids, from: m.stores.mixGrads.Get, firstID: firstOwnMix,
		to: &m.stores.mixGrads, offset: ownMixes,
	}
}

// mixGradIndex returns the index in stores.mixGrads of the gradient with respect to mix v, which must involve an own row. That store
// has the gradients of own mixes, followed by those of m.returned.
func (m *mixing) mixGradIndex(v int) int {
	lo, hi := m.place.lo*m.k, m.place.hi*m.k
	if v >= lo && v < hi {
		return v - lo
	}
	i, _ := slices.BinarySearch(m.returned, int32(v))
	return hi - lo + i
}

// pairwise returns list(from, to) for every two different ranks.
func (p *Place) pairwise(list func(from, to int) []int32) [][][]int32 {
	all := make([][][]int32, p.World)
	for from := range all {
		all[from] = make([][]int32, p.World)
		for to := range p.World {
			if from != to {
				all[from][to] = list(from, to)
			}
		}
	}
	return all
}
