package step

import (
	"cmp"
	"context"
	"errors"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/engine/host"
	"github.com/metrixml/metrix/internal/train/fabric"
)

// If the ring has a fabric, the accelerators of all workers sum a fused step among themselves. The ring then only carries the step's
// figures, such as the loss.
//
// Each step calls the methods of fabric.Ring in this order. Begin agrees on the fabric with all workers. Start queues the sums of the
// gradients from an index on, and is called with falling indices as the backward pass proceeds. Commit waits until all workers have
// confirmed their sums. End follows in any case, also after an error.
//
// s.reduction is the step's all-reduce. It sums one vector, which has the gradients of the backbone, the head and the proxies, in this
// order, and then the figures. Its blocks give the range of each.

// joinFabric decides whether the step uses a fabric, alike on all workers. If so, it sets s.reduction.fabric.
func (s *step) joinFabric(ctx context.Context) error {
	ring, offered := s.place.Ring.(*fabric.Ring) // The ring has this type only if the workers have asked for NCCL.
	if !offered {
		return nil
	}
	if reason := s.whyNoWorkerJoins(); reason != "" {
		ring.Decline(reason) // This only reports the reason.
		return nil
	}
	// Only the first Begin of a generation connects, and calls the function. One worker's reason keeps all from the fabric.
	joined, err := ring.Begin(ctx, s.batch.Step, s.devices, s.whyThisWorkerCannotJoin)
	if joined {
		s.reduction.fabric = ring
	}
	return err
}

// whyNoWorkerJoins returns a reason against the fabric that holds for all workers. If it returns "", only a lack of device memory can
// still keep the step from the fabric.
func (s *step) whyNoWorkerJoins() string {
	if len(s.devices) == 0 {
		return "the engine is not xla"
	}
	if _, canLink := s.devices[0].(gpulink.Accelerator); !canLink {
		return "the engine is not xla"
	}
	if s.settings.Short { // Gradients are compressed.
		return "train.wire is not exact"
	}
	if s.path.isFused() {
		return ""
	}
	// The step is not fused. Its mixup and its loss are reasons that all workers share.
	if s.mixed != nil {
		return "a step with this mixup of images or feature maps is not fused"
	}
	if !s.lossIsFusable() {
		return "a step with this model and loss is not fused"
	}
	return "" // Only this worker's memory prevents the fusion, which whyThisWorkerCannotJoin reports.
}

// whyThisWorkerCannotJoin returns "" if this worker's devices have the memory for a fused step and for the sums of all gradients, and
// otherwise the reason.
func (s *step) whyThisWorkerCannotJoin() string {
	if !s.path.isFused() {
		return "the step is not fused, since it needs the gradient cache"
	}
	// run describes the step for an estimate of its device memory, here with the residence that the step really has. A limit of 0
	// says that the devices report none.
	run, limit := s.memoryOf(s.place, s.batch)
	run.Recompute, run.ImagesOnHost = s.cache, !s.onDevice
	if limit > 0 && !run.FitsWithFabric(limit) {
		return gpumemory.NoRoomForFabric
	}
	return ""
}

// gradientOverFabric replaces the method gradient in a step that uses the fabric: it runs all stages but the update. Until the workers
// have committed the step, a loss that is not finite may come from a sum that was aborted.
func (s *step) gradientOverFabric(ctx context.Context) (out Outcome, err error) {
	reducer := &s.reduction
	defer func() { err = reducer.fabric.End(err) }()
	readLoss, err := s.forwardAndLoss(ctx) // readLoss may be called only after the backward pass has been launched.
	if err != nil {
		return out, err
	}
	if err := s.prepareNext(); err != nil {
		return out, inStage("uploading the next batch", err)
	}
	// The host's work is done here, before and after the pass, so backward is given none.
	nothing := func() error { return nil }
	if err := s.backward(ctx, hostWork{readLoss: nothing, prepare: nothing, computed: func() {}}); err != nil {
		return out, err
	}
	// The backward pass has been launched, so the sums of all remaining weights that the update changes can be queued.
	// host.Active is the range of those weights.
	if err := reducer.fabric.Start(host.Active(s.blocks, s.headOnly).Lo); err != nil {
		return out, err
	}
	// A divergence is not returned here, but through Commit, so that all workers learn of it. diverged turns the error of
	// values that are out of range into ErrDiverged.
	lossErr := readLoss()
	if lossErr != nil && !errors.Is(diverged(lossErr), ErrDiverged) {
		return out, inStage("loss", lossErr)
	}
	// The figures go through the ring, not the fabric.
	if err := reducer.reduce(ctx, reducer.figures(), allreduce.Float32); err != nil {
		return out, err
	}
	lossIsFinite := lossErr == nil
	backwardEnded := func() { s.cfg.Phase("backward") } // Phase marks the end of a stage, for the step's timing.
	err = reducer.fabric.Commit(lossIsFinite, backwardEnded)
	if err == nil {
		err = reducer.takeSums()
	}
	s.cfg.Phase("reduce")
	if err != nil {
		return out, err
	}
	return s.outcome()
}

// sumOverFabric starts the sums of each range of gradients that the backward pass announces to the overlap (overlap.go).
// It runs beside that pass, until the channel of announcements is closed.
func (o *overlap) sumOverFabric() error {
	for part := range o.announcements {
		if err := o.fabric.Start(part.Lo); err != nil {
			return err
		}
	}
	return nil
}

// takeSums has the replica treat the sums of all workers as its own gradients. The fabric has summed them, so Reduce gets no all-reduce.
func (r *reduction) takeSums() (err error) {
	if !r.headOnly {
		// trainedRanges covers the backbone's trained weights, and leaves out large gaps of frozen ones.
		for _, part := range trainedRanges(r.trained, r.blocks.Backbone.Hi) {
			err = cmp.Or(err, r.replica.Reduce(part, nil))
		}
	}
	headAndProxies := engine.Part{Lo: r.blocks.Head.Lo, Hi: r.blocks.Proxies.Hi}
	return cmp.Or(err, r.replica.Reduce(headAndProxies, nil))
}
