package kube

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/metrixml/metrix/internal/message/event"
	"github.com/metrixml/metrix/internal/message/usertext"
	"github.com/metrixml/metrix/internal/storage/bucket"
)

// gpuRuntimeGiB is an allowance for the host memory of CUDA and XLA's compiler, for each GPU. It is not measured.
const gpuRuntimeGiB = 4

// leastMemoryGiB is the smallest default of a worker's memory.
const leastMemoryGiB = 2

func gib(bytes int64) int { return int((bytes + 1<<30 - 1) >> 30) }

// amount returns the value of a Kubernetes quantity, or 0 if the text is not one.
func amount(text string) float64 {
	m := quantity.FindStringSubmatch(text)
	if m == nil {
		return 0
	}
	n, _ := strconv.ParseFloat(m[1], 64)
	return n * map[string]float64{"": 1, "m": 1e-3, "k": 1e3, "M": 1e6, "G": 1e9, "T": 1e12, "Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30, "Ti": 1 << 40}[m[2]]
}

// withMargin is the memory of a pod whose worker needs an estimated number of bytes: a quarter and 512 MiB more, and the GPUs' allowance.
func (j *Job) withMargin(bytes int64) string {
	return fmt.Sprint(max(leastMemoryGiB, gib(bytes*5/4+1<<29))+gpuRuntimeGiB*j.GPUs, "Gi")
}

// size decides the resources that no flag gives. They do not depend on the number of workers, since the pods of a Job cannot change.
func (j *Job) size() error {
	// The memory of a worker is Alone while it has the whole batch, Share once all workers have joined, and Sized with as many GPUs as
	// the batch was sized for.
	needs := j.Needs
	enough := j.withMargin(needs.Alone)
	if j.Memory == "" && needs.Sized > 0 && j.withMargin(needs.Sized) != enough { // a worker has the whole batch only until others join
		j.Memory, j.MemoryLimit = j.withMargin(needs.Sized), enough
	}
	j.CPULimit = cmp.Or(j.CPU, fmt.Sprint(max(needs.Cores, needs.MostCores)))
	j.CPU, j.Memory = cmp.Or(j.CPU, fmt.Sprint(needs.Cores)), cmp.Or(j.Memory, enough)
	switch memory := amount(cmp.Or(j.MemoryLimit, j.Memory)); {
	case memory < 0.75*float64(needs.Share): // the estimate is up to 15 % too high
		return fmt.Errorf("--memory is %s, but a worker of %s needs about %s; give --memory %s", j.Memory, j.Run, usertext.Bytes(needs.Share), enough)
	case memory < float64(needs.Alone):
		j.Events.Noticef("a worker that trains alone, as the first one does, needs about %s; --memory %s is safe", usertext.Bytes(needs.Alone), enough)
	}
	switch cores := amount(j.CPU); {
	case j.Nodes != nil && cores < float64(j.Nodes.Cores):
		j.Events.Noticef("fast GPUs may wait for the data loader and the all-reduce; a worker requests %s cores and may use %s. Give --cpu %d, or as many as a node has",
			j.CPU, j.CPULimit, j.Nodes.Cores)
	case j.GPUs > 0 && cores < float64(needs.BusyCores):
		j.Events.Noticef("fast GPUs may wait for the data loader, which needs an estimated %d cores for %d H100; a worker requests %s and may use %s. Raise --cpu%s",
			needs.BusyCores, j.GPUs, j.CPU, j.CPULimit, needs.FasterLoader)
	}
	switch {
	case j.AnyPrecision && j.GPUs > 0:
		j.Events.Fieldf("precision", "bf16 if the GPUs have it, and otherwise f32")
	case j.AnyPrecision:
		j.Events.Fieldf("precision", "bf16 if the first pod's processor has avx512_bf16 and no AMX, and otherwise f32")
	}

	// The disk holds the images that are cached from an object store (pack), and what the run writes (rest).
	pack, rest := gib(j.Pack), gib(needs.Disk)
	j.DiskGiB = 2
	if bucket.Is(j.Data) {
		j.DiskGiB = 10 // the most that GKE Autopilot gives an ordinary pod
	}
	// The cache gets at least half of the disk. Without --disk, the disk grows to hold the pack, up to bucket.CacheBytes, and the rest.
	j.CacheGiB = max(j.DiskGiB/2, min(pack, gib(bucket.CacheBytes)))
	j.DiskGiB = max(j.DiskGiB, j.CacheGiB+rest)
	if j.Disk > 0 {
		j.DiskGiB, j.CacheGiB = j.Disk, max(1, j.Disk/2, min(pack, j.Disk-rest))
	}
	if j.DiskGiB < pack+rest {
		j.Events.Noticef("a worker's disk of %d GiB holds only a part of its images and checkpoints; --disk %d holds all", j.DiskGiB, pack+rest)
	}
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
	for _, field := range j.Nodes.Fields() {
		j.Events.Send(event.Field(field[0], field[1]))
	}
	if j.Time != nil {
		j.Events.Fieldf("time", "%v", j.Time)
	}
	return nil
}
