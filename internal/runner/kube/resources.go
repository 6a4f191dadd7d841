package kube

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// This file chooses the memory, the cores and the disk of a Job's pods. j.Memory, j.CPU and j.Disk begin with the values of the flags,
// and are empty or 0 without them. j.Needs has the estimates of the dry run for one pod. In Kubernetes, a request is what a pod is
// guaranteed, and a limit is the most that it may use. j.Memory and j.CPU become the requests, j.MemoryLimit and j.CPULimit the limits,
// and j.DiskGiB the size of the disk. j.Events takes the notes for the user.

// gpuRuntimeGiB is an allowance for the host memory of CUDA and XLA's compiler, for each GPU. It is not measured.
const gpuRuntimeGiB = 4

// leastMemoryGiB is the smallest default of a worker's memory.
const leastMemoryGiB = 2

// gib converts bytes to GiB, and rounds up.
func gib(bytes int64) int { return int((bytes + 1<<30 - 1) >> 30) }

// parseQuantity returns the value of a Kubernetes quantity, such as 500m or 8Gi, or 0 if the text is not one.
func parseQuantity(text string) float64 {
	m := quantity.FindStringSubmatch(text)
	if m == nil {
		return 0
	}
	number, suffix := m[1], m[2]
	factors := map[string]float64{
		"": 1, "m": 1e-3, "k": 1e3, "M": 1e6, "G": 1e9, "T": 1e12, "Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40,
	}
	n, _ := strconv.ParseFloat(number, 64) // The pattern has matched only digits and a point.
	return n * factors[suffix]
}

// plusAQuarter adds a safety margin to an estimate.
func plusAQuarter(bytes int64) int64 { return bytes * 5 / 4 }

// withMargin is the memory of a pod whose worker needs an estimated number of bytes, with a margin and the GPUs' allowance. It is
// a Kubernetes quantity, such as 6Gi.
func (j *Job) withMargin(bytes int64) string {
	const spareBytes = 512 << 20
	workerGiB := max(leastMemoryGiB, gib(plusAQuarter(bytes)+spareBytes))
	return fmt.Sprint(workerGiB+gpuRuntimeGiB*j.GPUs, "Gi")
}

// chooseResources decides the resources that no flag gives, and tells the user. They do not depend on the number of workers, since the
// pods of a Job cannot change.
func (j *Job) chooseResources() error {
	if err := j.chooseMemory(); err != nil {
		return err
	}
	j.chooseCores()
	j.sayPrecision()
	j.chooseDisk()
	j.sayResources()
	return nil
}

// chooseMemory sets the request and the limit of a pod's memory. It refuses a --memory that is too small even with all workers.
func (j *Job) chooseMemory() error {
	// There are three estimates of a worker's host memory:
	//
	//	Alone   while it has the whole batch
	//	Share   once all workers have joined
	//	Sized   if the run has as many GPUs as batch.gpus says
	needs := j.Needs
	safeMemory := j.withMargin(needs.Alone)
	// A worker has the whole batch only until others join. So without --memory, it requests Sized, and Alone is only its limit.
	if j.Memory == "" && needs.Sized > 0 && j.withMargin(needs.Sized) != safeMemory {
		j.Memory = j.withMargin(needs.Sized)
		j.MemoryLimit = safeMemory
	}
	j.Memory = cmp.Or(j.Memory, safeMemory)
	const leastShareOfEstimate = 0.75 // The estimate can be 15 % too high, so only far less is refused.
	switch allowedBytes := parseQuantity(cmp.Or(j.MemoryLimit, j.Memory)); {
	case allowedBytes < leastShareOfEstimate*float64(needs.Share):
		return fmt.Errorf("--memory is %s, but a worker of %s needs about %s; give --memory %s", j.Memory, j.Run, usertext.Bytes(needs.Share), safeMemory)
	case allowedBytes < float64(needs.Alone):
		j.Events.Noticef("a worker that trains alone, as the first one does, needs about %s; --memory %s is safe", usertext.Bytes(needs.Alone), safeMemory)
	}
	return nil
}

