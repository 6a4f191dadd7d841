package recipe

import "fmt"

// tinyShardRows is how many rows a shard needs to keep a GPU busy at all.
const tinyShardRows = 32

// GPUAdvice names settings that waste GPUs, if the run has so many.
func (r *Recipe) GPUAdvice(gpus int) (found []string) {
	shards, rows := r.Batch.Shards, r.rows()/r.Batch.Shards
	if r.Engine.Precision == "f32" {
		found = append(found, "engine.precision is f32, which does not use tensor cores; bf16 is an estimated 2.5 times as fast on GPUs that have it")
	}
	if r.KeepsFeatures() { // its steps take no time
		return found
	}
	switch {
	case shards < gpus:
		found = append(found, fmt.Sprintf("%d of %d GPUs are idle, because batch.shards is %d and a worker opens at most one GPU for each shard; %s gives each a shard of the same size",
			gpus-shards, gpus, shards, r.shardForEach(gpus)))
	case shards%gpus != 0:
		found = append(found, fmt.Sprintf("some GPUs are idle for a part of each step, because batch.shards (%d) is no multiple of their number (%d)", shards, gpus))
	case rows < tinyShardRows && shards > gpus:
		key := fmt.Sprintf("lower batch.shards towards %d", gpus)
		if r.Batch.Micro > 0 {
			key = "raise batch.micro"
		}
		found = append(found, fmt.Sprintf("shards of %d images are too small to keep a GPU busy; %s, which changes the result", rows, key))
	}
	return found
}

// shardForEach returns the overrides that enlarge the batch to so many shards.
func (r *Recipe) shardForEach(gpus int) string {
	b := r.Batch
	classes := fmt.Sprint("--set batch.classes=", b.Classes/b.Shards*gpus)
	if b.Micro > 0 || r.rows()/b.Shards == gpuShardRows && !r.live() { // the shards follow
		return classes
	}
	return fmt.Sprint(classes, " --set batch.shards=", gpus)
}
