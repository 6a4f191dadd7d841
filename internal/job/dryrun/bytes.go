package dryrun

import (
	"strings"

	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// This file estimates sizes in bytes. floatBytes is the size of a float32 (4), sumBytes that of an exact gradient, which is an integer
// (8), and withGradientBytes that of both. Of a network n, Input is the shape of an image, Features that of its feature map, and Dim
// the length of its embedding. The receiver d is the plan so far, whose Batch and counts of parameters are already set.

// sizes has the estimated memory, disk space and network traffic of a worker.
type sizes struct {
	MemoryBytes int64    `json:"memory_bytes"`        // a worker's peak memory
	Memory      []Bytes  `json:"memory"`              // the parts of MemoryBytes
	GPUFit      []string `json:"gpu_fit,omitempty"`   // for each kind of GPU, a sentence on whether the run fits it
	Files       int64    `json:"file_bytes"`          // the most bytes of files that a worker writes during a step
	Sent        []Bytes  `json:"bytes_sent_per_step"` // bytes that a worker sends; empty for a single worker
	Checkpoint  int64    `json:"checkpoint_bytes"`
	Disk        int64    `json:"most_bytes_on_disk"` // bytes of all checkpoints and the best model
}

// Bytes is one named part of an amount of memory or traffic.
type Bytes struct {
	What  string `json:"what"`
	Bytes int64  `json:"bytes"`
}

// estimateSizes estimates the sizes for n, the network that the steps train. With cached features, n is only the head.
// form is the form of the loss. The sizes are those of a run on CPUs.
func (d *Plan) estimateSizes(r *recipe.Recipe, n *model.Network, form metrix.Form) sizes {
	const noGPUs, noNCCL = 0, 0
	s := sizes{Sent: d.traffic(r, n, notFused, noNCCL), Memory: d.memory(r, n, form, noGPUs)}
	s.MemoryBytes = Total(s.Memory)

	// A model has the weights, the proxies and the buffers, such as batch norm's statistics. d.Parameters includes a frozen backbone,
	// and d.Proxies counts the parameters of the proxies.
	modelBytes := floatBytes * int64(d.Parameters+d.Proxies+n.NumBuffers())
	optimizerBytes := momentBytes(r) * int64(d.trainableParams+d.Proxies)
	crossBatchMemoryBytes := floatBytes * int64(r.Memory.Size) * int64(n.Dim)
	s.Checkpoint = modelBytes + optimizerBytes + crossBatchMemoryBytes
	// The disk holds at most train.keep checkpoints and one more, and two copies of the best model.
	s.Disk = int64(r.Train.Keep+1)*s.Checkpoint + 2*modelBytes
	// The gradient cache may keep mixup's data in files.
	s.Files = int64(d.Batch.workerRows()) * (mixupRowBytes(r, n) - mixupRowBytesInMemory(r, n))
	return s
}

// moments is how many values the optimizer keeps for each weight.
func moments(r *recipe.Recipe) int64 {
	if r.Optimizer.Name == "sgd" {
		return 1
	}
	return 2
}

// momentBytes is the memory of the optimizer for one weight.
func momentBytes(r *recipe.Recipe) int64 { return floatBytes * moments(r) }

// mixupRowBytes is the memory that mixup needs for a row: its partners, the mixes and their gradients.
func mixupRowBytes(r *recipe.Recipe, n *model.Network) int64 {
	// These are the numbers of images, or of feature maps and their gradients, that a worker holds for one mix.
	const imagesPerMix, mapsPerMix = 2, 5
	images, maps := hardestMixes(r)
	return floatBytes * max(imagesPerMix*images*int64(n.Input.Size()), mapsPerMix*maps*int64(n.Features.Size()))
}

// mixupRowBytesInMemory is mixupRowBytes, or 0 if the gradient cache keeps that data in files.
func mixupRowBytesInMemory(r *recipe.Recipe, n *model.Network) int64 {
	_, maps := hardestMixes(r)
	// With mix.images fetch, workers send each other the images of partners. Otherwise each loads them itself.
	exchangesPartners := maps > 0 || r.Mix.Images == "fetch"
	if r.Batch.GradientCache == "on" && exchangesPartners {
		return 0
	}
	return mixupRowBytes(r, n)
}

// hardestMixes returns the numbers of mixed images and of mixed feature maps for each row of the batch. Hardest is the number of the
// hardest negatives that a row is mixed with. Its value 0 means all negatives, whose mixes only allNegatives counts.
func hardestMixes(r *recipe.Recipe) (images, maps int64) {
	if mixesImages(r) {
		images = int64(r.Mix.Input.Hardest)
	}
	if mixesMaps(r) {
		maps = int64(r.Mix.Feature.Hardest)
	}
	return images, maps
}

// mixesImages reports whether any step mixes images. With the level random, each step draws one of the levels.
func mixesImages(r *recipe.Recipe) bool {
	return r.Mix.Level == metrix.LevelInput || r.Mix.Level == metrix.LevelRandom
}

// mixesMaps reports whether any step mixes feature maps.
func mixesMaps(r *recipe.Recipe) bool {
	return r.Mix.Level == metrix.LevelFeature || r.Mix.Level == metrix.LevelRandom
}

// allNegatives describes mixup of feature maps with all negatives, and returns zeros for any other recipe. mixesPerRow is the number of
// mixes for each row of the batch. packed is the number of values in a packed feature map: the form in which package mixpool keeps a map
// for pooling its mixes, and which workers gather instead of the whole map.
func allNegatives(r *recipe.Recipe, n *model.Network) (mixesPerRow, packed int64) {
	pooling := mixpool.Of(n) // It is nil if the head cannot pool a mix without building the mixed map.
	if !mixesMaps(r) || r.Mix.Feature.Hardest > 0 || pooling == nil {
		return 0, 0
	}
	// A row's negatives are the images of the other classes in the batch, or in its shard.
	classes := r.Batch.Classes
	if r.Mix.Partners == "shard" {
		classes /= r.Batch.Shards
	}
	return int64((classes - 1) * r.Batch.Images), int64(pooling.Width())
}

// embeddingValueBytes is the memory for one value of a mix's embedding, with the copies and the gradients that a step makes of it.
const embeddingValueBytes = 2 * withGradientBytes

// allNegativesBytes is the host memory of mixup with all negatives. gpus is 0 on CPUs.
func (d *Plan) allNegativesBytes(r *recipe.Recipe, n *model.Network, gpus int) int64 {
	mixesPerRow, packedSize := allNegatives(r, n)
	if mixesPerRow == 0 {
		return 0
	}
	rows := int64(d.Batch.Rows)
	partnerRows := rows
	if r.Mix.Partners == "shard" {
		partnerRows = int64(d.Batch.workerRows())
	}
	bytesPerMix := embeddingValueBytes * int64(n.Dim)
	if gpus > 0 && d.mixupPlacement(r).Fused { // The embeddings stay on the GPUs, and the host holds at most the list of the pairs.
		bytesPerMix = embeddingValueBytes
	}
	// A worker holds the packed maps of all possible partners, and the whole maps of the rows whose activations are in memory (heldRows).
	packedMaps := withGradientBytes * partnerRows * packedSize
	ownMaps := withGradientBytes * d.heldRows(r) * int64(n.Features.Size())
	return packedMaps + ownMaps + rows*mixesPerRow*bytesPerMix
}

// partnersSent names the traffic of mixup.
const partnersSent = "images and feature maps"

// notFused is the argument for a step that leaves its mixup to the host.
const notFused = false

// traffic returns the bytes that a worker sends in a step. fused says that the GPUs mix feature maps with all negatives.
// ncclRanks is the number of GPUs of all workers with NCCL, and otherwise 0.
func (d *Plan) traffic(r *recipe.Recipe, n *model.Network, fused bool, ncclRanks int64) []Bytes {
	workers, rows := int64(r.Workers), int64(d.Batch.Rows)
	if workers == 1 {
		return nil
	}
	// sentFor gives the bytes that a worker sends to exchange some data. Through the hosts, that is all but its own part. With NCCL,
	// sentFor and gradients are replaced below.
	throughHosts := func(bytes int64) int64 { return bytes * (workers - 1) / workers }
	sentFor := throughHosts
	gradients := throughHosts(d.gradientBytes(r, n))
	if ncclRanks > 0 {
		// Every exchange is an all-reduce in one ring of all GPUs. Only batch norm's statistics still pass through the hosts.
		sentFor = func(bytes int64) int64 { return 2 * bytes * (ncclRanks - 1) / ncclRanks }
		statistics := throughHosts(exactWireBytes * int64(n.NumBuffers()))
		gradients = sentFor(sumBytes*(int64(d.trainableParams)+d.sampledProxyParams)) + statistics
	}
	// Each row has its own embedding and those of its mixes.
	embeddings := rows * (1 + gatheredMixes(r, n, fused))
	return []Bytes{
		{"gradients", gradients},
		{"embeddings", sentFor(exactWireBytes * embeddings * int64(n.Dim))},
		{partnersSent, sentFor(partnerBytes(r, n, fused) * rows / workers)},
	}
}

// gatheredMixes is the number of mixed embeddings that the workers gather for each row.
func gatheredMixes(r *recipe.Recipe, n *model.Network, fused bool) int64 {
	if r.Workers == 1 {
		return 0
	}
	images, maps := hardestMixes(r)
	if fused { // The mixes with all negatives stay on their GPU.
		return max(images, maps)
	}
	withAllNegatives, _ := allNegatives(r, n)
	return max(images, maps, withAllNegatives)
}

// partnerBytes is the data that workers exchange for the mixup partners of one row, with the gradients that come back.
func partnerBytes(r *recipe.Recipe, n *model.Network, fused bool) int64 {
	if r.Mix.Partners == "shard" {
		return 0
	}
	// mix.wire is the format in which feature maps are sent. A fused step ignores it.
	mapValueBytes := int64(floatBytes)
	if r.Mix.Wire == "bfloat16" && !fused {
		mapValueBytes = bf16Bytes
	}
	// With all negatives, every worker gathers the maps of all rows: packed, or whole in a fused step.
	_, gatheredSize := allNegatives(r, n)
	if fused {
		gatheredSize = int64(n.Features.Size())
	}
	images, maps := hardestMixes(r)
	var fetchedImages int64
	if r.Mix.Images == "fetch" {
		fetchedImages = floatBytes * images * int64(n.Input.Size())
	}
	hardestMaps := 2 * mapValueBytes * maps * int64(n.Features.Size()) // Each map's gradient comes back in the same format.
	// A gathered map goes to every worker, and its gradient comes back as an exact sum.
	gatheredMaps := (mapValueBytes + sumBytes) * gatheredSize * int64(r.Workers)
	// A step mixes at one level, so the largest of the three counts.
	return max(fetchedImages, hardestMaps, gatheredMaps)
}

// The approximate bytes of one value in an all-reduce, for each train.wire: the bytes of its summand plus the bytes of its sum.
const (
	exactWireBytes = sumBytes + floatBytes
	shortWireBytes = 3 + 2
	byteWireBytes  = 1 + 1
)

// gradientBytes is the size of the gradients' all-reduce. It omits frozen weights. The proxies' gradients are never scaled to a byte,
// and batch norm statistics always use the exact format. Only the proxies that one step uses (sampledProxyParams) are exchanged.
func (d *Plan) gradientBytes(r *recipe.Recipe, n *model.Network) int64 {
	perWeight := int64(exactWireBytes)
	switch r.Train.Wire {
	case "short":
		perWeight = shortWireBytes
	case "byte":
		perWeight = byteWireBytes
	}
	perProxyParam := max(perWeight, shortWireBytes)
	return perWeight*int64(d.trainableParams) + perProxyParam*d.sampledProxyParams + exactWireBytes*int64(n.NumBuffers())
}

// Total returns the sum of the parts' bytes.
func Total(parts []Bytes) (sum int64) {
	for _, p := range parts {
		sum += p.Bytes
	}
	return sum
}

// partsText lists the parts that are more than a hundredth of the whole.
func partsText(parts []Bytes) string {
	var text []string
	for _, p := range parts {
		if 100*p.Bytes > Total(parts) {
			text = append(text, p.What+" "+usertext.Bytes(p.Bytes))
		}
	}
	return strings.Join(text, ", ")
}
