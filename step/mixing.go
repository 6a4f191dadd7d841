package step

import (
	"context"
	"errors"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/engine"
	"github.com/metrixml/metrix/metrix"
)

// mixing is what one step mixes before or within the network. Mixed row v is lambda x first +
// (1 - lambda) x second. Mixed rows are in the order of their first rows, k for each row of the
// batch, so a shard's mixed rows are those of its own rows; only second may live elsewhere.
type mixing struct {
	*step
	k             int
	first, second []int32
	lambda        []float32
	partners      func(shard int) (partners, error)
	*mixedRows
	tapes    []engine.Tape // forwards of own mixed rows, by shard; released already with the gradient cache
	returned []int32       // mixed rows of other workers with an own second row, ascending

	// On accelerators (devicemixing.go):
	pool     pool                // what is mixed, and later the gradients with respect to mixed feature maps
	mapGrads []engine.DeviceRows // gradients with respect to own feature maps, of the clean rows, by shard
}

// mixedRows are the embeddings of mixes, in memory that each step uses again.
type mixedRows struct {
	rows  []float32 // V x d: all mixed embeddings
	exact []int64   // gradient with respect to them, summed exactly
	grads []float32 // that with respect to own mixed rows, as floats
}

// mixes reports whether this step mixes images (metrix.LevelInput) or feature maps (metrix.LevelFeature).
func (s *step) mixes(level string) bool { return s.mix.Weight > 0 && s.mix.Level == level }

// mixRows makes the mixed rows of a step that mixes images or feature maps, embeds this worker's and
// gathers all. A step that mixes embeddings makes none.
func (s *step) mixRows(ctx context.Context) (err error) {
	if !s.mixes(metrix.LevelInput) && !s.mixes(metrix.LevelFeature) {
		return nil
	}
	m := &mixing{step: s, mixedRows: &s.mixedRows, k: s.mix.Hardest}
	s.mixed = m
	if err = m.choose(ctx); err != nil {
		return err
	}
	m.lambda = s.mix.Lambdas(len(s.batch.Labels), m.first, m.second)
	switch {
	case mixesAll(s.mix):
		err = m.gatherPacked(ctx)
	case s.onDevice:
		err = m.shareRows(ctx)
	default:
		m.partners, err = m.find(ctx)
	}
	if err != nil {
		return err
	}
	m.rows, m.exact = resized(m.rows, len(m.first)*s.dim), resized(m.exact, len(m.first)*s.dim)
	inBlocks(s.cfg.Threads, m.exact, func(block []int64) { clear(block) })
	if err := m.embedMixes(ctx); err != nil {
		return err
	}
	return s.place.Ring.AllGather(ctx, s.batch.Step, "mixed embeddings", m.rows, s.place.batchParts(m.k*s.dim))
}

// embedMixes writes the embeddings of own mixes to m.rows.
func (m *mixing) embedMixes(ctx context.Context) error {
	if mixesAll(m.mix) {
		return m.each(ctx, func(i int) error { return m.embedAll(ctx, i) }, func(int) error { return nil })
	}
	n := m.place.shardRows * m.k * m.dim
	m.tapes = make([]engine.Tape, m.place.Own.Count)
	return m.each(ctx, func(i int) (err error) {
		m.tapes[i], err = m.forward(i, false)
		return err
	}, func(i int) error {
		copy(m.rows[m.place.lo*m.k*m.dim+i*n:], m.tapes[i].Embeddings())
		if m.cache {
			m.tapes[i].Release()
		}
		return nil
	})
}

// choose finds the pairs: each worker those of its own rows.
func (m *mixing) choose(ctx context.Context) error {
	if mixesAll(m.mix) {
		return m.pairAll()
	}
	choice := metrix.PairChoice{Hardest: m.k, Threads: m.cfg.Threads}
	if m.cfg.Mix.WithinShards {
		choice.Blocks = m.cfg.Shards
	}
	own, err := metrix.ChooseNegatives(m.lossBatch(), choice, m.place.lo, m.place.hi)
	if err != nil {
		return err
	}
	all := make([]float32, len(m.batch.Labels)*m.k) // row numbers are exact below 2^24
	for i, j := range own {
		all[m.place.lo*m.k+i] = float32(j)
	}
	if err := m.place.Ring.AllGather(ctx, m.batch.Step, "pairs", all, m.place.batchParts(m.k)); err != nil {
		return err
	}
	chosen := make([]int32, len(all))
	for i, j := range all {
		chosen[i] = int32(j)
	}
	m.first, m.second = metrix.PairsOf(chosen, m.k)
	return nil
}

// forward mixes and embeds the mixed rows of own shard i.
func (m *mixing) forward(i int, repeat bool) (_ engine.Tape, err error) {
	var x engine.Input
	if m.onDevice {
		x.Device, err = m.mixOnDevice(i)
	} else {
		x.Floats, err = m.shard(i)
	}
	if err != nil {
		return nil, err
	}
	defer release([]engine.DeviceRows{x.Device})
	n := m.place.shardRows * m.k
	opt := engine.Forward{Shard: i, Mode: m.mode, Repeat: repeat, Still: m.headOnly, Keep: m.keep(m.cfg.Rows+m.place.lo*m.k+i*n, n)}
	if m.mixes(metrix.LevelFeature) {
		opt.Stages = engine.HeadOnly
	}
	return m.replica.Forward(x, n, opt)
}

// shard makes the mixed images or feature maps of own shard i: of n rows, n x k.
func (m *mixing) shard(i int) ([]float32, error) {
	p, err := m.partners(i)
	if err != nil {
		return nil, err
	}
	n, width := m.place.shardRows*m.k, m.width()
	out := make([]float32, n*width)
	// Two rows are enough to mix from, whatever their number in the batch.
	pair, mix := make([]float32, 2*width), metrix.Operator{{J: 1}}
	for at := range n {
		v := m.place.lo*m.k + i*n + at
		if err := errors.Join(p.row(pair[:width], m.first[v]), p.row(pair[width:], m.second[v])); err != nil {
			return nil, err
		}
		m.round(pair)
		mix[0].Lambda = m.lambda[v]
		mix.Apply(out[at*width:][:width], pair, width)
	}
	return out, nil
}

// round gives feature maps that stay here the precision of those that travel, so that it does not
// matter which do.
func (m *mixing) round(x []float32) {
	if m.mixes(metrix.LevelFeature) && m.cfg.Mix.Wire == allreduce.BFloat16 {
		allreduce.RoundBFloat16(x)
	}
}

// width is the number of floats of what is mixed, an image or a feature map.
func (s *step) width() int {
	if s.mixes(metrix.LevelFeature) {
		return s.cfg.Network.Features.Size()
	}
	return s.cfg.Network.Input.Size()
}
