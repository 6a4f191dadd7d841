package dryrun

import (
	"strings"

	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// sizes has the estimated memory, disk space and network traffic of a worker.
type sizes struct {
	MemoryBytes int64    `json:"memory_bytes"` // a worker's peak memory
	Memory      []Bytes  `json:"memory"`
	GPUFit      []string `json:"gpu_fit,omitempty"`   // a sentence for each kind of GPU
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

// needs estimates the sizes for n, the network that the steps train. With cached features (model.features keep), n is only the head.
func (d *Plan) needs(r *recipe.Recipe, n *model.Network, form metrix.Form) sizes {
	// A value is a float32 of 4 bytes. untrained has the bytes of the frozen backbone, if n is only the head.
	untrained := 4 * int64(d.Parameters-n.NumParams())
	weights, buffers := int64(n.NumParams()+d.Proxies), int64(n.NumBuffers())
	needs := sizes{Sent: d.sent(r, n, false, 0), Memory: d.memory(r, n, form, 0)}
	needs.MemoryBytes = Total(needs.Memory)
	// A checkpoint has the weights, the optimizer's moments, the buffers and the cross-batch memory.
	needs.Checkpoint = 4*(weights+moments(r)*int64(d.trainable+d.Proxies)+buffers) + 4*int64(r.Memory.Size)*int64(n.Dim) + untrained
	// The disk holds at most train.keep checkpoints and one more, and two copies of the best model, which has no optimizer.
	needs.Disk = int64(r.Train.Keep+1)*needs.Checkpoint + 8*(weights+buffers) + 2*untrained
	// Files is the part of mixup's data that the gradient cache keeps on disk, for all rows of the worker's shards.
	needs.Files = int64(d.Batch.Rows/d.Batch.Shards*d.Batch.Own) * (mixedBytes(r, n) - mixedInMemory(r, n))
	return needs
}

// moments is how many values the optimizer keeps for each weight.
func moments(r *recipe.Recipe) int64 {
	if r.Optimizer.Name == "sgd" {
		return 1
	}
	return 2
}

// mixedBytes is the memory that mixup needs for a row: its partners, the mixes and their gradients.
func mixedBytes(r *recipe.Recipe, n *model.Network) int64 {
	images, maps := mixes(r)
	return 4 * max(2*images*int64(n.Input.Size()), 5*maps*int64(n.Features.Size()))
}

// mixedInMemory is mixedBytes, or 0 if the gradient cache keeps that data in files.
func mixedInMemory(r *recipe.Recipe, n *model.Network) int64 {
	if _, maps := mixes(r); r.Batch.GradientCache == "on" && (maps > 0 || r.Mix.Images == "fetch") {
		return 0
	}
	return mixedBytes(r, n)
}

// mixes returns the numbers of mixed images and of mixed feature maps for each row of the batch. Hardest is the number of the
// hardest negatives that a row is mixed with. For 0, which means all negatives, see allNegatives.
func mixes(r *recipe.Recipe) (images, maps int64) {
	if level := r.Mix.Level; level == metrix.LevelInput || level == metrix.LevelRandom {
		images = int64(r.Mix.Input.Hardest)
	}
	if level := r.Mix.Level; level == metrix.LevelFeature || level == metrix.LevelRandom {
		maps = int64(r.Mix.Feature.Hardest)
	}
	return images, maps
}

// allNegatives describes mixup of feature maps with all negatives, and returns zeros for any other recipe. mixes is the number of mixes
// for each row of the batch. packed is the number of values in a packed feature map: the form in which package mixpool keeps a map
// for pooling its mixes, and which workers gather instead of the whole map.
func allNegatives(r *recipe.Recipe, n *model.Network) (mixes, packed int64) {
	pooling, classes := mixpool.Of(n), r.Batch.Classes
	if level := r.Mix.Level; level != metrix.LevelFeature && level != metrix.LevelRandom || r.Mix.Feature.Hardest > 0 || pooling == nil {
		return 0, 0
	}
	if r.Mix.Partners == "shard" {
		classes /= r.Batch.Shards
	}
	return int64((classes - 1) * r.Batch.Images), int64(pooling.Width())
}

// allNegativesBytes is the memory of mixup with all negatives: packed feature maps and their exact gradients, the worker's own feature
// maps and their gradients, and the embeddings of the mixes. If the GPUs fuse the mixes, the host holds at most the pairs.
func (d *Plan) allNegativesBytes(r *recipe.Recipe, n *model.Network, gpus int) int64 {
	mixes, packed := allNegatives(r, n)
	if mixes == 0 {
		return 0
	}
	rows := int64(d.Batch.Rows)
	// partners is the number of rows whose packed maps the worker holds, and ofMix the bytes of one mix.
	partners := rows
	if r.Mix.Partners == "shard" {
		partners = rows / int64(d.Batch.Shards) * int64(d.Batch.Own)
	}
	ofMix := 24 * int64(n.Dim)
	if gpus > 0 && d.mixup(r).Fused {
		ofMix = 24
	}
	return 12*partners*packed + 12*d.held(r)*int64(n.Features.Size()) + rows*mixes*ofMix
}

// partnersSent names the traffic of mixup.
const partnersSent = "images and feature maps"

// sent returns the bytes that a worker sends in a step. ncclRanks is the number of GPUs of all workers with NCCL, and otherwise 0.
// A fused step keeps the embeddings of mixes on their GPU, and gathers feature maps unpacked, in float32.
func (d *Plan) sent(r *recipe.Recipe, n *model.Network, fused bool, ncclRanks int64) []Bytes {
	workers, rows := int64(r.Workers), int64(d.Batch.Rows)
	if workers == 1 {
		return nil
	}
	images, maps := mixes(r)
	var partners int64 // bytes for each row: its mixup partners, and the data that comes back
	if r.Mix.Images == "fetch" {
		partners = 4 * images * int64(n.Input.Size())
	}
	// feature is the bytes of one value of a feature map, together with its gradient in the backward pass.
	feature := int64(8)
	if r.Mix.Wire == "bfloat16" {
		feature = 4
	}
	all, packed := allNegatives(r, n)
	if fused {
		all, packed, feature = 0, int64(n.Features.Size()), 8
	}
	d.mixesSent = max(images, maps, all)
	// A step mixes at one level, so the largest of the three kinds of partners counts: images, feature maps, or packed feature maps.
	partners = max(partners, feature*maps*int64(n.Features.Size()), (feature/2+8)*packed*workers)
	if r.Mix.Partners == "shard" {
		partners = 0
	}
	// elsewhere is the part of some bytes that goes to other workers.
	elsewhere := func(bytes int64) int64 { return bytes * (workers - 1) / workers }
	gradients := elsewhere(d.gradientBytes(r, n))
	if ncclRanks > 0 { // every exchange is an all-reduce in one ring of all GPUs, and sums stay integers
		statistics := elsewhere(exactWireBytes * int64(n.NumBuffers()))
		elsewhere = func(bytes int64) int64 { return 2 * bytes * (ncclRanks - 1) / ncclRanks }
		gradients = elsewhere(8*(int64(d.trainable)+d.sampled)) + statistics
	}
	return []Bytes{
		{"gradients", gradients},
		{"embeddings", elsewhere(exactWireBytes * rows * (1 + d.mixesSent) * int64(n.Dim))},
		{partnersSent, elsewhere(partners * rows / workers)},
	}
}

// The approximate bytes of one value in an all-reduce, for each train.wire: the bytes of its summand plus the bytes of its sum.
const (
	exactWireBytes = 8 + 4
	shortWireBytes = 3 + 2
	byteWireBytes  = 1 + 1
)

// gradientBytes is the size of the gradients' all-reduce. It omits frozen weights. The proxies' gradients are never scaled to a byte,
// and batch norm statistics always use the exact format.
func (d *Plan) gradientBytes(r *recipe.Recipe, n *model.Network) int64 {
	weight := int64(exactWireBytes)
	switch r.Train.Wire {
	case "short":
		weight = shortWireBytes
	case "byte":
		weight = byteWireBytes
	}
	// d.sampled is the number of proxy parameters that a step uses.
	return weight*int64(d.trainable) + max(weight, shortWireBytes)*d.sampled + exactWireBytes*int64(n.NumBuffers())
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
