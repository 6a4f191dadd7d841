package dryrun

import (
	"math/bits"

	"github.com/metrixml/metrix/internal/mixpool"
	"github.com/metrixml/metrix/internal/training/evaluate"
	"github.com/metrixml/metrix/metrix"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// What the xla engine keeps on a device for a weight during an update.
const (
	gpuFrozenBytes  = 8
	gpuTrainedBytes = 56
)

// What XLA's plugin for NVIDIA GPUs takes on the host, measured on the stub driver (internal/standin). The real driver's memory is not
// included.
const (
	pluginBytes = 310 << 20
	// XLA's allocator indexes each 256 bytes of a GPU with 8 bytes of the host. It holds about four fifths of the planned GPU memory.
	gpuBytesPerIndexByte = 256 / 8 * 5 / 4
)

// pluginMemory is the host memory of the plugin, given the bytes of the images that are on their way to the GPUs at a time. They pass through
// a page-locked pool, which doubles when it is full and has gaps. Weights and gradients are locked where they are, and need no more.
func pluginMemory(images int64) []Bytes {
	return []Bytes{
		{"XLA's plugin", pluginBytes},
		{"page-locked buffers", 1 << bits.Len64(uint64(images+images/2))},
	}
}

// addMemory adds parts to the host's memory.
func (d *Plan) addMemory(parts ...Bytes) {
	d.Memory = append(d.Memory, parts...)
	d.MemoryBytes = Total(d.Memory)
}

// allocatorIndex is the host memory of XLA's allocator, for GPUs that each need so many bytes.
func allocatorIndex(gpus int, bytes int64) Bytes {
	return Bytes{"XLA's allocator", int64(gpus) * bytes / gpuBytesPerIndexByte}
}

// extractionMemory is the host memory with which GPUs extract the cached features of a network.
func extractionMemory(n *model.Network, gpus int) []Bytes {
	images := 4 * int64(n.Input.Size()) * 2 * evaluate.BlockRows * int64(gpus)
	return append(pluginMemory(images), Bytes{"images of the feature extraction", images}, allocatorIndex(gpus, gpuFrozenBytes*int64(n.NumParams())))
}

// OnGPUs completes the plan of r for workers with so many GPUs each. Memory is then the host's alone.
func (d *Plan) OnGPUs(r *recipe.Recipe, gpus int) error {
	n, err := r.NewNetwork()
	if err != nil {
		return err
	}
	if r.KeepsFeatures() {
		d.addMemory(extractionMemory(n, gpus)...)
		return nil
	}
	form, err := r.Loss.NewForm()
	if err != nil {
		return err
	}
	shards := int64((d.Batch.Own + gpus - 1) / gpus)
	if r.Batch.GradientCache == "on" {
		shards = 1
	}
	images, _ := mixes(r)
	pass, fused := int64(d.Batch.Rows/d.Batch.Shards)*activations(r, n), d.fusedBytes(r, n, form)
	d.Memory = d.memory(r, n, form, gpus)
	d.Sent = d.sent(r, n, fused > 0)
	d.gpu = []Bytes{
		{"parameters, gradients and optimizer", gpuTrainedBytes*(int64(d.trainable)+d.sampled) + gpuFrozenBytes*int64(n.NumParams()-d.trainable)},
		{"activations", shards * (1 + images) * pass},
		{"workspace", pass/2 + fused}, // as the engine reserves it
	}
	d.addMemory(allocatorIndex(gpus, Total(d.gpu)))
	return nil
}

// fusedBytes is the workspace of a fused step, or 0 if the recipe prevents fusion (docs/guides/gpu.md).
func (d *Plan) fusedBytes(r *recipe.Recipe, n *model.Network, form metrix.Form) int64 {
	if all, _ := allNegatives(r, n); all == 0 || r.Mix.Level != metrix.LevelFeature || r.Memory.Size > 0 || r.LossShards() != r.Batch.Shards ||
		form.Listwise != nil || form.Virtual || form.Anchors == metrix.Proxy && form.Centers > 1 {
		return 0
	}
	rows, partners := d.Batch.Rows/d.Batch.Shards, d.Batch.Rows
	if r.Mix.Partners == "shard" {
		partners = rows
	}
	if bytes, fits := mixpool.Workspace(n, rows, partners); fits {
		return bytes
	}
	return 0
}
