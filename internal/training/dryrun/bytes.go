package dryrun

import (
	"fmt"
	"slices"
	"strings"

	"github.com/metrixml/metrix/internal/training/loader"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// sizes is about what a worker needs.
type sizes struct {
	MemoryBytes int64   `json:"memory_bytes"` // of a worker, without the program itself
	Memory      []Bytes `json:"memory"`
	Files       int64   `json:"file_bytes"`          // of a worker during a step, at most
	Sent        []Bytes `json:"bytes_sent_per_step"` // by a worker; none if there is one
	Checkpoint  int64   `json:"checkpoint_bytes"`
	Disk        int64   `json:"most_bytes_on_disk"` // of all checkpoints and the best model
}

type Bytes struct {
	What  string `json:"what"`
	Bytes int64  `json:"bytes"`
}

const decoded = "decoded images"

// needs looks at the network that steps train. With model.features keep that is a part of the whole one.
func (d *Plan) needs(r *recipe.Recipe, n *model.Network) sizes {
	untrained := 4 * int64(d.Parameters-n.NumParams())
	weights, buffers, dim := int64(n.NumParams()+d.Proxies), int64(n.NumBuffers()), int64(n.Dim)
	rows, shard := int64(d.Batch.Rows), int64(d.Batch.Rows/d.Batch.Shards)
	own := shard * int64(d.Batch.Own)
	held := own // rows whose images and activations are in memory at a time
	cached := r.Batch.GradientCache == "on"
	if cached {
		held = shard
	}
	moments := int64(2)
	if r.Optimizer.Name == "sgd" {
		moments = 1
	}

	images, maps := mixes(r)
	pixels, features := 4*int64(n.Input.Size()), 4*int64(n.Features.Size())
	mixed := max(2*images*pixels, 5*maps*features) // of a row: partners, mixes and gradients
	needs := sizes{Sent: d.sent(r, n), Checkpoint: 4*((1+moments)*weights+buffers) + 4*int64(r.Memory.Size)*dim}
	needs.Checkpoint += untrained
	needs.Disk = int64(r.Train.Keep+1)*needs.Checkpoint + 8*(weights+buffers) + 2*untrained
	if cached && (maps > 0 || r.Mix.Images == "fetch") {
		needs.Files, mixed = own*mixed, 0
	}
	needs.Memory = []Bytes{
		{"parameters, gradients and optimizer", (16 + 4*moments) * weights},
		{"activations", 4 * held * (1 + images) * (outputs(n.Trunk, n.Input) + outputs(n.Head, n.Features))},
		{"images of three batches", 3 * held * pixels},
		{"mixed rows", held * mixed},
		{"the loss", 16*rows*dim + 12*rows*(rows+int64(r.Memory.Size)) + 4*int64(r.Memory.Size)*dim},
		{decoded, loader.CacheBytes},
		{"embeddings of an evaluation", 4 * int64(d.Data.Test.Images) * dim},
	}
	if r.KeepsFeatures() {
		needs.Memory = slices.DeleteFunc(needs.Memory, func(b Bytes) bool { return b.What == decoded })
		images := int64(d.Data.Train.Images + d.Data.Test.Images)
		needs.Memory = append(needs.Memory, Bytes{"the trunk", untrained}, Bytes{"features of all images", images * pixels})
	}
	needs.MemoryBytes = Total(needs.Memory)
	return needs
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

// sent is what a worker sends in a step. Sums travel with 8 bytes a number and come back with 4.
func (d *Plan) sent(r *recipe.Recipe, n *model.Network) []Bytes {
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
	partners = max(partners, feature*maps*int64(n.Features.Size()))
	if r.Mix.Partners == "shard" {
		partners = 0
	}
	elsewhere := func(bytes int64) int64 { return bytes * (workers - 1) / workers }
	return []Bytes{
		{"gradients", elsewhere(12 * int64(n.NumParams()+d.Proxies+n.NumBuffers()))},
		{"embeddings", elsewhere(12 * rows * (1 + max(images, maps)) * int64(n.Dim))},
		{"images and feature maps", elsewhere(partners * rows / workers)},
	}
}

// outputs is how many numbers all layers together make of one row, which is about what its backward needs.
func outputs(layers []model.Layer, in model.Shape) (sum int64) {
	for _, l := range layers {
		if r, ok := l.(*model.Residual); ok {
			sum += outputs(r.Main, in) + outputs(r.Shortcut, in)
		}
		in = l.Output(in)
		sum += int64(in.Size())
	}
	return sum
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
			text = append(text, p.What+" "+BytesText(p.Bytes))
		}
	}
	return strings.Join(text, ", ")
}

// BytesText writes a size with three digits.
func BytesText(n int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	x, unit := float64(n), 0
	for x >= 1000 && unit < len(units)-1 {
		x, unit = x/1024, unit+1
	}
	return fmt.Sprintf("%.3g %s", x, units[unit])
}
