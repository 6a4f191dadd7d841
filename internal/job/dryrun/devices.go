package dryrun

import (
	"fmt"
	"math/bits"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// This file plans a run on GPUs: the memory that they and their host need, and whether the run fits a card. A gpumemory.Run is the work
// of one GPU. Its method Within(limit) returns the fastest variant of that work which fits a limit, or else the smallest, and says whether
// it fits. All variants have the same result. A variant with Recompute uses the gradient cache, and MixesAll says that the step is fused.
// XLA is the engine that computes on GPUs. A Bytes is a named amount of memory or traffic, and Total adds such amounts.

// The host memory that XLA's plugin for NVIDIA GPUs takes, measured on the stub driver (internal/standin). The real driver's memory is
// not included.
const (
	pluginBytes = 310 << 20
	// XLA's allocator needs 8 bytes of host memory to index each 256 bytes of GPU memory.
	gpuBytesPerIndexByte = 256 / 8
	// The allocator's pool grows in large pieces, and exceeds the peak by about 1/unusedPoolPart.
	unusedPoolPart = 4
	// extractedWeightBytes is the memory for one weight on a GPU that only extracts features: a float32, and its copy in bf16.
	extractedWeightBytes = floatBytes + bf16Bytes
	// blocksInTransit is the number of blocks of images that each GPU has in transit during an evaluation.
	blocksInTransit = 2
)

// pluginMemory is the host memory of XLA's plugin, given the bytes of the images that are in transit to the GPUs at one time. The images
// pass through a page-locked pool, which doubles when it is full and has gaps. Weights and gradients are page-locked in place, at no cost.
func pluginMemory(images int64) []Bytes {
	withGaps := images + images/2
	return []Bytes{
		{"XLA's plugin", pluginBytes},
		{"page-locked buffers", 1 << bits.Len64(uint64(withGaps))}, // the next power of two
	}
}

// addMemory adds parts to the host's memory.
func (d *Plan) addMemory(parts ...Bytes) {
	d.Memory = append(d.Memory, parts...)
	d.MemoryBytes = Total(d.Memory)
}

// allocatorIndex is the host memory of XLA's allocator, for GPUs that each need the given bytes.
func allocatorIndex(gpus int, bytes int64, card gpumemory.Card) Bytes {
	return Bytes{"XLA's allocator", int64(gpus) * min(bytes+bytes/unusedPoolPart, card.Limit) / gpuBytesPerIndexByte}
}

// extractionMemory is the host memory with which GPUs extract the cached features of a network.
func extractionMemory(n *model.Network, gpus int, card gpumemory.Card) []Bytes {
	images := imageBytes(n) * blocksInTransit * evaluate.BlockRows * int64(gpus)
	return append(pluginMemory(images), Bytes{"images of the feature extraction", images}, allocatorIndex(gpus, extractedWeightBytes*int64(n.NumParams()), card))
}

// OnGPUs completes the plan of r for workers that have gpus GPUs each. Memory then counts only host memory. cards lists the kinds of GPU
// from the smallest to the largest; without any, it plans for common GPU models. The amounts are those for the largest card. OnGPUs
// adds to the plan, so it must be called only once.
func (d *Plan) OnGPUs(r *recipe.Recipe, gpus int, cards ...gpumemory.Card) error {
	if len(cards) == 0 {
		cards = gpumemory.CommonCards()
	}
	largest := cards[len(cards)-1]
	n, err := r.NewNetwork()
	if err != nil {
		return err
	}
	if r.KeepsFeatures() { // With cached features, only their extraction counts for the GPUs.
		d.addMemory(extractionMemory(n, gpus, largest)...)
		return nil
	}
	form, err := r.Loss.NewForm()
	if err != nil {
		return err
	}
	run := d.workOfBusiestGPU(r, n, gpus)
	// With --transport nccl, the workers still use the ring if the recipe or the memory of the card rules NCCL out.
	d.usesNCCL = d.AsksForNCCL && d.whyNoNCCLOnCard(r, n, run, largest) == ""
	var ncclRanks int64 // the GPUs of all workers; 0 without NCCL
	if d.usesNCCL {
		ncclRanks = int64(r.Workers * gpus)
	}
	// These replace what Of has computed for CPUs: a worker's host memory, the bytes that it sends in a step, the mixed embeddings that
	// are gathered for each row, and the texts that say where the mixup and the loss are computed.
	d.Memory = d.memory(r, n, form, gpus)
	d.Sent = d.traffic(r, n, run.MixesAll, ncclRanks)
	d.mixesSent = gatheredMixes(r, n, run.MixesAll)
	d.Mixup = d.mixupText(r)
	d.Loss = d.lossOnGPUs(r)
	variant, _ := run.Within(largest.Limit)
	for _, term := range variant.Terms() { // A term is a named part of the memory of a GPU.
		d.gpuMemory = append(d.gpuMemory, Bytes(term))
	}
	d.cards = d.fitOnCards(run, cards, !finishesShards(r))
	d.GPUFit = nil
	for _, card := range d.cards {
		d.GPUFit = append(d.GPUFit, card.String())
	}
	d.addMemory(allocatorIndex(gpus, allocatedOnGPU(r, run, largest), largest))
	return nil
}

// allocatedOnGPU is the memory that a run takes on a card. That can be more than it needs, since a worker uses spare room for speed.
func allocatedOnGPU(r *recipe.Recipe, run gpumemory.Run, card gpumemory.Card) int64 {
	run.Recompute = false // a worker skips the gradient cache if it has the room
	fastest, _ := run.Within(card.Limit)
	// With the gradient cache, the worker fills the spare room with the activations of as many shards as fit, unless it mixes images or
	// finishes each shard at once.
	if fastest.Recompute && fastest.MixedImages == 0 && !finishesShards(r) {
		return max(fastest.Bytes(), run.Usable(card.Limit))
	}
	return fastest.Bytes()
}

// finishesShards reports whether a step finishes each shard before the next, and so repeats no forward pass (internal/train/step/earlyshards.go).
// That needs a loss which compares a shard only with proxies, and not with the embeddings of other shards.
func finishesShards(r *recipe.Recipe) bool {
	mixesAtMostEmbeddings := r.Mix.Level == metrix.LevelNone || r.Mix.Level == metrix.LevelEmbed
	return mixesAtMostEmbeddings && r.MixupSetup(0).IndependentShards() // 0 stands for an unknown number of classes.
}

// busyRows is the size of a shard that keeps a GPU busy.
const busyRows = 64

// FewerShards returns a smaller number of shards that still fits the card and does not move mixup between the GPUs and the host. It
// returns 0 if there is none. gpus is the run's total number of GPUs, of which a worker has workerGPUs.
func (d *Plan) FewerShards(r *recipe.Recipe, gpus, workerGPUs int, card gpumemory.Card) (fewest int) {
	candidate := *r // the recipe with the number of shards that was tried last
	// The search ends once the shards that were tried last are large enough to keep a GPU busy. The shards must divide evenly
	// among the GPUs, and the batch's classes and unlabelled images among the shards.
	for shards := d.Batch.Shards - 1; shards >= gpus && d.Batch.Rows/candidate.Batch.Shards < busyRows; shards-- {
		if shards%gpus != 0 || r.Batch.Classes%shards != 0 || r.Semi.Unlabelled%shards != 0 {
			continue
		}
		candidate.Batch.Shards = shards
		if d.WouldFit(&candidate, workerGPUs, card) && d.mixupPlacement(&candidate).OnHost() == d.mixupPlacement(r).OnHost() {
			fewest = shards
		}
	}
	return fewest
}

// WouldFit reports whether r, which is the plan's recipe with another batch, fits the card even if one worker with gpus GPUs has all shards.
func (d *Plan) WouldFit(r *recipe.Recipe, gpus int, card gpumemory.Card) bool {
	if r.KeepsFeatures() {
		return true
	}
	n, err := r.NewNetwork()
	if err != nil {
		return false
	}
	b, trial := r.Batch, *d
	trial.Batch = Batch{Classes: b.Classes, Images: b.Images, Rows: b.Classes*b.Images + r.Semi.Unlabelled, Shards: b.Shards, Own: b.Shards}
	_, fits := trial.workOfBusiestGPU(r, n, gpus).Within(card.Limit)
	return fits
}

// cardFit says whether a run fits a kind of GPU.
type cardFit struct {
	name   string
	text   string // plainFit, or what the user should know
	remedy string // how to make the run fit; empty if a worker would try it as it is
}

const plainFit = "fits"

func (f cardFit) String() string { return f.name + ": " + f.text }

// fitOnCards says for each kind of GPU whether the run fits. The first worker begins alone and the last may end alone, so the run
// must fit with all shards on one worker. repeatsForward says that the gradient cache repeats forward passes, which the user is then told.
func (d *Plan) fitOnCards(run gpumemory.Run, cards []gpumemory.Card, repeatsForward bool) (all []cardFit) {
	alone := run // the work of a GPU whose worker has all shards
	alone.Shards = ceilDiv(d.Batch.Shards, run.GPUs)
	for _, card := range cards {
		// fitsWithAll says that the run fits while all its workers take part, and fitsAlone that it does so on one worker.
		// fitsWithAll is enough for a run that waits for all its workers before it begins (BeginsTogether).
		variant, fitsWithAll := run.Within(card.Limit)
		smallest, fitsAlone := alone.Within(card.Limit)
		text := plainFit
		remedy := ""
		switch { // The first case that applies decides.
		case fitsAlone:
			if addsGradientCache := variant.Recompute && !run.Recompute; addsGradientCache && repeatsForward {
				text = "fits, by recomputing activations"
			}
		case smallest.FitsButForNCCL(card.Limit): // The run would fit if no room were reserved for NCCL's buffers.
			text = "is tried, but leaves little memory for NCCL"
		case fitsWithAll && d.BeginsTogether:
			text = "fits, unless workers are lost"
		default:
			remedy = gpumemory.LastResort                    // This advises a smaller model, smaller images or fewer trained weights.
			if micro := alone.Micro(card.Limit); micro > 0 { // Shards of micro rows would fit.
				remedy = fmt.Sprintf("add --set batch.micro=%d", micro)
			}
			text = fmt.Sprintf("does not fit (needs %s, has %s usable); %s", usertext.Bytes(smallest.Bytes()), usertext.Bytes(run.Usable(card.Limit)), remedy)
		}
		all = append(all, cardFit{card.Name, text, remedy})
	}
	return all
}

// GPUBytes is the memory of each GPU at its peak, after OnGPUs.
func (d *Plan) GPUBytes() int64 { return Total(d.gpuMemory) }

// workOfBusiestGPU describes the work of the GPU with the most shards, as input for package gpumemory. A worker has gpus GPUs.
func (d *Plan) workOfBusiestGPU(r *recipe.Recipe, n *model.Network, gpus int) gpumemory.Run {
	mixedImages, mixedMaps := hardestMixes(r) // These count the mixes of each row with its hardest negatives.
	form, _ := r.Loss.NewForm()               // The function Of, which makes the Plan, has already reported any error.
	// Proxies counts the weights of a step's proxies, and Moments the optimizer's values for each weight. ThroughHost says that the
	// host sums the gradients. In Batch, Rows is the size of a shard, Shards counts those of this GPU, and Remembered is the size of
	// the cross-batch memory. d.Batch.Own is the most shards that a worker has.
	return gpumemory.Run{
		Network: withFrozen(r, n), BF16: r.Engine.Precision == "bf16", Proxies: int(d.sampledProxyParams),
		FusedAttention: r.Engine.Attention == "cudnn" || gpumemory.ForcesFusedAttention(),
		Moments:        int(moments(r)), EMA: r.Optimizer.Average > 0, ClipNorm: r.Optimizer.ClipNorm > 0,
		GPUs: min(gpus, d.Batch.Shards), ThroughHost: r.Workers > 1 || r.Train.Wire != "exact", ByteWire: r.Train.Wire == "byte",
		Batch: gpumemory.Batch{
			Rows: d.Batch.shardRows(), Shards: ceilDiv(d.Batch.Own, gpus),
			Classes: d.Batch.Classes, ClassRows: d.Batch.Images, Unlabelled: r.Semi.Unlabelled, Remembered: r.Memory.Size,
			GroupClasses: form.GroupClasses,
			MixedImages:  int(mixedImages), MixedMaps: int(mixedMaps), MixesAll: d.mixupPlacement(r).Fused, WithinShards: r.Mix.Partners == "shard",
			Recompute: r.Batch.GradientCache == "on",
		},
	}
}

// mixupPlacement says where a run on GPUs computes its mixup: on the GPUs or on the host.
func (d *Plan) mixupPlacement(r *recipe.Recipe) mixpool.Placement {
	return mixpool.Place(r.MixupSetup(d.Data.Train.Classes))
}

// mixupText says in words where the mixup is computed. It is empty without mixup, and for an engine that always mixes on the host.
func (d *Plan) mixupText(r *recipe.Recipe) string {
	switch p := d.mixupPlacement(r); {
	case r.Mix.Level == metrix.LevelNone, !engine.HasOnGPUs(r.Engine.Name, engine.DeviceMixup):
		return ""
	case p.OnHost():
		return "on the host, since " + p.Reason
	case r.Mix.Partners == "shard":
		return "on the GPUs, within each shard"
	}
	return "on the GPUs, across the whole batch"
}
