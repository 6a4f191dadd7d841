package dryrun

import (
	"math"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// Pod estimates the resources of a worker in a container. Only Share, GPU and GPUFit depend on the number of workers.
// A repeated command must describe the same pods, so Cores and MostCores follow from the fixed constants below.
type Pod struct {
	Cores        int    // cores to request; never more than common nodes have for the pod's GPUs
	MostCores    int    // cores that the pod may use if they are idle
	BusyCores    int    // cores with which the data loader keeps the pod's GPUs busy
	FasterLoader string // a clause that says how to need fewer cores, or empty

	Alone int64 // bytes of host memory while the worker owns all shards, as the first worker of a run does
	Share int64 // bytes of host memory once all workers have joined
	Sized int64 // bytes of host memory if the run has as many GPUs as batch.gpus says
	Disk  int64 // bytes of disk, without cached images

	Checkpoint int64 // bytes of one checkpoint

	GPU    int64    // bytes of memory on each GPU
	GPUFit []string // a sentence for each kind of GPU on whether the run fits it
}

// The pods of a Kubernetes Job cannot change. So these constants must stay fixed even when the other estimates change.
const (
	// The pixels that a core loads in a second: from a raw pack, with libjpeg-turbo, and with Go's JPEG decoder. Each is a
	// number of images of 224 x 224 pixels.
	packedPixels    = 3450 * 224 * 224
	turboPixels     = 417 * 224 * 224
	goDecoderPixels = 177 * 224 * 224

	// tensorSeconds is the host's time to launch the kernels of one parameter tensor for one shard. A shard of a ResNet-50, which has
	// 161 tensors, is taken to need 9 ms. restSeconds is the host's time for all else in a step.
	tensorSeconds = (6e-3 + 3e-3) / 161
	restSeconds   = 2e-3
)

// The cores that nodes have for each GPU: commonly, and with H100s.
const (
	coresPerGPU     = 8
	mostCoresPerGPU = 24
)

// ForPod estimates the needs of a worker with some GPUs, or none. It measures nothing, so a repeated command requests the same.
// data has the dataset's counts, train its training images, and loading what an image costs the data loader. If train is nil, ForPod
// assumes a dataset of a single batch.
func ForPod(r recipe.Recipe, data Data, train *dataset.Split, loading Loading, gpus int) (Pod, error) {
	if train == nil {
		oneBatch := dataset.Count{Classes: r.Batch.Classes, Images: r.Batch.Classes * max(2, r.Batch.Images)}
		data, train, _ = assume("", oneBatch, dataset.Count{}) // It gets no reason for the user and no test images, and never fails.
	}
	if loading.Packed {
		data.decodedImageBytes = 0 // A raw pack needs no cache of decoded images.
	}
	pod := Pod{Cores: 1}
	sizedFor := 1 // number of workers that the batch was sized for
	if gpus > 0 {
		sizedFor = max(1, r.Batch.GPUs/gpus)
	}
	// Alone, Share and Sized each need a plan, for these three numbers of workers.
	plans := map[int]*Plan{} // by the number of workers
	for _, workers := range []int{1, r.Workers, sizedFor} {
		if plans[workers] != nil {
			continue
		}
		plan, err := planOfPod(r, data, train, workers, gpus)
		if err != nil {
			return pod, err
		}
		plans[workers] = plan
	}
	alone := plans[1]
	pod.Alone = alone.MemoryBytes
	pod.Share = plans[r.Workers].MemoryBytes
	pod.Sized = plans[sizedFor].MemoryBytes
	pod.Checkpoint = alone.Checkpoint
	// The terms are the checkpoints with the best model, the files that a worker writes during a step, and the initial model.
	pod.Disk = alone.Disk + alone.Files + floatBytes*int64(alone.Parameters)
	if r.KeepsFeatures() {
		pod.Disk += pod.Alone // an upper bound for the cached features
	}
	pod.GPU, pod.GPUFit = plans[r.Workers].GPUBytes(), plans[r.Workers].GPUFit
	network, err := r.NewNetwork()
	if err != nil || gpus == 0 {
		return pod, err
	}
	if faster := loading.speedRemedy(); faster != "" {
		pod.FasterLoader = ", or " + faster
	}
	// BusyCores follows the current estimates for H100s. Cores and MostCores follow the fixed constants, up to what nodes have.
	pod.BusyCores = gpus + loading.cores(&r, network, gpus) // One core for each GPU launches its kernels.
	wantedPerGPU := requestedCores(&r, network, loading.Packed)
	coresWithin := func(limitPerGPU float64) int { return int(math.Ceil(float64(gpus) * min(wantedPerGPU, limitPerGPU))) }
	pod.Cores, pod.MostCores = coresWithin(coresPerGPU), coresWithin(mostCoresPerGPU)
	return pod, nil
}

// requestedCores is the number of cores that a pod would request for each GPU, if nodes had no limit. One core launches the GPU's kernels.
func requestedCores(r *recipe.Recipe, n *model.Network, packed bool) float64 {
	mixedImages, _ := hardestMixes(r) // for each row of the batch
	passes := 1 + min(1, mixedImages) // All mixed images of a shard are launched as one further pass.
	secondsPerShard := tensorSeconds * float64(len(n.Params)) * float64(passes)
	// imageRate is the images per second of an H100. Its limit is the GPU's arithmetic, or the host's seconds to launch a step.
	imageRate := launchedPerSecond(r, n, float64(r.Batch.Shards)*secondsPerShard+restSeconds)
	pixelsPerCore := float64(goDecoderPixels)
	switch {
	case packed:
		pixelsPerCore = packedPixels
	case r.Data.Decoder == dataset.DecoderTurbo:
		pixelsPerCore = turboPixels
	}
	const channels = 3
	// The result is the launching core, and the cores that load the images as fast as an H100 trains on them. Input.Size
	// counts the values of an image.
	return 1 + imageRate*float64(n.Input.Size()/channels)/pixelsPerCore
}

// planOfPod returns the plan for one worker, in a run with the given number of workers.
func planOfPod(r recipe.Recipe, data Data, train *dataset.Split, workers, gpus int) (*Plan, error) {
	r.Workers = workers
	plan, err := Of(&r, nil, data, train) // nil: the runs need no titles
	if err != nil || gpus == 0 {
		return plan, err
	}
	return plan, plan.InPods(&r, gpus)
}

// InPods completes the plan for a pod of a Kubernetes Job with gpus GPUs of an unknown kind. Unlike OnGPUs alone, it allows for
// further workers that may join at any time.
func (d *Plan) InPods(r *recipe.Recipe, gpus int) error {
	d.elastic = true
	return d.OnGPUs(r, gpus)
}
