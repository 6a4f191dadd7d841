package step

import (
	"context"
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/train/rowstore"
	"github.com/metrixml/metrix/metrix"
)

// hostWork is the host's work between the last launch of the backward pass and the end of the all-reduce. Each function acts once,
// however often it is called.
type hostWork struct {
	readLoss func() error // completes the step's figures, see reduction.figures
	prepare  func() error // prepares the next step
	computed func()       // notes that the backward pass is over
}

// The type step is the state of one training step, and mixing adds that of its mixed images or feature maps. s.path has the functions
// that depend on where the step mixes. There are two ways back:
//
//	one pass for each shard   backwardShard
//	mixed feature maps        backwardHeads for all shards, and then backwardBackbone for each, from its mapGradient
//
// In engine.Backward, Whole marks the pass that completes a shard's gradients. ready, if not nil, is told each range of the backbone's
// gradients that is complete for this worker.
//
// i always counts own shards. s.grads and m.grads have the loss's gradients with respect to the embeddings of own clean rows and of own
// mixes, of which each row has m.k. s.cache says that the gradient cache is in effect: tapes are then released after the forward pass,
// and s.recomputes says which shards repeat it.

// backward propagates the gradients of own shards' embeddings, clean and mixed. While only the head is trained, the backbone is left
// out. Otherwise its gradients are summed over all workers while the last shards complete them, and the functions of work are called
// before backward waits for that sum. If backward does not call them, its caller must.
func (s *step) backward(ctx context.Context, work hostWork) error {
	// With mixed feature maps, the heads of all shards come first, because a map's gradient also comes from the mixes of other shards.
	for _, stage := range s.path.heads {
		if err := stage(ctx); err != nil {
			return inStage("backward", err)
		}
	}
	// Without mapGradient, one pass goes through head and backbone. With it the heads are done, and only a trained backbone is left.
	propagate := s.backwardShard
	if s.path.mapGradient != nil {
		if s.headOnly {
			return nil
		}
		propagate = s.backwardBackbone
	}
	// A turn is the shards that are computed at the same time, one on each device. The first s.early shards are finished already.
	finishedTurns := s.early / engine.Devices(s.replica)
	turns := s.turns()[finishedTurns:]
	// With the gradient cache, the last shards may have kept their tapes. They then go first, which frees room for the others.
	lastShard := s.place.Own.Count - 1
	if s.cache && !s.recomputes(lastShard) {
		slices.Reverse(turns)
	}
	for turn, shards := range turns {
		if err := ctx.Err(); err != nil {
			return inStage("backward", err)
		}
		// Only the last turn completes the backbone's gradients, so only that turn overlaps with their all-reduce.
		if s.headOnly || turn < len(turns)-1 {
			if err := concurrently(shards, func(i int) error { return propagate(i, nil) }); err != nil {
				return inStage("backward", err)
			}
			continue
		}
		// A goroutine all-reduces the ranges that announce reports. finish waits for it, and must be called even after an error.
		summing := s.reduction.startOverlap(ctx)
		backwardErr := concurrently(shards, func(i int) error { return propagate(i, summing.announce) })
		if err := summing.finish(inStage("backward", backwardErr), work); err != nil {
			return err
		}
	}
	return nil
}

// backwardShard propagates the gradients of own shard i through all that is trained, the gradients of its mixes first.
func (s *step) backwardShard(i int, ready func(lo, hi int)) error {
	stages := engine.Both
	if s.headOnly {
		stages = engine.HeadOnly
	}
	if s.mixed != nil {
		if _, err := s.mixed.backwardMixes(i, engine.Backward{Stages: stages}); err != nil {
			return err
		}
	}
	tape, err := s.tapeOf(i)
	if err != nil {
		return err
	}
	defer tape.Release()
	_, err = s.replica.Backward(tape, s.shardGrads(i), engine.Backward{Stages: stages, Whole: true, Ready: ready})
	return err
}

// backwardMixes propagates the gradient with respect to own shard i's mixed embeddings. With the gradient cache, it first
// repeats their forward pass. If opt asks for the head only, dMaps is the gradient with respect to the mixed feature maps, and is valid
// until the next backward pass.
func (m *mixing) backwardMixes(i int, opt engine.Backward) (dMaps []float32, err error) {
	tape := m.tapes[i]
	if m.cache {
		const repeat = true
		if tape, err = m.forward(i, repeat); err != nil {
			return nil, err
		}
		defer tape.Release()
	}
	shardFloats := m.place.shardRows * m.k * m.dim
	return m.replica.Backward(tape, m.grads[i*shardFloats:][:shardFloats], opt)
}

// backwardHeads propagates gradients through the heads of own shards down to their feature maps, clean and
// mixed, and stores them. The gradient of a mix with another worker's feature map is also sent to that worker.
func (m *mixing) backwardHeads(ctx context.Context) error {
	ownRows, width := m.place.hi-m.place.lo, m.width() // width is the number of floats of a feature map
	ex := m.gradientExchange()                         // this also sets m.returned, the mixes of other workers whose second row is an own row
	// mapGrads gets a row for each own feature map. mixGrads gets one for each own mix, and then those that the exchange brings.
	m.stores.mapGrads.Reset(width, ownRows)
	m.stores.mixGrads.Reset(width, ownRows*m.k+len(m.returned))
	if err := m.eachShard(ctx, m.backwardHead); err != nil {
		return err
	}
	return m.exchange(ctx, ex)
}

