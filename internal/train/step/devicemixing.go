package step

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/sampler"
)

// On accelerators, images and feature maps are mixed in device memory, and the gradients of mixed feature maps are propagated to their
// sources there too. Both are weighted sums of rows of a pool, with the order and the rounding of the host (mixing.go, backward.go).
// The pool holds the rows of each device's own shards, and copies of the other rows that the device needs. A row's id is its index
// in the batch, or for a gradient the index of its mix.
//
// The receiver m is the mixup of one step (mixing.go). m.pool.rows has one entry for each device, so its length is their number. This
// worker owns the rows [place.lo, place.hi). The forward pass calls shareRows, and then mixOnDevice for each shard. The backward pass of
// feature mixup calls backwardHeadsOnDevice, and then mapGradientOnDevice for each shard.
//
// Each row has m.k mixes, of the rows m.first and m.second. The first row of an own mix is always an own row. m.own.shards has the
// uploaded images of the own shards, and m.maps their feature maps. m.width is the number of floats of a row that is mixed.
// pool.fill begins the pool anew with own rows. addCopies then gives each device the further rows that it needs, and gets those of
// other workers from a callback.

// shareRows gives each device the images or feature maps that its shards are mixed with.
func (m *mixing) shareRows(ctx context.Context) error {
	place, shardRows := m.place, m.place.shardRows
	own, shape := m.own.shards, m.cfg.Network.Input
	if m.mixes(metrix.LevelFeature) {
		own, shape = m.maps, m.cfg.Network.Features
	}
	if err := m.pool.fill(m.step, own, place.lo, shardRows, shape); err != nil {
		return err
	}
	// Own shard i is on device i modulo the number of devices, which needs the second rows of that shard's mixes.
	needs := make([][]int32, len(m.pool.rows))
	for i := range place.Own.Count {
		device, firstMix := i%len(needs), (place.lo+i*shardRows)*m.k
		needs[device] = append(needs[device], m.second[firstMix:firstMix+shardRows*m.k]...)
	}
	// Other workers' images are loaded again from the dataset, unless the recipe has them fetched. Feature maps are always sent.
	if m.mixes(metrix.LevelInput) && !m.fetchesImages() {
		return m.pool.addCopies(needs, func(ids []int32) (engine.Input, error) { return m.loadImages(ctx, ids) })
	}
	// ex says which rows go from which rank to which. received has the ids of those that arrive here, in ascending order.
	ex := m.partnerExchange()
	received := m.partnerRows(place.lo, place.hi)
	if err := m.exchangeFromPool(ctx, ex, len(received)); err != nil {
		return err
	}
	return m.pool.addCopies(needs, m.incomingRows(received))
}

// loadImages loads the images of other workers' rows.
func (m *mixing) loadImages(ctx context.Context, rows []int32) (engine.Input, error) {
	items := make([]sampler.Item, len(rows))
	for i, row := range rows {
		items[i] = m.batch.Items[row]
	}
	// LoadInput allocates its result itself, and may give bytes. Load, which every batch has, fills floats.
	if m.batch.LoadInput != nil {
		return m.batch.LoadInput(ctx, items)
	}
	x := engine.Input{Floats: make([]float32, len(rows)*m.width())}
	return x, m.batch.Load(ctx, x.Floats, items)
}

// exchangeFromPool downloads the rows that other workers need, and exchanges them. numIncoming rows arrive, and replace the contents
// of stores.incoming, which is a store of rows on the host.
func (m *mixing) exchangeFromPool(ctx context.Context, ex exchange, numIncoming int) (err error) {
	m.stores.incoming.Reset(m.width(), numIncoming)
	// ex.ids[rank] lists, for each receiver, the ids that this rank sends. ex.from is the function with which the exchange reads them.
	if ex.from, err = m.pool.download(slices.Concat(ex.ids[m.place.Rank]...)); err != nil {
		return err
	}
	ex.firstID = 0                           // the pool's reader takes the ids themselves
	ex.to, ex.offset = &m.stores.incoming, 0 // the rows are stored from the store's beginning on
	return m.exchange(ctx, ex)
}

// incomingRows returns a function that reads rows of stores.incoming by their ids. received lists the ids of the stored rows,
// which ascend.
func (m *mixing) incomingRows(received []int32) func(ids []int32) (engine.Input, error) {
	return func(ids []int32) (engine.Input, error) {
		width := m.width()
		// Rows of zeros pad the result to one of a few sizes, because engines compile a program for each size.
		x := make([]float32, paddedRows(len(ids))*width)
		for i, id := range ids {
			at, _ := slices.BinarySearch(received, id)
			if err := m.stores.incoming.Get(x[i*width:][:width], at); err != nil {
				return engine.Input{}, err
			}
		}
		return engine.Input{Floats: x}, nil
	}
}