// chooseCores sets the request and the limit of a pod's cores, and says if GPUs may wait for them.
func (j *Job) chooseCores() {
	// Cores is what a pod should request, MostCores what it can use if they are idle, and BusyCores what the data loader needs to keep
	// the GPUs busy. FasterLoader is a clause on how to need fewer, or empty.
	needs := j.Needs
	// --cpu is both the limit and the request. The limit is set first, while j.CPU still has only the flag's value.
	j.CPULimit = cmp.Or(j.CPU, fmt.Sprint(max(needs.Cores, needs.MostCores)))
	j.CPU = cmp.Or(j.CPU, fmt.Sprint(needs.Cores))
	switch cores := parseQuantity(j.CPU); {
	case j.Nodes != nil && cores < float64(j.Nodes.Cores): // Nodes is the estimate for several pods with GPUs.
		j.Events.Noticef("fast GPUs may wait for the data loader and the all-reduce; a worker requests %s cores and may use %s. Give --cpu %d, or as many as a node has",
			j.CPU, j.CPULimit, j.Nodes.Cores)
	case j.GPUs > 0 && cores < float64(needs.BusyCores):
		j.Events.Noticef("fast GPUs may wait for the data loader, which needs an estimated %d cores for %d H100; a worker requests %s and may use %s. Raise --cpu%s",
			needs.BusyCores, j.GPUs, j.CPU, j.CPULimit, needs.FasterLoader)
	}
}

// sayPrecision says how the first pod will choose the precision, if the recipe leaves that to it (AnyPrecision).
func (j *Job) sayPrecision() {
	switch {
	case j.AnyPrecision && j.GPUs > 0:
		j.Events.Fieldf("precision", "bf16 if the GPUs have it, and otherwise f32")
	case j.AnyPrecision:
		j.Events.Fieldf("precision", "bf16 if the first pod's processor has avx512_bf16 and no AMX, and otherwise f32")
	}
}

// The default size of a pod's disk, before it grows to hold a run's files.
const (
	leastDiskGiB          = 2
	leastDiskWithCacheGiB = 10 // for data in an object store; the most that GKE Autopilot gives an ordinary pod
)

// chooseDisk sets the size of a pod's disk, which holds the images that are cached from an object store, and what the run writes.
// The cache gets at least half of the default size or of --disk.
func (j *Job) chooseDisk() {
	imagesGiB, outputGiB := gib(j.Pack), gib(j.Needs.Disk) // Pack is the size of the images, if they are in an object store.
	if j.Disk > 0 {
		// The disk is given. The cache grows beyond its half only into the room that the output leaves.
		j.DiskGiB = j.Disk
		j.CacheGiB = max(1, j.Disk/2, min(imagesGiB, j.Disk-outputGiB))
	} else {
		// The cache holds the images, up to its usual limit, and the disk grows to hold the cache and the output.
		defaultGiB := leastDiskGiB
		if bucket.Is(j.Data) { // The dataset is in an object store.
			defaultGiB = leastDiskWithCacheGiB
		}
		j.CacheGiB = max(defaultGiB/2, min(imagesGiB, gib(bucket.CacheBytes)))
		j.DiskGiB = max(defaultGiB, j.CacheGiB+outputGiB)
	}
	if j.DiskGiB < imagesGiB+outputGiB {
		j.Events.Noticef("a worker's disk of %d GiB holds only a part of its images and checkpoints; --disk %d holds all", j.DiskGiB, imagesGiB+outputGiB)
	}
}

// sayResources shows what a worker gets, and the estimates for its GPUs.
func (j *Job) sayResources() {
	needs := j.Needs
	j.Events.Fieldf("worker", "--cpu %s --memory %s, %d GiB of disk, %d GPU(s), %s", j.CPU, j.Memory, j.DiskGiB, j.GPUs, j.Image)
	if j.MemoryLimit != "" {
		j.Events.Fieldf("", "it may use %s while it trains without the others", j.MemoryLimit)
	}
	if needs.GPU > 0 {
		j.Events.Fieldf("GPU memory", "about %s on each", usertext.Bytes(needs.GPU))
	}
	for _, fit := range needs.GPUFit {
		j.Events.Fieldf("GPU fit", "%s", fit)
	}
	for _, field := range j.Nodes.Fields() { // A field is a label and a text. A nil Nodes has none.
		j.Events.Send(event.Field(field[0], field[1]))
	}
	if j.Time != nil { // There is an estimate of the time only for pods with GPUs.
		j.Events.Fieldf("time", "%v", j.Time)
	}
}