// backwardHead propagates the gradients of own shard i through the head. Those with respect to its clean feature maps go into the store
// mapGrads, and those with respect to its mixes into mixGrads.
func (m *mixing) backwardHead(i int) error {
	head, err := m.headTapeOf(i)
	if err != nil {
		return err
	}
	dClean, err := m.replica.Backward(head, m.shardGrads(i), engine.Backward{Stages: engine.HeadOnly})
	if err != nil {
		return err
	}
	if err := m.putLocked(&m.stores.mapGrads, i*m.place.shardRows, dClean); err != nil {
		return err
	}
	// This is the shard's last pass through the head, so it is Whole for the head's gradients.
	dMixed, err := m.backwardMixes(i, engine.Backward{Stages: engine.HeadOnly, Whole: true})
	if err != nil {
		return err
	}
	return m.putLocked(&m.stores.mixGrads, i*m.place.shardRows*m.k, dMixed)
}

// putLocked stores rows of a shard, from the row index at on, under a lock, since other shards may be storing theirs.
func (m *mixing) putLocked(to *rowstore.Store, at int, rows []float32) error {
	m.loading.Lock()
	defer m.loading.Unlock()
	return to.Put(at, rows)
}

// headTapeOf returns the tape of own shard i for the head. That is the tape that was kept, which may also have the backbone. With the
// gradient cache, it is a new forward pass from the stored feature maps, which lie on an accelerator or in stores.own.
func (s *step) headTapeOf(i int) (engine.Tape, error) {
	if !s.recomputes(i) {
		return s.clean[i], nil
	}
	n, maps := s.place.shardRows, engine.Input{Device: s.maps[i]}
	if !s.onDevice {
		maps.Floats = make([]float32, n*s.cfg.Network.Features.Size())
		if err := s.stores.own.Get(maps.Floats, i*n); err != nil {
			return nil, err
		}
	}
	// Repeat keeps the batch statistics from being counted twice, and Keep has the same factors of stochastic depth as the first pass.
	return s.replica.Forward(maps, n, engine.Forward{Shard: i, Stages: engine.HeadOnly, Mode: s.mode, Repeat: true, Keep: s.keepShard(i)})
}

// backwardBackbone propagates the gradient with respect to the feature maps of own shard i through the backbone. That gradient is on
// the host (Floats) or on an accelerator (Device).
func (s *step) backwardBackbone(i int, ready func(lo, hi int)) error {
	dMaps, err := s.path.mapGradient(i)
	if err != nil {
		return err
	}
	defer release([]engine.DeviceRows{dMaps.Device})
	tape, err := s.tapeOf(i)
	if err != nil {
		return err
	}
	defer tape.Release()
	_, err = s.replica.Backward(tape, dMaps.Floats,
		engine.Backward{Stages: engine.BackboneOnly, Whole: true, Ready: ready, DeviceOut: dMaps.Device})
	return err
}

// mapGradient is path.mapGradient on the host, and needs the stores that backwardHeads has filled. It returns the gradient with
// respect to the feature maps of own shard i: the gradient of the clean rows, plus the contributions of all mixes with these maps, on
// any worker, added in the order of the mixes.
func (m *mixing) mapGradient(i int) (engine.Input, error) {
	n, width := m.place.shardRows, m.width()
	lo := m.place.lo + i*n // the shard's first row in the global batch
	// out has the shard's n rows, and a spare row that takes the gradients of all other shards' maps.
	out, spare := make([]float32, (n+1)*width), int32(n)
	rowInOut := func(row int32) int32 {
		if int(row) >= lo && int(row) < lo+n {
			return row - int32(lo)
		}
		return spare
	}
	if err := m.stores.mapGrads.Get(out[:n*width], i*n); err != nil {
		return engine.Input{}, err
	}
	d := make([]float32, width)      // the gradient with respect to one mix
	pair := make(metrix.Operator, 1) // An Operator is a list of mixes. This one has one mix at a time.
	for v := range m.first {         // all mixes of the global batch
		pair[0] = metrix.Pair{I: rowInOut(m.first[v]), J: rowInOut(m.second[v]), Lambda: m.lambda[v]}
		if pair[0].I == spare && pair[0].J == spare {
			continue
		}
		if err := m.stores.mixGrads.Get(d, m.mixGradIndex(v)); err != nil {
			return engine.Input{}, err
		}
		m.round(d) // as if it had been sent by another worker, so that the owner of a shard does not matter
		// The transpose of a mix adds lambda d to its first row, and (1 - lambda) d to its second.
		pair.Transpose(out, d, width)
	}
	return engine.Input{Floats: out[:n*width]}, nil
}

// tapeOf returns the tape of own shard i. That is the tape that was kept or, with the gradient cache, a new
// forward pass, which gives the same bits. The pass goes through the head alone if only the head is trained.
func (s *step) tapeOf(i int) (engine.Tape, error) {
	// headTapeOf serves both cases that need no images: it returns the tape that was kept, or starts from the stored feature maps.
	if !s.recomputes(i) || s.headOnly && s.keepsMaps() {
		return s.headTapeOf(i)
	}
	images, err := s.ownImages(i)
	if err != nil {
		return nil, err
	}
	opt := s.cleanForward(i)
	opt.Repeat = true
	return s.replica.Forward(images, s.place.shardRows, opt)
}

// shardGrads is the gradient with respect to the embeddings of own shard i.
func (s *step) shardGrads(i int) []float32 {
	n := s.place.shardRows * s.dim
	return s.ownRowGrads[i*n:][:n]
}
