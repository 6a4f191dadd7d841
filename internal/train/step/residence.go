package step

import (
	"fmt"
	"log/slog"
	"slices"
	"sort"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/numeric/classorder"
	"github.com/metrixml/metrix/metrix"
)

// The first half of this file decides where a step keeps its images and activations. The second half uploads the images accordingly.
// A step embeds its residence, so s.cache, s.onDevice, s.keptShards and s.refusal are the fields below.
//
// A variable named run is a gpumemory.Run, which describes the training for an estimate of its memory. Its variants hold less on a
// device, and are slower: with Recompute, only one shard's activations, and with ImagesOnHost, also only one shard's images.
// run.Shards counts the shards of one device, run.Rows the rows of a shard, and run.MixedImages the mixed images for each row.
// run.Within(limit) returns the fastest variant that fits, or else the smallest.
//
// A device is one of the worker's accelerators, and t.devices is empty on CPUs. "The cache" is the gradient cache.

// residence says where a step keeps what it needs more than once. The result has the same bits in every case.
type residence struct {
	cache      bool  // the gradient cache is in effect: tapes are released after the forward pass, and made again
	onDevice   bool  // own images and feature maps stay on the accelerators, and are mixed there
	keptShards int   // with the cache, how many shards of each device keep their tapes, beside its last
	refusal    error // not nil if not even one shard fits
}

// residenceFor chooses the fastest residence for which the devices have memory, once for each number of own shards.
// t.residences keeps these choices.
func (t *Trainer) residenceFor(place *Place, b *Batch) residence {
	if len(t.devices) == 0 {
		return residence{cache: t.cfg.GradientCache}
	}
	r, known := t.residences[place.Own.Count]
	if !known {
		r = t.fitResidence(place, b)
		t.residences[place.Own.Count] = r
	}
	return r
}

// memoryReporter is an accelerator that describes its training for an estimate of its memory use. It also knows its memory limit,
// which is 0 if it has none.
type memoryReporter interface {
	Memory() (run gpumemory.Run, limit int64)
	// EmptyLimit is the limit if other processes hold none of the device's memory.
	EmptyLimit() int64
}

// memoryOf describes the steps of a place as its busiest device sees them.
func (t *Trainer) memoryOf(place *Place, b *Batch) (run gpumemory.Run, limit int64) {
	run.Network = t.cfg.Network
	if d, ok := t.devices[0].(memoryReporter); ok {
		run, limit = d.Memory()
	}
	run.ThroughHost = run.ThroughHost || place.World > 1                                               // With other workers, gradients are summed on the host.
	labelled := slices.DeleteFunc(slices.Clone(b.Labels), func(label int32) bool { return label < 0 }) // Unlabelled rows have -1.
	// classorder.Of returns the permutation that brings the rows of each class together, or nil if they are together already.
	// All classes have equally many rows, so the index at which the second class begins is that number.
	byClass := classorder.Apply(classorder.Of(labelled), labelled)
	classRows := max(1, slices.IndexFunc(byClass, func(label int32) bool { return label != byClass[0] }))
	isSpread := classorder.Of(b.Labels) != nil // The rows of a class are not adjacent.
	// Remembered counts the embeddings of the cross-batch memory. GroupClasses limits an anchor's negatives to a group of classes.
	// MixesAll says that the devices mix feature maps with all negatives, and WithinShards that these are only those of a shard.
	run.Batch = gpumemory.Batch{
		Rows: place.shardRows, Shards: (place.Own.Count + len(t.devices) - 1) / len(t.devices),
		Classes: len(byClass) / classRows, ClassRows: classRows, Unlabelled: len(b.Labels) - len(byClass), Remembered: t.cfg.Memory.Size,
		GroupClasses: t.cfg.Loss.GroupClasses,
		MixedImages:  t.hardestMixesPerRow(metrix.LevelInput), MixedMaps: t.hardestMixesPerRow(metrix.LevelFeature),
		MixesAll: t.canFuseMixup(classRows, isSpread), WithinShards: t.cfg.Mix.WithinShards, Recompute: t.cfg.GradientCache,
	}
	return run, limit
}

