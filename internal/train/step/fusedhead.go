package step

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/numeric/classorder"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
)

// If nothing is mined, accelerators can compute head, mixup and loss without the host (mixpool.Device). Such a step is called fused.
// With feature mixup of all negatives, fusing changes the rounding, so only the recipe and the batch decide whether a step is fused.
// Without mixed images or feature maps, fusing does not change the rounding.
//
// The first device, as a mixpool.Device, queues the work of all. A mixpool.Step tells it what to compute, and gives it functions with
// which it exchanges rows with the other workers. A step (s) is one call of Trainer.Step, and embeds its Trainer.

// setup describes the steps to mixpool.Place, which decides where their mixup runs, for batches with classRows rows of each class.
func (t *Trainer) setup(classRows int) mixpool.Setup {
	c := &t.cfg
	_, lossShards, _ := t.settings.LossShard(0)
	var further []mixpool.Term
	for _, term := range c.Terms {
		further = append(further, mixpool.Term{Form: term.Form, BatchOnly: term.BatchOnly})
	}
	return mixpool.Setup{
		Network: c.Network, Loss: c.Loss, Further: further, Mix: c.Mix.MixConfig, WithinShards: c.Mix.WithinShards,
		Rows: c.Rows, ClassRows: classRows, Shards: c.Shards, LossShards: lossShards,
		Memory: c.Memory.Size, Proxies: t.blocks.Proxies.Len() / t.dim, Semi: t.semi != nil,
	}
}

// canFuseMixup reports whether the accelerators fuse steps with all negatives, for batches with classRows rows of each class. spread
// says that a class's rows lie in different shards.
func (t *Trainer) canFuseMixup(classRows int, spread bool) bool {
	if len(t.devices) == 0 {
		return false
	}
	_, ok := t.devices[0].(mixpool.Device)
	setup := t.setup(classRows)
	setup.Spread = spread
	return ok && mixpool.Place(setup).Fused
}

// partners is the number of rows that a row can be mixed with.
func (t *Trainer) partners() int {
	if t.cfg.Mix.WithinShards {
		return t.cfg.Rows / t.cfg.Shards
	}
	return t.cfg.Rows
}

// classRows returns k if the labels are different classes of k consecutive rows each, and otherwise 0.
func classRows(labels []int32) int {
	classes := slices.Compact(slices.Clone(labels)) // one label for each run of equal labels
	k := len(labels) / len(classes)
	for i, label := range labels {
		isInPlace := i/k < len(classes) && label == classes[i/k]
		if !isInPlace || label < 0 { // A negative label is no class.
			return 0
		}
	}
	// No class may occur in two places.
	slices.Sort(classes)
	if len(slices.Compact(classes))*k != len(labels) {
		return 0
	}
	return k
}

// classLayout returns classRows of the batch in the order of its classes, and whether its rows have another order.
func (b *Batch) classLayout() (rows int, spread bool) {
	order := classorder.Of(b.Labels)
	return classRows(classorder.Apply(order, b.Labels)), order != nil
}

// fusesMixup reports whether the accelerators fuse this step, which mixes with all negatives.
func (s *step) fusesMixup() bool {
	k, spread := s.batch.classLayout()
	// Fusing needs classes of equal size, a negative among each row's partners, and shards whose size is a multiple of a class's.
	return s.canFuseMixup(k, spread) && k > 0 && k < s.partners() && s.place.shardRows%k == 0
}

// fusesLoss reports whether the accelerators fuse this step, which mixes no images or feature maps. That needs the memory to
// keep the images on them (onDevice), and to do without the gradient cache.
func (s *step) fusesLoss() bool { return s.onDevice && !s.cache && s.lossIsFusable() }

// lossIsFusable is fusesLoss for accelerators with enough memory. It is the same on all workers.
func (s *step) lossIsFusable() bool {
	liveHead := s.mode == engine.Train && len(s.blocks.Live[model.Head]) > 0 // the head's statistics are counted together with the backbone's
	isHeadOnly := len(s.trained) == 0
	if isHeadOnly || liveHead {
		return false
	}
	d, ok := s.devices[0].(mixpool.Device)
	return ok && d.FusesLoss(s.comparison(context.Background()))
}

