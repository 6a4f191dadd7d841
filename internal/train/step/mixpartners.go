package step

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/sampler"
)

// This file obtains the partners of mixes on the host. Its receivers are the step (s), and the step's mixing (m), which embeds it.
// s.cache says that the gradient cache is in effect. This worker owns the rows [place.lo, place.hi) of the global batch, and
// place.span gives that range for any rank. Rows are counted in the global batch, unless a comment calls them own rows.
//
// Each row has m.k mixes, and m.second has the partner of each mix. width is the number of floats of what is mixed. s.stores.own and
// s.stores.others keep such rows for the step: this worker's, and those received from other workers.

// partners gives access to the images or feature maps that the mixes of the rows [lo, hi) need: those rows, and their partners
// elsewhere. The range is all own rows, or one shard's.
type partners struct {
	lo, hi    int
	own       reader  // reads the rows [lo, hi), by their offset from lo
	otherRows []int32 // the other rows that are needed, ascending
	others    reader  // reads otherRows, by their index there
}

// reader fills dst with rows, beginning at the index at.
type reader func(dst []float32, at int) error

// readRow reads the image or feature map of a row of the batch, which must be in [lo, hi) or among otherRows.
func (p *partners) readRow(dst []float32, row int32) error {
	if i := int(row); i >= p.lo && i < p.hi {
		return p.own(dst, i-p.lo)
	}
	i, _ := slices.BinarySearch(p.otherRows, row)
	return p.others(dst, i)
}

// imageReader returns a reader of the images in x, which reads one image in each call. Images given as bytes become normalised floats.
func (t *Trainer) imageReader(x engine.Input) reader {
	imageShape := t.cfg.Network.Input
	return func(dst []float32, at int) error {
		x.Slice(at, at+1, imageShape.Size()).Write(dst, imageShape.W)
		return nil
	}
}

