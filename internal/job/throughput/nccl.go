package throughput

// With NCCL, the host waits once in a step, before the update. The sums have a stream of their own:
//
//	GPUs     forward |    | backward, leg by leg |    | update
//	NCCL             |rows|    sums of the legs ......|
//
// NCCL's kernels take some of the GPUs' multiprocessors and memory bandwidth, so the backward pass is slower while they run.

// NCCL over InfiniBand or RoCE, as assumed from published figures.
const (
	fabricEfficiency = 0.8    // bus bandwidth, as a share of a node's link speed
	fabricLatency    = 0.1e-3 // seconds for each all-reduce
	fabricSlowdown   = 0.15   // the share of their speed that kernels lose during an all-reduce
)

// usesNCCL reports whether the GPUs of all workers sum their gradients with NCCL.
func (s step) usesNCCL() bool { return s.NCCL && s.world() > 1 && s.Wire == "exact" }

// secondsWithNCCL is the time of a step with NCCL. It simulates the launches, the programs and the sums, each of which waits for
// the one before.
func (s step) secondsWithNCCL() float64 {
	const forward = 1 - Backward
	// rows counts the values of all embeddings, and maps the bytes that all workers together exchange for mixup.
	rows := float64(s.Shards) * s.Embeddings
	maps := s.Exchanged * float64(s.world()) / float64(s.world()-1)
	// e has three clocks: when the host has launched its programs, when the GPUs have computed them, and when NCCL has finished its sums.
	// own is the number of shards of the busiest GPU. The costs whose names begin with Linked are the host's times with NCCL: between
	// the passes, to queue one sum for one GPU, and before the update.
	var e ends
	// First come the forward passes of a GPU's own shards, the gathering of the embeddings, and the sum of their gradients. Then come
	// the backward passes of all shards but the last, which the loop below follows leg by leg.
	e.launched = s.own()*forward*s.Launch + s.LinkedLoss
	e.computed = max(s.own()*forward*s.Compute+s.overFabric(4*rows+maps)+s.overFabric(8*rows), e.launched)
	e.launched += (s.own() - 1) * Backward * s.Launch
	e.computed = max(e.computed+(s.own()-1)*Backward*s.Compute, e.launched)
	issued, summing := e.launched, 0.0 // the sums run without a pause from summing to e.summed
	// sum queues the all-reduce of some gradients, which are integers of 8 bytes.
	sum := func(values float64) {
		if values > 0 {
			issued = max(issued, e.launched) + s.LinkedSum*float64(s.GPUs)
			if begins := max(e.computed, issued); begins > e.summed {
				summing, e.summed = begins, begins
			}
			e.summed += s.overFabric(8 * values)
		}
	}
	for i, leg := range s.Legs {
		e.launched += leg.Launch*Backward*s.Launch + scaling // a small program makes integers of the gradients
		if i == 0 {
			sum(s.Proxies)
			sum(s.Head)
		}
		e.computed = max(besideSums(e.computed, leg.Compute*Backward*s.Compute, summing, e.summed), e.launched)
		sum(leg.Gradients)
	}
	// After the sums, the workers exchange two messages, and the host does its serial work of the step.
	const commit = 2 * message
	return max(e.computed, e.summed) + commit + s.LinkedUpdate + s.Serial + s.Proxies*s.SerialPerProxy
}

// besideSums returns the end time of kernels that start at begin and need work seconds alone, if sums slow them down between from and to.
func besideSums(begin, work, from, to float64) float64 {
	from = max(from, begin)
	left := max(0, begin+work-from) // the work that remains when the sums begin
	overlap := min(max(0, to-from), left/(1-fabricSlowdown))
	return begin + work + fabricSlowdown*overlap
}

// overFabric is the time of an all-reduce of the given bytes, in one ring of all GPUs.
func (s step) overFabric(bytes float64) float64 {
	gpus, rate := float64(s.allGPUs()), nvlink
	if s.Nodes > 1 {
		rate = min(nvlink, fabricEfficiency*s.Gbit*1e9/8)
	}
	return fabricLatency + 2*bytes*(gpus-1)/gpus/rate
}

// proxyCores is the number of cores that NCCL's proxy threads take on a node: one for each GPU.
func (c Cluster) proxyCores() int { return c.Workers * c.GPUs }