// combine computes weighted sums of rows of the pool on the device of own shard i. terms has the terms of each result, with rows by
// their ids. combine replaces these by indices into the pool. The sums are added to base, unless that is nil. The caller
// releases the result.
func (m *mixing) combine(i int, base engine.DeviceRows, terms [][]engine.Term) (engine.Input, error) {
	device := i % len(m.pool.rows)
	for _, row := range terms {
		for j := range row {
			row[j].Row = m.pool.indexOnDevice(device, row[j].Row)
		}
	}
	// If feature maps travel as bfloat16, local ones are rounded too, so that the result does not depend on who owns a row.
	rounds := m.mixes(metrix.LevelFeature) && m.cfg.Mix.Wire == allreduce.BFloat16
	x, err := m.devices[device].Combine(engine.Combination{Base: base, From: m.pool.rows[device], Terms: terms, BFloat16: rounds})
	return engine.Input{Device: x}, err
}

// mixOnDevice makes the mixed images or feature maps of own shard i.
func (m *mixing) mixOnDevice(i int) (engine.Input, error) {
	terms := make([][]engine.Term, m.place.shardRows*m.k)
	firstMix, _ := m.shardMixes(i) // This is the index of the shard's first mix, among all mixes of the batch.
	for at := range terms {
		v := firstMix + at
		terms[at] = []engine.Term{{Row: m.first[v], Weight: m.lambda[v]}, {Row: m.second[v], Weight: 1 - m.lambda[v]}}
	}
	return m.combine(i, nil, terms)
}

// backwardHeadsOnDevice is backwardHeads on accelerators: it runs the backward passes through the head, for all own shards.
// Afterwards the pool of each device has the gradients with respect to all mixes with that device's feature maps.
func (m *mixing) backwardHeadsOnDevice(ctx context.Context) error {
	place, shardRows := m.place, m.place.shardRows
	// ex takes the gradient of each mix to the owner of its second row. The call also lists the mixes that arrive here in m.returned.
	ex := m.gradientExchange()
	m.dMaps = make([]engine.DeviceRows, place.Own.Count)
	mixGrads := make([]engine.DeviceRows, place.Own.Count)
	defer release(mixGrads)
	// The head has run twice for a shard. Its pass over the clean rows gives m.dMaps[i], and that over the mixes gives mixGrads[i].
	backwardHead := func(i int) error {
		// headTapeOf returns the tape of the clean rows, and shardGrads the gradient with respect to their embeddings.
		head, err := m.headTapeOf(i)
		if err != nil {
			return err
		}
		_, err = m.replica.Backward(head, m.shardGrads(i), engine.Backward{Stages: engine.HeadOnly, DeviceMaps: &m.dMaps[i]})
		if err != nil {
			return err
		}
		// This is the pass over the mixes. It is the head's last one for the shard, which Whole says.
		_, err = m.backwardMixes(i, engine.Backward{Stages: engine.HeadOnly, Whole: true, DeviceMaps: &mixGrads[i]})
		return err
	}
	if err := m.eachShard(ctx, backwardHead); err != nil {
		return err
	}
	// The feature maps are no longer needed. From here on, the pool holds the gradients of the mixes, whose ids are the mixes' indices.
	release(m.maps)
	if err := m.pool.fill(m.step, mixGrads, place.lo*m.k, shardRows*m.k, m.cfg.Network.Features); err != nil {
		return err
	}
	if err := m.exchangeFromPool(ctx, ex, len(m.returned)); err != nil {
		return err
	}
	// A device has the gradients of its own mixes. It also needs those of the mixes whose second row it owns.
	needs := make([][]int32, len(m.pool.rows))
	for v, row := range m.second {
		if int(row) >= place.lo && int(row) < place.hi {
			ownShard := (int(row) - place.lo) / shardRows
			device := ownShard % len(needs)
			needs[device] = append(needs[device], int32(v))
		}
	}
	return m.pool.addCopies(needs, m.incomingRows(m.returned))
}

// mapGradientOnDevice is mapGradient on accelerators. It returns the gradient of the feature maps of own shard i: that of its clean
// rows, plus each row's share of the gradients of its mixes.
func (m *mixing) mapGradientOnDevice(i int) (engine.Input, error) {
	terms := make([][]engine.Term, m.place.shardRows)
	firstRow := m.place.lo + i*m.place.shardRows
	// add gives a row of the batch its share of the gradient of mix v, if the row is in this shard.
	add := func(row int32, v int, weight float32) {
		if at := int(row) - firstRow; at >= 0 && at < len(terms) {
			terms[at] = append(terms[at], engine.Term{Row: int32(v), Weight: weight})
		}
	}
	for v, lambda := range m.lambda {
		add(m.first[v], v, lambda)
		add(m.second[v], v, 1-lambda)
	}
	// The result is a new buffer, so the gradient of the clean rows can be freed.
	defer release(m.dMaps[i : i+1])
	return m.combine(i, m.dMaps[i], terms)
}