// fuseMixup is path.loss of a fused step with all negatives. finish adds the loss to the step's figures, once the devices have it.
func (s *step) fuseMixup(ctx context.Context) (finish func() error, err error) {
	k, _ := s.batch.classLayout()
	return s.fuse(ctx, mixpool.Step{
		Gather: s.gatherRows(ctx), Scatter: s.scatterSums(ctx),
		ClassRows: k, WithinShards: s.cfg.Mix.WithinShards, BFloat16: s.cfg.Mix.Wire == allreduce.BFloat16,
		Pairs: func() *metrix.MixedRows {
			m := s.mixed       // pairAll chooses its partners and its lambdas.
			_ = m.pairAll(ctx) // fusesMixup has checked that there are negatives
			return &metrix.MixedRows{First: m.first, Second: m.second, Lambda: m.lambda}
		},
	})
}

// fuseLoss is path.loss of a fused step that mixes no images or feature maps.
func (s *step) fuseLoss(ctx context.Context) (finish func() error, err error) {
	f := mixpool.Step{Head: func(i int) engine.Forward {
		return engine.Forward{Shard: i, Stages: engine.HeadOnly, Mode: s.mode, Keep: s.keepShard(i)}
	}}
	// check refuses embeddings that are not finite, and inspect measures their similarity. Each runs once: in the background as soon as
	// the embeddings have been gathered over the ring, or else in finish.
	check, inspect := sync.OnceValue(s.checkRows), sync.OnceFunc(s.measureRows)
	if s.reduction.throughHosts() { // the host looks at the embeddings while the accelerators compute the loss
		gather, scatter := s.gatherRows(ctx), s.scatterSums(ctx)
		f.Gather = func(what string, x []float32, width int) error {
			err := gather(what, x, width)
			if err == nil {
				s.background.Go(func() {
					if check() == nil {
						inspect()
					}
				})
			}
			return err
		}
		f.Scatter = func(what string, x []int64, width int) error {
			if err := check(); err != nil { // also for workers without a shard of the loss
				return err
			}
			return scatter(what, x, width)
		}
	}
	readLoss, err := s.fuse(ctx, f)
	finish = func() error {
		lossErr := readLoss()
		if err := cmp.Or(check(), lossErr); err != nil {
			return err
		}
		inspect()
		return nil
	}
	return finish, err
}

// gatherRows returns the function with which a fused step completes its own rows in x by those of the other workers, over the ring.
// It returns nil for a single worker, and with a fabric.
func (s *step) gatherRows(ctx context.Context) func(what string, x []float32, width int) error {
	if !s.reduction.throughHosts() {
		return nil
	}
	return func(what string, x []float32, width int) error {
		return s.place.Ring.AllGather(ctx, s.batch.Step, what, x, s.place.batchParts(width))
	}
}

// scatterSums returns the function with which a fused step adds the other workers' sums to those of its own rows in x, over the ring.
// It returns nil for a single worker, and with a fabric.
func (s *step) scatterSums(ctx context.Context) func(what string, x []int64, width int) error {
	if !s.reduction.throughHosts() {
		return nil
	}
	return func(what string, x []int64, width int) error {
		return s.place.Ring.ReduceScatterInt64(ctx, s.batch.Step, what, x, s.place.batchParts(width))
	}
}

// fuse takes the place of the stages from gather to scatter, and of the backward pass through the head.
func (s *step) fuse(ctx context.Context, f mixpool.Step) (finish func() error, err error) {
	defer s.cfg.Phase("loss") // ends the timed phase of that name
	f.Comparison, f.Devices, f.Maps = s.comparison(ctx), s.devices, s.maps
	// Fuse queues the work. It returns the gradients of the feature maps on the devices, and a function that reads the loss.
	dMaps, loss, err := s.devices[0].(mixpool.Device).Fuse(f)
	s.dMaps = dMaps
	finish = func() error { return s.addLoss(loss()) }
	return finish, errors.Join(err, s.addReplaced())
}

// fusedMapGradient returns the gradient of the feature maps of own shard i, which fuse has left on the devices.
func (s *step) fusedMapGradient(i int) (engine.Input, error) {
	return engine.Input{Device: s.dMaps[i]}, nil
}
