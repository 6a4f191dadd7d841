package step

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/train/rowstore"
)

// trade describes an all-to-all exchange of rows between the ranks.
type trade struct {
	what  string
	wire  allreduce.Wire
	ids   [][][]int32 // ids[from][to] lists the rows that go from one rank to another; all ranks know it
	from  reader      // reads own rows; the first has the id first
	first int
	to    *rowstore.Store // receives the incoming rows, in the order of the ranks, from row at on
	at    int
}

// trade sends and receives rows in rounds, so that a worker has no more of them in memory at a time than
// the mixes of a shard, in each direction.
func (m *mixing) trade(ctx context.Context, tr trade) error {
	g := m.place
	if g.World == 1 {
		return nil
	}
	own, width, most := int(g.Rank), tr.to.Width(), 0
	for _, lists := range tr.ids {
		for _, list := range lists {
			most = max(most, len(list))
		}
	}
	// In a round, each pair of ranks exchanges at most quota rows. The longest list decides the number of rounds, alike on all ranks.
	quota := max(1, m.place.shardRows*m.k/(g.World-1))
	for lo := 0; lo < most; lo += quota {
		send, recv := make([][]float32, g.World), make([][]float32, g.World)
		for rank := range g.World {
			out := window(tr.ids[own][rank], lo, quota)
			send[rank] = make([]float32, len(out)*width)
			for i, id := range out {
				if err := tr.from(send[rank][i*width:][:width], int(id)-tr.first); err != nil {
					return err
				}
			}
			recv[rank] = make([]float32, len(window(tr.ids[rank][own], lo, quota))*width)
		}
		if err := g.Ring.Exchange(ctx, m.batch.Step, tr.what, send, recv, tr.wire); err != nil {
			return err
		}
		at := tr.at
		for rank, rows := range recv {
			if err := tr.to.Put(at+lo, rows); err != nil {
				return err
			}
			at += len(tr.ids[rank][own])
		}
	}
	return nil
}

// window returns up to n entries of list, from lo on.
func window(list []int32, lo, n int) []int32 {
	return list[min(lo, len(list)):min(lo+n, len(list))]
}

// gradientTrade returns the trade that takes the gradients with respect to mixed feature maps from the worker that mixed them to the
// owners of their second rows. It lists the mixes whose gradients this worker receives in m.returned.
func (m *mixing) gradientTrade() trade {
	g := m.place
	ids := g.pairwise(func(from, to int) (out []int32) {
		lo, hi := g.span(from)
		first, end := g.span(to)
		for v := lo * m.k; v < hi*m.k; v++ {
			if row := int(m.second[v]); row >= first && row < end {
				out = append(out, int32(v))
			}
		}
		return out
	})
	for rank := range g.World {
		m.returned = append(m.returned, ids[rank][g.Rank]...)
	}
	return trade{
		what: "feature gradients", wire: m.cfg.Mix.Wire, ids: ids, from: m.stores.mixGrads.Get, first: g.lo * m.k,
		to: &m.stores.mixGrads, at: (g.hi - g.lo) * m.k,
	}
}

// stored returns the index in stores.mixGrads of the gradient with respect to mixed row v, which must involve an
// own row.
func (m *mixing) stored(g *Place, v int32) int {
	lo, hi := g.lo*m.k, g.hi*m.k
	if int(v) >= lo && int(v) < hi {
		return int(v) - lo
	}
	i, _ := slices.BinarySearch(m.returned, v)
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
