package dryrun

import (
	"math"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/recipe"
)

// Pod is about what a worker in a container needs. Only Share depends on the number of workers.
type Pod struct {
	Cores int
	Alone int64 // bytes of host memory while it owns all shards, as the first worker of a run does
	Share int64 // and once all workers have joined
	Disk  int64 // bytes, without cached images
}

// What a core loads in a second, by docs/performance.md, and the most cores that nodes commonly have for each GPU.
const (
	packedPixels  = 3450 * 224 * 224
	decodedPixels = 177 * 224 * 224
	coresPerGPU   = 8
)

// ForPod estimates the needs of a worker with some GPUs, or none. It measures nothing, so a repeated command requests the same.
// Without a training split, it assumes a small one.
func ForPod(r recipe.Recipe, data Data, train *dataset.Split, packed bool, gpus int) (Pod, error) {
	if train == nil {
		data, train, _ = assume("", dataset.Count{Classes: r.Batch.Classes, Images: r.Batch.Classes * max(2, r.Batch.Images)}, dataset.Count{})
	}
	if packed {
		data.decoded = 0
	}
	p := Pod{Cores: 1}
	for _, bytes := range []*int64{&p.Share, &p.Alone} {
		d, err := Of(&r, nil, data, train)
		if err != nil {
			return p, err
		}
		if *bytes = d.MemoryBytes; gpus > 0 {
			*bytes = Total(onHost(d.Memory))
		}
		if p.Disk, r.Workers = d.Disk+d.Files+4*int64(d.Parameters), 1; r.KeepsFeatures() {
			p.Disk += *bytes // at most, for the cached features
		}
	}
	network, err := r.NewNetwork()
	if err != nil || gpus == 0 {
		return p, err
	}
	loaded := float64(decodedPixels)
	if packed {
		loaded = packedPixels
	}
	loading := imagesPerSecond(&r, network) * float64(network.Input.Size()/3) / loaded
	p.Cores = int(math.Ceil(float64(gpus) * min(1+loading, coresPerGPU))) // one more launches the GPU's kernels
	return p, nil
}
