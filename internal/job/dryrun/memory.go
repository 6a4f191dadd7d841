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

// A worker's host memory is estimated as a list of named parts (Bytes). The names are printed, and lessMemory looks for some of them.
// floatBytes is the size of a float32, sumBytes that of an exact sum, and momentBytes that of the optimizer's state for one weight.
//
// The receiver d is the Plan. d.Parameters counts the parameters of the whole network, and d.Proxies the values in all proxies.
// d.sampledProxyParams counts those of the proxies that one step uses, which are fewer with loss.sample_rate. d.Batch.Rows is the size
// of the global batch; shardRows is that of a shard, and workerRows that of the busiest worker's shards. Total adds up a list of parts.

// Measured constants of a worker with the engine onednn; bench/large/memory.py compares the estimate with the peak of runs.
const (
	programBytes    = 62 << 20 // the process itself, whatever it trains
	indexBytes      = 260      // per image: its path and class, the hash of its file, and its position in the sampler's plan
	openingBytes    = 450      // per image while the dataset is opened, before anything else is allocated
	queryBytes      = 100      // per test image in an evaluation, besides its embedding
	cacheEntryBytes = 72       // per cached image, besides its pixels
)

// OutOfMemory warns if the workers together need more memory than the machine has. machineBytes is 0 if it is unknown.
func (d *Plan) OutOfMemory(workers int, machineBytes uint64) []string {
	neededBytes := int64(workers) * d.MemoryBytes
	if machineBytes == 0 || uint64(neededBytes) <= machineBytes {
		return nil
	}
	largest, remedy := d.lessMemory()
	return []string{fmt.Sprintf("the run may run out of memory: it needs an estimated %s, and this machine has %s; the largest part is %s: %s",
		usertext.Bytes(neededBytes), usertext.Bytes(int64(machineBytes)), largest, remedy)}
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

// memory lists a worker's host memory at its peak. n is the network that the steps train, and form their loss. gpus is the number
// of the worker's GPUs, which is 0 on CPUs.
func (d *Plan) memory(r *recipe.Recipe, n *model.Network, form metrix.Form, gpus int) []Bytes {
	parts := d.heap(r, n, form, gpus)
	// inTransit is the bytes of an evaluation's images that are on their way to the GPUs: a few blocks of images for each GPU.
	inTransit := imageBytes(n) * min(blocksInTransit*evaluate.BlockRows*int64(gpus), int64(d.Data.Test.Images))
	var notResident int64 // bytes of the heap that are allocated, but take no physical memory
	if gpus > 0 {
		parts = append(parts, Bytes{"images of an evaluation", inTransit})
		// Each further GPU has a host buffer for gradients, of which half counts.
		notResident = floatBytes * int64(n.NumParams()) * int64(gpus-1) / 2
	}
	// Go's garbage collector lets the heap grow in proportion to what is allocated, even if that is not resident.
	mostGarbage := (Total(parts) + notResident) * cli.GCPercent / 100
	garbage := mostGarbage * 2 / 3 // This lies between a short run, which has no garbage, and a long one, which has mostGarbage.

	// The engines allocate outside of Go's heap.
	if gpus == 0 {
		mixesPerRow, _ := hardestMixes(r) // Each mixed image passes through the network like a further row.
		parts = append(parts, Bytes{"activations", d.heldRows(r) * (1 + mixesPerRow) * activations(r, n)})
	} else {
		// The plugin's buffers must hold the images of an evaluation or those of training, whichever take more.
		const batchesInTransit = 2
		parts = append(parts, pluginMemory(max(inTransit, batchesInTransit*d.loadedBatchBytes(r, n, gpus)))...)
	}
	return append(parts, Bytes{"garbage", garbage}, Bytes{"the program", programBytes})
}

// heap lists what a worker holds in Go's heap with any engine.
func (d *Plan) heap(r *recipe.Recipe, n *model.Network, form metrix.Form, gpus int) []Bytes {
	dim, indexedImages := int64(n.Dim), int64(d.Data.imagesInIndex())
	// With cached features, n is the head, and the other parameters are those of the frozen backbone.
	frozenBackbone := floatBytes * int64(d.Parameters-n.NumParams())
	// A parameter of a proxy has three floats: its value, its gradient and a copy. The gradient also has an exact sum.
	bytesPerProxyParam := 3*floatBytes + sumBytes + momentBytes(r) + averageBytes(r)
	// A checkpoint also has the frozen backbone, of which two copies count, as for the other weights (snapshotBytes). The mixed rows
	// are those of mixup with the hardest negatives, unless they are kept in files, and those of mixup with all negatives.
	parts := []Bytes{
		{"parameters, gradients and optimizer", d.hostWeightBytes(r, gpus) * int64(n.NumParams())},
		{"a checkpoint that is being written", d.snapshotBytes(r, n) + 2*frozenBackbone},
		{"proxies", bytesPerProxyParam*d.sampledProxyParams + d.proxyStoreBytes(r)},
		{"images of three batches", prefetchedBatches * d.loadedBatchBytes(r, n, gpus)},
		{"mixed rows", d.heldRows(r)*mixupRowBytesInMemory(r, n) + d.allNegativesBytes(r, n, gpus)},
		{"the loss", d.lossBytes(r, form, dim)},
		{"the index of the images", indexBytes * indexedImages},
		{"embeddings of an evaluation", (floatBytes*dim + queryBytes) * int64(d.Data.Test.Images)},
	}
	if r.KeepsFeatures() {
		// The head's input is an image's features, so imageBytes is their size. The trunk is the frozen backbone.
		features := int64(d.Data.imagesWithFeatures()) * (imageBytes(n) + innerFeatureBytes(r))
		parts = append(parts, Bytes{"the trunk", frozenBackbone}, Bytes{"features of all images", features})
	} else if d.Data.decodedImageBytes > 0 { // This is the size of one image in the loader's cache.
		parts = append(parts, Bytes{"decoded images", d.loaderCacheBytes(r)})
	}
	// Opening the dataset comes before all else, so it counts only as far as it exceeds the other parts.
	return append(parts, Bytes{"opening the dataset", max(0, openingBytes*indexedImages-Total(parts))})
}

// imageBytes is the size of a network's input for one row.
func imageBytes(n *model.Network) int64 { return floatBytes * int64(n.Input.Size()) }

// prefetchedBatches is the number of batches that the data loader holds.
const prefetchedBatches = 3

// loadedBatchBytes is the size of the images that the loader delivers at once.
func (d *Plan) loadedBatchBytes(r *recipe.Recipe, n *model.Network, gpus int) int64 {
	bytesPerImage := imageBytes(n)
	if !r.KeepsFeatures() && r.Data.Transform().TakesBytes() { // The loader keeps a byte for each value, and no float32.
		bytesPerImage /= floatBytes
	}
	// GPUs would wait for images that are loaded shard by shard, so they get all of the worker's rows if those fit.
	allRowsBytes := bytesPerImage * int64(d.Batch.workerRows())
	if gpus > 0 && prefetchedBatches*allRowsBytes <= loader.PrefetchBytes {
		return allRowsBytes
	}
	return d.heldRows(r) * bytesPerImage
}

// loaderCacheBytes is the size of the loader's cache, which keeps the decoded images that this worker draws, up to loader.CacheBytes.
func (d *Plan) loaderCacheBytes(r *recipe.Recipe) int64 {
	drawnImages := min(int64(d.Data.Train.Images), d.Steps*int64(d.Batch.Rows)/int64(r.Workers))
	cachedImages := min(drawnImages, loader.CacheBytes/d.Data.decodedImageBytes)
	return min(loader.CacheBytes, drawnImages*d.Data.decodedImageBytes) + cacheEntryBytes*cachedImages
}

// proxyStoreBytes is the memory of all proxies and their moments if a step uses only a sample of them, and otherwise 0.
func (d *Plan) proxyStoreBytes(r *recipe.Recipe) int64 {
	if d.sampledProxyParams >= int64(d.Proxies) { // Both count parameters, not proxies.
		return 0
	}
	return (floatBytes + momentBytes(r)) * int64(d.Proxies)
}

// snapshotBytes is the copy of the state from which a checkpoint is written. A run with very many proxies makes no such copy.
func (d *Plan) snapshotBytes(r *recipe.Recipe, n *model.Network) int64 {
	proxyStore := d.proxyStoreBytes(r)
	// The size of the store of all proxies decides whether the state is copied.
	if !outbox.CopiesState(proxyStore) {
		return 0
	}
	// A weight is copied twice: for the checkpoint and for the best model.
	bytesPerWeight := 2*floatBytes + momentBytes(r) + averageBytes(r)
	return bytesPerWeight*(int64(n.NumParams())+d.sampledProxyParams) + proxyStore
}

// hostWeightBytes is what the host holds for a weight: its value, moments and EMA, and its gradient unless that stays on the GPUs. The
// gradients of several shards are summed as integers.
func (d *Plan) hostWeightBytes(r *recipe.Recipe, gpus int) int64 {
	stateBytes := floatBytes + momentBytes(r) + averageBytes(r)
	// The gradients stay on the GPUs of a single worker that no others can join. A worker with one shard has a float32 gradient, and
	// one with several also has their sum.
	switch {
	case gpus > 0 && r.Workers == 1 && !d.elastic:
		return stateBytes
	case d.Batch.Own == 1: // Own is the largest number of shards that a worker has.
		return stateBytes + floatBytes
	}
	return stateBytes + floatBytes + sumBytes
}

// averageBytes is the memory of one weight's exponential moving average (EMA), or 0 if the run keeps none.
func averageBytes(r *recipe.Recipe) int64 {
	if r.Optimizer.Average > 0 {
		return floatBytes
	}
	return 0
}

// heldRows is the number of rows whose images and activations are in memory at a time.
func (d *Plan) heldRows(r *recipe.Recipe) int64 {
	if r.Batch.GradientCache == "on" {
		return int64(d.Batch.shardRows())
	}
	return int64(d.Batch.workerRows())
}

// activations is the bytes of one row's activations, which the backward pass needs.
func activations(r *recipe.Recipe, n *model.Network) int64 {
	return gpumemory.Run{Network: withFrozen(r, n), BF16: r.Engine.Precision == "bf16", Batch: gpumemory.Batch{Rows: 1}}.SavedOnCPU()
}

// withFrozen returns the network with the weights marked as frozen that the steps do not train.
func withFrozen(r *recipe.Recipe, n *model.Network) *model.Network {
	// rate gives each parameter's factor of the learning rate, which is 0 for a frozen one.
	rate, _ := r.NewRate() // The function Of, which makes the Plan, has already reported any error.
	if rate == nil || r.KeepsFeatures() {
		return n
	}
	return n.Freeze(func(p model.Param) bool { return rate(p) == 0 })
}

// lossBytes is the memory of the loss: the embeddings of the global batch, and the similarities of one shard of the loss.
func (d *Plan) lossBytes(r *recipe.Recipe, form metrix.Form, dim int64) int64 {
	rows, memoryRows, shards := int64(d.Batch.Rows), int64(r.Memory.Size), int64(r.LossShards())
	anchors, candidates := rows/shards, rows+memoryRows
	// A loss with proxies has them either as its anchors or as its candidates.
	proxies := d.sampledProxyParams / dim
	if form.Anchors == metrix.Proxy {
		anchors = proxies / shards
	} else if form.Candidates == metrix.Proxy {
		candidates = proxies
	}
	// Each row has its own embedding, and one for each of its mixed images or mixed feature maps.
	mixedImages, mixedMaps := hardestMixes(r)
	embeddings := embeddingValueBytes * rows * (1 + max(mixedImages, mixedMaps)) * dim
	crossBatchMemory := floatBytes * memoryRows * dim
	// A shard has its anchors with their gradients, and a similarity for each pair of an anchor and a candidate.
	shardOfLoss := floatPairBytes*anchors*dim + similarityBytes(r, form)*anchors*candidates
	// Each further term of a sum of losses has its own gradients, and the anchors and similarities of a shard.
	furtherTerm := sumBytes*rows*dim + floatPairBytes*rows/shards*(dim+rows+memoryRows)
	furtherTerms := int64(len(r.Loss.Terms())) // Terms leaves out the first.
	return embeddings + crossBatchMemory + shardOfLoss + furtherTerms*furtherTerm
}

// floatPairBytes is a float32 with its gradient as a float32.
const floatPairBytes = 2 * floatBytes

// similarityBytes is the memory for one pair of an anchor and a candidate.
func similarityBytes(r *recipe.Recipe, form metrix.Form) int64 {
	switch level := r.Mix.Level; {
	// A virtual form adds the mixes of each class to the batch as rows, so K images become K(K+1)/2. Both the anchors and the
	// candidates grow by that factor.
	case form.Virtual && level != metrix.LevelNone:
		growth := float64(r.Batch.Images+1) / 2
		return int64(math.Ceil(floatPairBytes * growth * growth))
	// Embedding mixup adds the similarity of a mix.
	case level == metrix.LevelEmbed || level == metrix.LevelRandom:
		return 2 * floatPairBytes
	}
	return floatPairBytes
}

// innerFeatureBytes is the extra memory per image of a head search that tries inner blocks, which append the means of some of the
// backbone's blocks to the features. It counts these wider features twice: once in the cache, and once in the copy that one fit makes.
func innerFeatureBytes(r *recipe.Recipe) int64 {
	if r.Model.InnerBlocks != "auto" {
		return 0
	}
	withInner := *r
	withInner.Model.InnerBlocks = "yes"
	// FullSize gives the recipe a head that keeps all features, so its Dim is their number.
	return 2 * floatBytes * int64(headsearch.FullSize(&withInner).Model.Dim)
}
