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

// joinFabric decides whether the step uses a fabric, alike on all workers.
func (s *step) joinFabric(ctx context.Context) error {
	f, offered := s.place.Ring.(*fabric.Ring)
	if !offered {
		return nil
	}
	if reason := s.whyNoWorkerJoins(); reason != "" {
		f.Decline(reason)
		return nil
	}
	joined, err := f.Begin(ctx, s.batch.Step, s.devices, s.whyThisWorkerCannotJoin)
	if joined {
		s.reduction.fabric = f
	}
	return err
}

// whyNoWorkerJoins returns a reason against the fabric that holds for all workers. If it returns "", only a lack of device memory can
// still keep the step from the fabric.
func (s *step) whyNoWorkerJoins() string {
	if len(s.devices) == 0 {
		return "the engine is not xla"
	}
	_, can := s.devices[0].(gpulink.Accelerator)
	switch {
	case !can:
		return "the engine is not xla"
	case s.settings.Short:
		return "train.wire is not exact"
	case s.path.isFused():
		return ""
	case s.mixed != nil:
		return "a step with this mixup of images or feature maps is not fused"
	case !s.lossIsFusable():
		return "a step with this model and loss is not fused"
	}
	return ""
}

// whyThisWorkerCannotJoin returns "" if this worker's devices have the memory for a fused step and for the sums of all gradients, and
// otherwise the reason.
func (s *step) whyThisWorkerCannotJoin() string {
	if !s.path.isFused() {
		return "the step is not fused, since it needs the gradient cache"
	}
	run, limit := s.memoryOf(s.place, s.batch)
	run.Recompute, run.ImagesOnHost = s.cache, !s.onDevice
	if limit > 0 && !run.FitsWithFabric(limit) {
		return gpumemory.NoRoomForFabric
	}
	return ""
}

// gradientOverFabric is gradient for a step that uses the fabric. Until the workers have committed the step, a loss that is not finite
// may come from a sum that was aborted.
func (s *step) gradientOverFabric(ctx context.Context) (out Outcome, err error) {
	r := &s.reduction
	defer func() { err = r.fabric.End(err) }()
	finish, err := s.forwardAndLoss(ctx)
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
	if err := r.fabric.Start(host.Active(s.blocks, s.headOnly).Lo); err != nil {
		return out, err
	}
	// A divergence is not returned here, but through Commit, so that all workers learn of it.
	lossErr := finish()
	if lossErr != nil && !errors.Is(diverged(lossErr), ErrDiverged) {
		return out, inStage("loss", lossErr)
	}
	if err := r.reduce(ctx, r.figures(), allreduce.Float32); err != nil {
		return out, err
	}
	err = r.fabric.Commit(lossErr == nil, func() { s.cfg.Phase("backward") })
	if err == nil {
		err = r.takeSums()
	}
	s.cfg.Phase("reduce")
	if err != nil {
		return out, err
	}
	return s.outcome()
}

// sumOverFabric starts the sums of each range that is announced.
func (o *overlap) sumOverFabric() error {
	for part := range o.ready {
		if err := o.fabric.Start(part.Lo); err != nil {
			return err
		}
	}
	return nil
}

// takeSums has the replica treat the sums of all workers as its own gradients. The fabric has summed them, so Reduce gets no all-reduce.
func (r *reduction) takeSums() (err error) {
	if !r.headOnly {
		for _, part := range trainedRanges(r.trained, r.blocks.Backbone.Hi) {
			err = cmp.Or(err, r.replica.Reduce(part, nil))
		}
	}
	return cmp.Or(err, r.replica.Reduce(engine.Part{Lo: r.blocks.Head.Lo, Hi: r.blocks.Proxies.Hi}, nil))
}
