package gpumemory

// Occupancy is the memory of a GPU, in bytes.
type Occupancy struct{ Free, Total int64 }

// Demand is what a worker knows about its run's memory needs when it opens its GPUs.
type Demand struct {
	// Alone returns the run of a worker that has the given number of GPUs and all shards, as it does when the other workers have failed.
	// A Run describes what a GPU computes, and estimates the memory for that.
	Alone func(gpus int) Run
	// UsesFabric reports whether a worker with one GPU would sum with NCCL, given the allocator's limit in bytes.
	// It is nil without --transport nccl.
	UsesFabric func(limit int64) bool
}

// Budget divides the memory of a worker's GPUs. Its zero value leaves all decisions to the allocator's limit. The pool is the memory
// that XLA's allocator may take; the driver and NCCL allocate outside it.
//
// Only the speed depends on the free memory: it decides whether activations are recomputed. Refusals depend on the total alone, so
// a worker on another GPU does not get another answer.
type Budget struct {
	Share float64 // the limit of XLA's pool, as a fraction of each GPU's total memory
	Empty int64   // the limit in bytes that the run would plan with on empty GPUs
	Limit int64   // the limit in bytes that the run plans with, including the room for NCCL
	NCCL  bool    // the room for NCCL is kept outside the pool
	Held  int64   // bytes by which other processes have lowered the pool; 0 if they hold no more than a context takes
}

// mostContextBytes bounds what the CUDA context of this process takes.
const mostContextBytes = 1 << 30

// NewBudget plans the memory of a worker's GPUs. The result is the zero value if one of the GPUs has not answered.
func NewBudget(gpus []Occupancy, d Demand) (Budget, error) {
	// share is the fraction of a GPU's memory that the pool may take if the GPU is empty.
	share, err := Fraction()
	if err != nil {
		return Budget{}, err
	}
	total := gpus[0].Total
	free := 1.0 // free fraction of the fullest GPU
	for _, gpu := range gpus {
		if gpu.Total <= 0 {
			return Budget{}, nil
		}
		total = min(total, gpu.Total)
		free = min(free, float64(gpu.Free)/float64(gpu.Total))
	}
	bytes := func(share float64) int64 { return int64(share * float64(total)) }
	run := d.Alone(len(gpus))
	// driverRoom is the fraction that is left to the driver, and planned is the fraction that the run can count on.
	driverRoom := min(driverShare, 1-share)
	planned := min(share, free-driverRoom)
	// Within tries ever smaller variants of the run, such as one that recomputes activations. If none fits, it returns the smallest.
	smallest, fits := run.Within(bytes(planned))
	if !fits && !smallest.FitsButForNCCL(bytes(planned)) { // the run may still train, if the driver gets only its share of what is free
		planned = min(share, free*(1-driverRoom))
	}
	b := Budget{Share: share, Empty: int64(share * float64(gpus[0].Total)), Limit: max(1, bytes(planned))}
	// A fraction that the user has set remains the pool's limit. Only the plan follows the free memory.
	if statesFraction() {
		return b, nil
	}
	b.Share = max(planned, leastShare)
	// What is in use counts as held by other processes only if it is more than this process's own context can explain.
	if bytes(1-free) > min(mostContextBytes, bytes(driverShare)) {
		b.Held = bytes(share - planned)
	}
	// NCCL's room is taken out of the pool only if the worker will use NCCL, and the run fits without that room.
	run.NCCL = true
	_, fits = run.Within(b.Limit)
	b.NCCL = fits && (len(gpus) > 1 || d.UsesFabric != nil && d.UsesFabric(b.Limit))
	if b.NCCL {
		b.Share -= ncclBytes / float64(total)
	}
	return b, nil
}

// leastShare keeps the pool of a full GPU above 0, which XLA would take for no limit.
const leastShare = 1e-4