// fitResidence finds the residence on accelerators. It estimates the memory of the run, and takes the fastest variant that fits. It may
// also reserve memory on the devices. A limit of 0 says that the devices report none.
func (t *Trainer) fitResidence(place *Place, b *Batch) residence {
	run, limit := t.memoryOf(place, b)
	variant, err := t.variantWithin(run, limit)
	if err != nil {
		return residence{refusal: err}
	}
	// The recipe does not ask for the gradient cache, and the estimate finds no need for it.
	if !variant.Recompute {
		return residence{onDevice: true}
	}
	// The recipe does not ask for the cache, but the memory needs it.
	if !t.cfg.GradientCache {
		slog.Info("the activations of all own shards do not fit into device memory; they are recomputed for the backward pass where the loss needs that", "shards", place.Own.Count)
		return residence{cache: true, onDevice: !variant.ImagesOnHost, keptShards: t.countKeptShards(run)}
	}
	// From here on the recipe asks for the cache. It is used with images on the host if they are loaded by shard, or do not fit.
	isLoadedByShard := !b.Loaded // Loaded says that all own images are in the host's memory for the whole step.
	if isLoadedByShard || variant.ImagesOnHost {
		return residence{cache: true, keptShards: t.countKeptShards(run)}
	}
	// With one shard for each device and no mixed images, the cache would save nothing, and the estimate has accepted that shard.
	// Otherwise the devices try to reserve the activations of all their shards, and the cache is used only if they cannot.
	hasEstimate := limit > 0
	allShardsFit := hasEstimate && run.Shards+run.MixedImages == 1
	if !allShardsFit {
		allShardsFit = t.reserve(run, run.Shards)
	}
	if !allShardsFit {
		// Without an estimate, the images stay on the devices if these have room for one shard.
		onDevice := hasEstimate || t.reserve(run, 1)
		return residence{cache: true, onDevice: onDevice, keptShards: t.countKeptShards(run)}
	}
	slog.Info("the activations of all own shards fit into device memory; the gradient cache is skipped", "shards", place.Own.Count,
		event.KeepsActivations.QuietAttr("")) // The attribute gives the record an event code, which the log's text does not show.
	return residence{onDevice: true}
}

// variantWithin returns the fastest variant of a run that is estimated to fit into limit bytes. If none fits, it returns the last
// that it has tried, and the result of refuseIfTooLarge.
func (t *Trainer) variantWithin(run gpumemory.Run, limit int64) (gpumemory.Run, error) {
	if limit <= 0 {
		return run, nil
	}
	variant, fits := run.Within(limit)
	if fits {
		return variant, nil
	}
	if variant.FitsButForNCCL(limit) { // Only the room for NCCL's buffers is lacking, and the estimate's other margins may provide it.
		slog.Warn("the run leaves little device memory for NCCL; if that runs out, start one worker for each GPU with --workers", event.GPUProblem.Attr(""))
		return variant, nil
	}
	return variant, t.refuseIfTooLarge(run)
}

// reserve allocates the activations of some shards on every device, and reports whether all have memory to spare. Each mix of
// a shard's images takes as much room as the shard itself. BatchBytes is the further room for images, feature maps and the loss.
// A device that fails allocates nothing, but the devices before it keep what they have allocated.
func (t *Trainer) reserve(run gpumemory.Run, shards int) bool {
	for _, d := range t.devices {
		if !d.Reserve(shards*(1+run.MixedImages), run.Rows, run.BatchBytes()) {
			return false
		}
	}
	return true
}

// countKeptShards returns residence.keptShards: the most shards whose activations can be reserved in addition to those of the last shard.
// At least one shard is left to be recomputed.
func (t *Trainer) countKeptShards(run gpumemory.Run) int {
	// No tapes are kept if mixed images need the room, or if each shard's backward pass follows its forward pass at once. That is
	// possible if the loss keeps the shards apart, and no feature maps are mixed.
	finishesEarly := t.hasIndependentShards() && t.cfg.Mix.Level != metrix.LevelFeature
	if run.MixedImages > 0 || finishesEarly {
		return 0
	}
	const lastShard, recomputedShard = 1, 1
	most := max(0, run.Shards-lastShard-recomputedShard)
	// Search finds the first count at which one more does not fit, beside the last shard.
	return sort.Search(most, func(kept int) bool {
		oneMore := kept + 1
		return !t.reserve(run, oneMore+lastShard)
	})
}

// refuseIfTooLarge returns an error for a run that would not fit even into empty devices. Any other run is tried: if other processes
// leave it too little memory, only this worker fails. It is called only with a limit above 0, so the device is a memoryReporter.
func (t *Trainer) refuseIfTooLarge(run gpumemory.Run) error {
	limit := t.devices[0].(memoryReporter).EmptyLimit()
	run.NCCL = false // Room for NCCL is no reason to refuse a run.
	variant, fits := run.Within(limit)
	if fits || variant.FitsButForNCCL(limit) {
		return nil
	}
	return tooLarge(variant, limit)
}

// tooLarge returns the error for shards that do not fit, which names the largest shard that would.
func tooLarge(run gpumemory.Run, limit int64) error {
	remedy := gpumemory.LastResort            // the advice to use a smaller model or smaller images
	if micro := run.Micro(limit); micro > 0 { // Micro is the most rows of a shard that fit, or 0.
		remedy = fmt.Sprintf("start a new run with --set batch.micro=%d", micro)
	}
	// A worker with several GPUs needs more memory on each, so the run may fit if every GPU has its own worker.
	onOneGPU := run
	onOneGPU.GPUs = 1
	if _, fits := onOneGPU.Within(limit); fits {
		remedy = "start one worker for each GPU with --workers, or " + remedy
	}
	return usererror.Mark(fmt.Errorf("the GPU would run out of memory: a shard of %d images needs an estimated %s, and %s are usable; %s",
		run.Rows, usertext.Bytes(run.Bytes()), usertext.Bytes(run.Usable(limit)), remedy))
}

