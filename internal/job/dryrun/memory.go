package dryrun

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/metrixml/metrix/internal/cli"
	"github.com/metrixml/metrix/internal/engine/gpumemory"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/results/outbox"
	"github.com/metrixml/metrix/internal/train/headsearch"
	"github.com/metrixml/metrix/internal/train/loader"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// Measured constants of a worker with the engine onednn; bench/large/memory.py compares the estimate with the peak of runs.
const (
	programBytes = 62 << 20
	indexBytes   = 260 // per image: its path and class, the hash of its file, and its position in the sampler's plan
	openingBytes = 450 // per image while the dataset is opened, before anything else is allocated
	queryBytes   = 100 // per test image in an evaluation, besides its embedding
	decodedBytes = 72  // per cached image, besides its pixels
)

// OutOfMemory warns if the workers together need more memory than the machine has. has is in bytes, and 0 if it is unknown.
func (d *Plan) OutOfMemory(workers int, has uint64) []string {
	needs := int64(workers) * d.MemoryBytes
	if has == 0 || uint64(needs) <= has {
		return nil
	}
	largest, remedy := d.lessMemory()
	return []string{fmt.Sprintf("the run may run out of memory: it needs an estimated %s, and this machine has %s; the largest part is %s: %s",
		usertext.Bytes(needs), usertext.Bytes(int64(has)), largest, remedy)}
}

// lessMemory names the largest part of a worker's memory, and what makes it smaller.
func (d *Plan) lessMemory() (largest, remedy string) {
	most := slices.MaxFunc(d.Memory, func(a, b Bytes) int { return cmp.Compare(a.Bytes, b.Bytes) })
	remedy = "use a smaller batch or model, or fewer workers"
	switch most.What {
	case "activations":
		remedy = "set a small batch.micro"
	case "mixed rows":
		remedy = "mix fewer negatives with mix.hardest or mix.partners"
	case "proxies":
		remedy = "set loss.sample_rate, or use fewer workers"
	}
	return most.What, remedy
}

// memory lists a worker's host memory at its peak. n is the network that the steps train, and gpus is 0 on CPUs.
func (d *Plan) memory(r *recipe.Recipe, n *model.Network, form metrix.Form, gpus int) []Bytes {
	// A float32 has 4 bytes, and an exact gradient, which is an integer, has 8. moments is the number of values that the optimizer keeps
	// for a weight. d.Proxies counts the parameters of all proxies, and d.sampled those that one step uses. d.Parameters exceeds n's
	// only with cached features, where n is the head and the rest is the frozen backbone (the trunk).
	held, dim := d.held(r), int64(n.Dim)
	images, _ := mixes(r)
	pixels, all := 4*int64(n.Input.Size()), int64(d.Data.indexed())
	perWeight, copied := d.hostWeightBytes(r, gpus), 8+4*moments(r)+averageBytes(r) // copied is per weight, for the checkpoint and the best model
	loaded := pixels
	if !r.KeepsFeatures() && r.Data.Transform().TakesBytes() {
		// The loader keeps a byte for each value, and no float32.
		loaded /= 4
	}
	batch := held * loaded
	if whole := loaded * int64(d.Batch.Rows/d.Batch.Shards*d.Batch.Own); gpus > 0 && 3*whole <= loader.PrefetchBytes {
		batch = whole // GPUs would wait for images that are loaded shard by shard
	}
	stored := int64(0) // bytes of all proxies, if a step uses only a sample of them
	if d.sampled < int64(d.Proxies) {
		stored = (4 + 4*moments(r)) * int64(d.Proxies)
	}
	// snapshot is the copy of the state from which a checkpoint is written. A run with very many proxies makes no such copy.
	snapshot := copied*(int64(n.NumParams())+d.sampled) + stored
	if !outbox.CopiesState(stored) {
		snapshot = 0
	}
	heap := []Bytes{
		{"parameters, gradients and optimizer", perWeight * int64(n.NumParams())},
		{"a checkpoint that is being written", snapshot + 8*int64(d.Parameters-n.NumParams())},
		{"proxies", (20+4*moments(r)+averageBytes(r))*d.sampled + stored},
		{"images of three batches", 3 * batch},
		{"mixed rows", held*mixedInMemory(r, n) + d.allNegativesBytes(r, n, gpus)},
		{"the loss", d.loss(r, form, dim)},
		{"the index of the images", indexBytes * all},
		{"embeddings of an evaluation", (4*dim + queryBytes) * int64(d.Data.Test.Images)},
	}
	if r.KeepsFeatures() {
		heap = append(heap, Bytes{"the trunk", 4 * int64(d.Parameters-n.NumParams())}, Bytes{"features of all images", int64(d.Data.featured()) * (pixels + innerFeatureBytes(r))})
	} else if d.Data.decoded > 0 {
		// The loader caches the decoded images that this worker sees, up to CacheBytes.
		seen := min(int64(d.Data.Train.Images), d.Steps*int64(d.Batch.Rows)/int64(r.Workers))
		heap = append(heap, Bytes{"decoded images", min(loader.CacheBytes, seen*d.Data.decoded) + decodedBytes*min(seen, loader.CacheBytes/d.Data.decoded)})
	}
	// Opening the dataset comes before all else, so it counts only as far as it exceeds the other parts.
	heap = append(heap, Bytes{"opening the dataset", max(0, openingBytes*all-Total(heap))})
	// evaluated is the bytes of an evaluation's images that are in transit: two blocks for each GPU.
	evaluated := pixels * min(2*evaluate.BlockRows*int64(gpus), int64(d.Data.Test.Images))
	reserved := int64(0) // allocated but not resident; it still raises the garbage collector's heap target
	if gpus > 0 {
		heap = append(heap, Bytes{"images of an evaluation", evaluated})
		reserved = 4 * int64(n.NumParams()) * int64(gpus-1) / 2 // each further GPU has a host buffer for gradients, of which half counts
	}
	garbage := (Total(heap) + reserved) * cli.GCPercent / 100 * 2 / 3 // a short run has no garbage, and a long one all that the collector allows
	if gpus == 0 {
		heap = append(heap, Bytes{"activations", held * (1 + images) * activations(r, n)})
	} else {
		heap = append(heap, pluginMemory(max(evaluated, 2*batch))...)
	}
	return append(heap, Bytes{"garbage", garbage}, Bytes{"the program", programBytes})
}

