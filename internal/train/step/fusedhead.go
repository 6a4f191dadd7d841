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

// If nothing is mined, accelerators can compute head, mixup and loss without the host. Such a step is called fused. There are two kinds:
//
//   - fuseMixup mixes feature maps with all negatives. Fusing changes its rounding, so only the recipe and the batch decide (fusesMixup).
//   - fuseLoss mixes nothing, or only embeddings. Fusing does not change its rounding, so the memory may decide too (fusesLoss).
//
// The first device, as a mixpool.Device, queues the work of all. A mixpool.Step tells it what to compute, and gives it functions with
// which it exchanges rows with the other workers. A step (s) is one call of Trainer.Step, and embeds its Trainer.

// mixpoolSetup describes the run to package mixpool, which decides where mixup runs. A batch has classSize rows of each class.
func (t *Trainer) mixpoolSetup(classSize int) mixpool.Setup {
	c := &t.cfg
	// The loss divides its anchors into lossShards ranges. That number is the same for any shard, so shard 0 is asked.
	_, lossShards, _ := t.settings.LossShard(0)
	// c.Terms are the terms that a sum of losses has beside c.Loss.
	var furtherTerms []mixpool.Term
	for _, term := range c.Terms {
		furtherTerms = append(furtherTerms, mixpool.Term{Form: term.Form, BatchOnly: term.BatchOnly})
	}
	return mixpool.Setup{
		Network: c.Network, Loss: c.Loss, Further: furtherTerms, Mix: c.Mix.MixConfig, WithinShards: c.Mix.WithinShards,
		Rows: c.Rows, ClassRows: classSize, Shards: c.Shards, LossShards: lossShards,
		// The block of the proxies has t.dim floats for each. Semi says that the batch has unlabelled rows.
		Memory: c.Memory.Size, Proxies: t.blocks.Proxies.Len() / t.dim, Semi: t.semi != nil,
	}
}

// canFuseMixup reports whether the accelerators fuse steps with all negatives, for batches with classSize rows of each class. spread
// says that a class's rows lie in different shards.
func (t *Trainer) canFuseMixup(classSize int, spread bool) bool {
	if len(t.devices) == 0 {
		return false
	}
	_, deviceFuses := t.devices[0].(mixpool.Device)
	setup := t.mixpoolSetup(classSize)
	setup.Spread = spread
	return deviceFuses && mixpool.Place(setup).Fused
}

// partnersPerRow is the number of rows that a row can be mixed with.
func (t *Trainer) partnersPerRow() int {
	if t.cfg.Mix.WithinShards {
		return t.cfg.Rows / t.cfg.Shards
	}
	return t.cfg.Rows
}