// recomputes reports whether the backward pass of own shard i repeats its forward pass. There is room for at least one shard, so the last
// shards of each device keep their tapes, unless mixed images need the room.
func (s *step) recomputes(i int) bool {
	// A replica interleaves if it takes its shards in any order. Any other keeps no tape with the cache, and neither does a step that
	// mixes images.
	if !s.interleaves || s.mix.Level == metrix.LevelInput {
		return s.cache
	}
	devices := engine.Devices(s.replica)
	// A turn is the shards that are computed at the same time, one on each device.
	turn, lastTurn := i/devices, (s.place.Own.Count-1)/devices
	finishedEarly := i < s.early               // The shard's backward pass has followed its forward pass at once.
	keepsTape := turn >= lastTurn-s.keptShards // It is in the last turn, or in one of the keptShards turns before it.
	return s.cache && !finishedEarly && !keepsTape
}

// hardestMixesPerRow is how many of its hardest negatives each row is mixed with at a level of mixup, or 0 if no step mixes there.
// With LevelRandom, each step draws its level.
func (t *Trainer) hardestMixesPerRow(level string) int {
	if c := t.cfg.Mix.MixConfig; c.Level == level || c.Level == metrix.LevelRandom {
		return c.At(level).Hardest
	}
	return 0
}

// uploadedImages is the own images of a batch on the accelerators.
type uploadedImages struct {
	batch  *Batch
	shards []engine.DeviceRows // the images of each own shard, on that shard's device
}

// imageSlots is an accelerator that is faster if the images of all steps have the same addresses.
type imageSlots interface {
	// LockImages is called with all own images of a batch, before they are uploaded.
	LockImages(x engine.Input)
	// MoveToSlot moves uploaded images to the memory of a slot. The slot's earlier images must have been released.
	MoveToSlot(x engine.DeviceRows, slot int) error
}

// device is the accelerator of own shard i.
func (t *Trainer) device(i int) engine.Accelerator { return t.devices[i%len(t.devices)] }

// upload starts the copies of the own images of a batch, and does not wait for them. The caller must release the result's shards.
// b.Images(lo, hi) returns own rows, counted from the first.
func (s *step) upload(b *Batch) (uploadedImages, error) {
	shardRows := s.place.shardRows
	uploaded := uploadedImages{b, make([]engine.DeviceRows, s.place.Own.Count)}
	if d, ok := s.devices[0].(imageSlots); ok && b.Loaded {
		all, err := b.Images(0, len(uploaded.shards)*shardRows)
		if err != nil {
			return uploadedImages{}, err
		}
		d.LockImages(all)
	}
	for i := range uploaded.shards {
		x, err := b.Images(i*shardRows, (i+1)*shardRows)
		if err == nil {
			uploaded.shards[i], err = s.device(i).Upload(x, shardRows, s.cfg.Network.Input)
		}
		if err != nil {
			release(uploaded.shards)
			return uploadedImages{}, err
		}
	}
	return uploaded, nil
}

// takeImages uploads the images of the step to the accelerators, unless the previous step has done that. They become s.own,
// which stays empty if images stay on the host.
func (s *step) takeImages() (err error) {
	if s.refusal != nil {
		return s.refusal
	}
	// s.ahead is what the previous step has uploaded. It is dropped if it is of another batch, or if images now stay on the host.
	s.own, s.ahead = s.ahead, uploadedImages{}
	if s.own.batch != s.batch || !s.onDevice {
		release(s.own.shards)
		s.own = uploadedImages{}
		if s.onDevice {
			s.own, err = s.upload(s.batch)
		}
	}
	if err != nil || s.cache {
		return err
	}
	// Without the cache, each shard's images move to a fixed address, the slot of its turn, on devices that are faster so.
	for i, x := range s.own.shards {
		if d, ok := s.device(i).(imageSlots); ok {
			if err := d.MoveToSlot(x, i/len(s.devices)); err != nil {
				return err
			}
		}
	}
	return nil
}

// release frees all device rows in the lists that are not nil, and sets them to nil.
func release(lists ...[]engine.DeviceRows) {
	for _, list := range lists {
		for i, x := range list {
			if x != nil {
				x.Release()
				list[i] = nil
			}
		}
	}
}

// eachDevice calls do for all devices that have own shards, at the same time. The first turn has shard d on device d, so it
// lists these devices.
func (s *step) eachDevice(do func(d int) error) error { return concurrently(s.turns()[0], do) }