// partnerRows returns the rows outside [lo, hi) that the rows within it are mixed with. They are distinct and ascending, and so grouped
// by owner.
func (m *mixing) partnerRows(lo, hi int) []int32 {
	var out []int32
	for _, row := range m.second[lo*m.k : hi*m.k] {
		if int(row) < lo || int(row) >= hi {
			out = append(out, row)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// between returns those of the rows that lie in [lo, hi). The rows must be in ascending order.
func between(rows []int32, lo, hi int) []int32 {
	a, _ := slices.BinarySearch(rows, int32(lo))
	b, _ := slices.BinarySearch(rows, int32(hi))
	return rows[a:b]
}

// fetchesImages reports whether this step mixes images that their owners send.
func (s *step) fetchesImages() bool { return s.mixes(metrix.LevelInput) && s.cfg.Mix.FetchImages }

// keepsMaps reports whether the feature maps of own rows are stored. They are if they are mixed, or if the backbone is frozen in a step
// with the gradient cache, which then need not repeat the backbone's forward pass.
func (s *step) keepsMaps() bool {
	if s.mixes(metrix.LevelFeature) {
		return true
	}
	// Fetched images take the one store that there is for own rows.
	return s.headOnly && s.cache && !s.fetchesImages()
}

// keepMixable stores the images or feature maps of own shard i, if they are mixed or needed again. tape is from the shard's forward
// pass. It does not store images that stay in memory or are loaded again. Shard 0 must come first, since it empties the store.
func (s *step) keepMixable(i int, images engine.Input, tape engine.Tape) error {
	var shardValues []float32
	width := s.width()
	switch {
	// The accelerators keep what is needed.
	case s.path.deviceMaps:
		return nil
	case s.keepsMaps():
		shardValues, width = tape.Maps(), s.cfg.Network.Features.Size()
	// With the gradient cache, a shard's images may be overwritten by the next shard's before they are sent to other workers.
	case s.fetchesImages() && s.cache:
		shardValues = make([]float32, s.place.shardRows*s.width())
		images.Write(shardValues, s.cfg.Network.Input.W)
	default:
		return nil
	}
	if i == 0 {
		s.stores.own.Reset(width, s.place.hi-s.place.lo) // The store gets room for all own rows.
	}
	return s.stores.own.Put(i*s.place.shardRows, shardValues)
}

// findPartners sets m.partners, which gives a shard the images or feature maps that it is mixed with.
// Images of other workers' rows are loaded from the dataset, unless the recipe has their owners send them. Feature maps are always sent
// by their owners. Sending is a collective, so all ranks must call findPartners.
func (m *mixing) findPartners(ctx context.Context) (err error) {
	fromDataset := m.mixes(metrix.LevelInput) && !m.fetchesImages()
	// With the gradient cache, partners are loaded for one shard at a time, to save memory. Otherwise all are obtained now.
	if fromDataset && m.cache {
		shardRows := m.place.shardRows
		m.partners = func(shard int) (partners, error) { return m.loadPartners(ctx, shard*shardRows, (shard+1)*shardRows) }
		return nil
	}
	var p partners
	if fromDataset {
		p, err = m.loadPartners(ctx, 0, m.place.hi-m.place.lo)
	} else {
		p, err = m.fetchPartners(ctx)
	}
	m.partners = func(int) (partners, error) { return p, nil }
	return err
}

// loadPartners loads from the dataset the images that are mixed with own rows [ownLo, ownHi), counted from this worker's first row. It
// finds them by the batch's items, which every worker knows. They are augmented exactly as for their owners.
func (m *mixing) loadPartners(ctx context.Context, ownLo, ownHi int) (partners, error) {
	own, err := m.images(ownLo, ownHi)
	if err != nil {
		return partners{}, err
	}
	p := partners{lo: m.place.lo + ownLo, hi: m.place.lo + ownHi, own: m.imageReader(own)}
	p.otherRows = m.partnerRows(p.lo, p.hi)
	items := make([]sampler.Item, len(p.otherRows))
	for i, row := range p.otherRows {
		items[i] = m.batch.Items[row]
	}
	others := make([]float32, len(p.otherRows)*m.width())
	p.others = m.imageReader(engine.Input{Floats: others})
	return p, m.batch.Load(ctx, others, items) // Load fills others, which p.others reads.
}

// fetchPartners exchanges feature maps or images with all other ranks. This worker receives the partners of its own rows, each once,
// in m.stores.others, and sends those of its rows that others need.
func (m *mixing) fetchPartners(ctx context.Context) (partners, error) {
	place := m.place
	p := partners{lo: place.lo, hi: place.hi, own: m.stores.own.Get, otherRows: m.partnerRows(place.lo, place.hi), others: m.stores.others.Get}
	// Without the gradient cache, own images are still in the batch, and keepMixable has not stored them.
	if m.mixes(metrix.LevelInput) && !m.cache {
		own, err := m.batch.Images(0, place.hi-place.lo)
		if err != nil {
			return p, err
		}
		p.own = m.imageReader(own)
	}
	m.stores.others.Reset(m.width(), len(p.otherRows))
	// The exchange reads the outgoing row r with p.own, at the index r - firstID. The incoming rows arrive in the order of the ranks,
	// which is that of otherRows.
	ex := m.partnerExchange()
	ex.from, ex.firstID = p.own, place.lo
	ex.to = &m.stores.others
	return p, m.exchange(ctx, ex)
}

// partnerExchange says which feature maps or images go from which rank to which, and in what format.
func (m *mixing) partnerExchange() exchange {
	place := m.place
	// what names the collective, and wire is the number format. Only feature maps may be rounded on the way.
	ex := exchange{what: "feature maps", wire: m.cfg.Mix.Wire}
	if m.mixes(metrix.LevelInput) {
		ex.what, ex.wire = "images", allreduce.Float32
	}
	needs := make([][]int32, place.World) // the other workers' rows that each rank needs
	for rank := range needs {
		needs[rank] = m.partnerRows(place.span(rank))
	}
	// A rank sends to another those of its rows that the other needs.
	ex.ids = place.pairwise(func(from, to int) []int32 {
		lo, hi := place.span(from)
		return between(needs[to], lo, hi)
	})
	return ex
}