// hostWeightBytes is what the host holds for a weight: its value, moments and EMA, and its gradient unless that stays on the GPUs. The
// gradients of several shards are summed as integers.
func (d *Plan) hostWeightBytes(r *recipe.Recipe, gpus int) int64 {
	state := 4 + 4*moments(r) + averageBytes(r)
	// The gradients stay on the GPUs of a single worker that no others can join. A worker with one shard has a float32 gradient, and
	// one with several also has their sum.
	switch {
	case gpus > 0 && r.Workers == 1 && !d.elastic:
		return state
	case d.Batch.Own == 1:
		return state + 4
	}
	return state + 4 + 8
}

// averageBytes is the memory of one weight's exponential moving average (EMA), or 0 if the run keeps none.
func averageBytes(r *recipe.Recipe) int64 {
	if r.Optimizer.Average > 0 {
		return 4
	}
	return 0
}

// held is the number of rows whose images and activations are in memory at a time.
func (d *Plan) held(r *recipe.Recipe) int64 {
	shard := int64(d.Batch.Rows / d.Batch.Shards)
	if r.Batch.GradientCache == "on" {
		return shard
	}
	return shard * int64(d.Batch.Own)
}

// activations is the bytes of one row's activations, which the backward pass needs.
func activations(r *recipe.Recipe, n *model.Network) int64 {
	return gpumemory.Run{Network: withFrozen(r, n), BF16: r.Engine.Precision == "bf16", Batch: gpumemory.Batch{Rows: 1}}.SavedOnCPU()
}

// withFrozen returns the network with the weights marked as frozen that the steps do not train.
func withFrozen(r *recipe.Recipe, n *model.Network) *model.Network {
	rate, _ := r.NewRate() // Of has already reported any error
	if rate == nil || r.KeepsFeatures() {
		return n
	}
	return n.Freeze(func(p model.Param) bool { return rate(p) == 0 })
}

// loss is the memory of the loss: the embeddings of the global batch, and the similarities of one shard of the loss.
func (d *Plan) loss(r *recipe.Recipe, form metrix.Form, dim int64) int64 {
	rows, memory, shards := int64(d.Batch.Rows), int64(r.Memory.Size), int64(r.LossShards())
	images, maps := mixes(r)
	anchors, candidates := rows/shards, rows+memory
	// A loss with proxies has them either as its anchors or as its candidates. d.sampled is their number times dim.
	if form.Anchors == metrix.Proxy {
		anchors = d.sampled / dim / shards
	} else if form.Candidates == metrix.Proxy {
		candidates = d.sampled / dim
	}
	pair := int64(8) // a similarity and its gradient
	// Embedding mixup adds the similarity of a mix and its gradient.
	if level := r.Mix.Level; (level == metrix.LevelEmbed || level == metrix.LevelRandom) && !form.Virtual {
		pair += 8
	}
	// A virtual form adds the mixes of each class to the batch as rows, so K images become K(K+1)/2.
	if form.Virtual && r.Mix.Level != metrix.LevelNone {
		larger := float64(r.Batch.Images+1) / 2
		pair = int64(math.Ceil(float64(pair) * larger * larger))
	}
	// further is for the other terms of a sum of losses.
	further := int64(len(r.Loss.Terms())) * (8*rows*dim + 8*rows/shards*(dim+rows+memory))
	return 24*rows*(1+max(images, maps))*dim + 4*memory*dim + 8*anchors*dim + pair*anchors*candidates + further
}

// innerFeatureBytes is the extra memory per image of a head search that tries inner blocks: all the image's features, and one fit's copy.
func innerFeatureBytes(r *recipe.Recipe) int64 {
	if r.Model.InnerBlocks != "auto" {
		return 0
	}
	with := *r
	with.Model.InnerBlocks = "yes"
	return 2 * 4 * int64(headsearch.FullSize(&with).Model.Dim)
}
