package dryrun

import (
	"strings"

	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// sizes is about what a worker needs.
type sizes struct {
	MemoryBytes int64    `json:"memory_bytes"` // of a worker, at its peak
	Memory      []Bytes  `json:"memory"`
	GPUFit      []string `json:"gpu_fit,omitempty"`   // a sentence for each kind of card
	Files       int64    `json:"file_bytes"`          // of a worker during a step, at most
	Sent        []Bytes  `json:"bytes_sent_per_step"` // by a worker; none if there is one
	Checkpoint  int64    `json:"checkpoint_bytes"`
	Disk        int64    `json:"most_bytes_on_disk"` // of all checkpoints and the best model
}

type Bytes struct {
	What  string `json:"what"`
	Bytes int64  `json:"bytes"`
}

// needs looks at the network that steps train. With model.features keep that is a part of the whole one.
func (d *Plan) needs(r *recipe.Recipe, n *model.Network, form metrix.Form) sizes {
	untrained := 4 * int64(d.Parameters-n.NumParams())
	weights, buffers := int64(n.NumParams()+d.Proxies), int64(n.NumBuffers())
	needs := sizes{Sent: d.sent(r, n, false, 0), Memory: d.memory(r, n, form, 0)}
	needs.MemoryBytes = Total(needs.Memory)
	needs.Checkpoint = 4*(weights+moments(r)*int64(d.trainable+d.Proxies)+buffers) + 4*int64(r.Memory.Size)*int64(n.Dim) + untrained
	needs.Disk = int64(r.Train.Keep+1)*needs.Checkpoint + 8*(weights+buffers) + 2*untrained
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

// mixedBytes is what mixing needs for a row: partners, mixes and gradients.
func mixedBytes(r *recipe.Recipe, n *model.Network) int64 {
	images, maps := mixes(r)
	return 4 * max(2*images*int64(n.Input.Size()), 5*maps*int64(n.Features.Size()))
}

// mixedInMemory is mixedBytes unless the gradient cache keeps them in files.
func mixedInMemory(r *recipe.Recipe, n *model.Network) int64 {
	if _, maps := mixes(r); r.Batch.GradientCache == "on" && (maps > 0 || r.Mix.Images == "fetch") {
		return 0
	}
	return mixedBytes(r, n)
}

// mixes are the mixed images and the mixed feature maps for each row of the batch.
func mixes(r *recipe.Recipe) (images, maps int64) {
	if level := r.Mix.Level; level == metrix.LevelInput || level == metrix.LevelRandom {
		images = int64(r.Mix.Input.Hardest)
	}
	if level := r.Mix.Level; level == metrix.LevelFeature || level == metrix.LevelRandom {
		maps = int64(r.Mix.Feature.Hardest)
	}
	return images, maps
}

// allNegatives is the number of mixes for each row of the batch if feature maps are mixed with all negatives, and the values of a
// packed feature map, which workers gather in its place. Otherwise both are 0.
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

// allNegativesBytes is the memory of that mixup: packed feature maps and their exact gradients, own feature maps and their gradients,
// and the embeddings of the mixes. Of mixes that GPUs fuse, the host has at most the pairs.
func (d *Plan) allNegativesBytes(r *recipe.Recipe, n *model.Network, gpus int) int64 {
	mixes, packed := allNegatives(r, n)
	if mixes == 0 {
		return 0
	}
	rows := int64(d.Batch.Rows)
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

// sent is what a worker sends in a step. ncclRanks are the GPUs of all workers if they use NCCL, and otherwise 0.
// A fused step keeps the embeddings of mixes on their GPU, and gathers feature maps unpacked, in float32.
func (d *Plan) sent(r *recipe.Recipe, n *model.Network, fused bool, ncclRanks int64) []Bytes {
	workers, rows := int64(r.Workers), int64(d.Batch.Rows)
	if workers == 1 {
		return nil
	}
	images, maps := mixes(r)
	var partners int64 // of a row: the bytes of those it is mixed with, and of what comes back
	if r.Mix.Images == "fetch" {
		partners = 4 * images * int64(n.Input.Size())
	}
	feature := int64(8)
	if r.Mix.Wire == "bfloat16" {
		feature = 4
	}
	all, packed := allNegatives(r, n)
	if fused {
		all, packed, feature = 0, int64(n.Features.Size()), 8
	}
	d.mixesSent = max(images, maps, all)
	partners = max(partners, feature*maps*int64(n.Features.Size()), (feature/2+8)*packed*workers)
	if r.Mix.Partners == "shard" {
		partners = 0
	}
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

// The bytes with which a sum travels, roughly, and those with which it comes back, by train.wire.
const (
	exactWireBytes = 8 + 4
	shortWireBytes = 3 + 2
	byteWireBytes  = 1 + 1
)

// gradientBytes is the size of an all-reduce. Frozen weights are left out, proxies are never scaled to a byte, and statistics are exact.
func (d *Plan) gradientBytes(r *recipe.Recipe, n *model.Network) int64 {
	weight := int64(exactWireBytes)
	switch r.Train.Wire {
	case "short":
		weight = shortWireBytes
	case "byte":
		weight = byteWireBytes
	}
	return weight*int64(d.trainable) + max(weight, shortWireBytes)*d.sampled + exactWireBytes*int64(n.NumBuffers())
}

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