// rowsPerClass returns k if the labels are different classes of k consecutive rows each, and otherwise 0.
func rowsPerClass(labels []int32) int {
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

// classLayout returns the number of rows that each class has in the batch, or 0 if the classes differ in size or a row has no class.
// spread says that the rows of some class are not adjacent.
func (b *Batch) classLayout() (rows int, spread bool) {
	order := classorder.Of(b.Labels) // groups the rows by class; nil if they are grouped already
	return rowsPerClass(classorder.Apply(order, b.Labels)), order != nil
}

// fusesMixup reports whether the accelerators fuse this step, which mixes with all negatives.
func (s *step) fusesMixup() bool {
	classSize, spread := s.batch.classLayout()
	// Fusing needs classes of equal size, a negative among each row's partners, and shards whose size is a multiple of a class's.
	return s.canFuseMixup(classSize, spread) && classSize > 0 && classSize < s.partnersPerRow() && s.place.shardRows%classSize == 0
}

// fusesLoss reports whether the accelerators fuse this step, which mixes no images or feature maps. They must have
// enough memory to keep the images (s.onDevice), and to do without the gradient cache (s.cache).
func (s *step) fusesLoss() bool { return s.onDevice && !s.cache && s.lossIsFusable() }

// lossIsFusable is fusesLoss for accelerators with enough memory. It is the same on all workers.
func (s *step) lossIsFusable() bool {
	// A batch norm of the head that takes batch statistics prevents fusing, since they are counted together with the backbone's.
	headTakesStatistics := s.mode == engine.Train && len(s.blocks.Live[model.Head]) > 0
	isHeadOnly := len(s.trained) == 0 // no parameter of the backbone is trained
	if isHeadOnly || headTakesStatistics {
		return false
	}
	d, ok := s.devices[0].(mixpool.Device)
	// FusesLoss only checks that the device has programs for this loss. Nothing is computed, so any context will do.
	return ok && d.FusesLoss(s.comparison(context.Background()))
}

// fuseMixup is path.loss of a fused step with all negatives. finish adds the loss to the step's figures, once the devices have it.
func (s *step) fuseMixup(ctx context.Context) (finish func() error, err error) {
	classSize, _ := s.batch.classLayout()
	return s.fuse(ctx, mixpool.Step{
		Gather: s.gatherRows(ctx), Scatter: s.scatterSums(ctx),
		ClassRows: classSize, WithinShards: s.cfg.Mix.WithinShards, BFloat16: s.cfg.Mix.Wire == allreduce.BFloat16,
		// The device calls Pairs only for a loss that counts the mixes of the whole batch.
		Pairs: func() *metrix.MixedRows {
			m := s.mixed       // the step's mixes, whose partners and lambdas pairAll fills in
			_ = m.pairAll(ctx) // It cannot fail, since fusesMixup has checked that there are negatives.
			return &metrix.MixedRows{First: m.first, Second: m.second, Lambda: m.lambda}
		},
	})
}

// fuseLoss is path.loss of a fused step that mixes no images or feature maps. Its finish also checks the embeddings.
func (s *step) fuseLoss(ctx context.Context) (finish func() error, err error) {
	// Head describes the pass of own shard i through the head. Keep has the shard's factors of stochastic depth.
	work := mixpool.Step{Head: func(i int) engine.Forward {
		return engine.Forward{Shard: i, Stages: engine.HeadOnly, Mode: s.mode, Keep: s.keepShard(i)}
	}}
	// checkFinite refuses embeddings that are not finite, and measureSimilarity sets s.similarity. Each runs once: in the background as
	// soon as the embeddings have been gathered over the ring, or else in finish.
	checkFinite, measureSimilarity := sync.OnceValue(s.checkRows), sync.OnceFunc(s.measureRows)
	// If the embeddings travel over the ring, the host looks at them while the accelerators compute the loss.
	if s.reduction.throughHosts() {
		gather, scatter := s.gatherRows(ctx), s.scatterSums(ctx)
		work.Gather = func(what string, x []float32, width int) error {
			err := gather(what, x, width)
			if err == nil {
				s.background.Go(func() {
					if checkFinite() == nil {
						measureSimilarity()
					}
				})
			}
			return err
		}
		work.Scatter = func(what string, x []int64, width int) error {
			// Every worker fails here on embeddings that are not finite, also one that evaluates no shard of the loss.
			if err := checkFinite(); err != nil {
				return err
			}
			return scatter(what, x, width)
		}
	}
	readLoss, err := s.fuse(ctx, work)
	finish = func() error {
		lossErr := readLoss() // The host has the embeddings only after this call, unless it has gathered them.
		if err := cmp.Or(checkFinite(), lossErr); err != nil {
			return err
		}
		measureSimilarity()
		return nil
	}
	return finish, err
}

// gatherRows returns the function with which a fused step completes its own rows in x by those of the other workers, over the ring.
// It returns nil for a single worker, and with a fabric. what names the exchange, and x has width values for each row of the batch.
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

// fuse takes the place of the stages from gather to scatter, and of the backward pass through the head. It completes work
// with what both kinds of fused step need. finish is valid only if err is nil, and is called once the backward pass is queued.
func (s *step) fuse(ctx context.Context, work mixpool.Step) (finish func() error, err error) {
	defer s.cfg.Phase("loss") // ends the timed phase of that name
	// The comparison is the input of the loss. s.maps are the feature maps that the forward pass has left on the devices.
	work.Comparison, work.Devices, work.Maps = s.comparison(ctx), s.devices, s.maps
	// Fuse queues the work. It returns the gradients of the feature maps on the devices, and a function that reads the loss.
	dMaps, loss, err := s.devices[0].(mixpool.Device).Fuse(work)
	s.dMaps = dMaps
	finish = func() error { return s.addLoss(loss()) }
	// addReplaced adds another figure of the step: the number of own images that took the place of broken ones.
	return finish, errors.Join(err, s.addReplaced())
}

// fusedMapGradient returns the gradient of the feature maps of own shard i, which fuse has left on the devices.
func (s *step) fusedMapGradient(i int) (engine.Input, error) {
	return engine.Input{Device: s.dMaps[i]}, nil
}
