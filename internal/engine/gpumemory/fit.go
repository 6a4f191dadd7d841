package gpumemory

// The parts of a GPU's memory that a run cannot use. These are allowances, which have not been confirmed on a real GPU.
const (
	// driverShare is the fraction of a GPU's memory that stays outside XLA's allocator by default, for the driver and the
	// libraries' kernels.
	driverShare = 0.05
	// fragmentationShare is the fraction of the allocator's limit that is left for gaps between buffers.
	fragmentationShare = 0.1
	// ncclBytes are left for NCCL's buffers if a worker has several GPUs, or sums with other workers.
	ncclBytes = 1 << 30
)

// Usable returns the bytes that the run may use, given the limit of XLA's allocator.
func (r Run) Usable(limit int64) int64 {
	forGaps := int64(fragmentationShare * float64(limit))
	forNCCL := when(r.GPUs > 1 || r.NCCL, ncclBytes)
	return max(0, limit-forGaps-forNCCL)
}

// Within returns the fastest variant of the run that fits an allocator's limit, or else the smallest variant. All variants
// compute the same result. The run first tries to keep the activations of only one shard at a time (Recompute), and then also to
// keep its images on the host.
func (r Run) Within(limit int64) (_ Run, fits bool) {
	usable := r.Usable(limit)
	hasSeveralPasses := r.Shards+r.MixedImages > 1 // With a single forward pass, recomputing saves nothing.
	if r.Bytes() > usable && hasSeveralPasses {
		r.Recompute = true
		r.ImagesOnHost = r.Bytes() > usable // Bytes now counts with Recompute.
	}
	return r, r.Bytes() <= usable
}

// FitsButForNCCL reports whether the run fits an allocator's limit if nothing is left for NCCL's buffers, as in a worker with one GPU.
func (r Run) FitsButForNCCL(limit int64) bool { return r.Bytes() <= Run{GPUs: 1}.Usable(limit) }

// FitsWithFabric reports whether the run fits an allocator's limit if the GPUs of all workers sum among themselves.
func (r Run) FitsWithFabric(limit int64) bool {
	r.ThroughHost = false
	r.GPUs = max(2, r.GPUs) // The GPU then needs the memory of one that sums with others in its worker.
	return r.Bytes() <= r.Usable(limit)
}

// NoRoomForFabric is the clause with which a message says that FitsWithFabric is false.
const NoRoomForFabric = "the GPUs lack the memory for eight bytes of every gradient"

// LastResort is the advice for a run that fits with no value of batch.micro.
const LastResort = "use a smaller model or data.size, or train fewer weights with model.frozen"

// Micro returns the largest batch.micro below the present shard size with which the run fits, or 0 if there is none. batch.micro is
// the recipe's number of rows in a shard. Only shard counts that divide both the classes and the unlabelled rows are tried.
func (r Run) Micro(limit int64) int {
	// r.Rows counts the rows of one shard, r.Shards the shards of this GPU, and allShards those of the global batch.
	batchRows := r.globalRows()
	gpuRows := r.Rows * r.Shards
	for allShards := batchRows/r.Rows + 1; allShards <= r.Classes; allShards++ {
		if r.Classes%allShards != 0 || r.Unlabelled%allShards != 0 {
			continue
		}
		r.Rows, r.Recompute = batchRows/allShards, true
		r.Shards = (gpuRows + r.Rows - 1) / r.Rows // The GPU keeps its rows, rounded up to whole shards.
		if _, fits := r.Within(limit); fits {
			return r.Rows
		}
	}
	return 0
}
