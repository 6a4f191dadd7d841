package throughput

// With NCCL, the host waits once in a step, before the update. The sums have a stream of their own:
//
//	GPUs     forward |    | backward, leg by leg |    | update
//	NCCL             |rows|    sums of the legs ......|
//
// NCCL's kernels take some of the GPUs' multiprocessors and memory bandwidth, so the backward pass is slower while they run.
//
// All times are in seconds. In a step s, Compute is a GPU's time for a shard, and Launch the time in which the host launches its programs.
// Backward is the backward pass's share of both, and a leg's Compute and Launch are its shares of that pass. The host's further work is
// LinkedLoss between the passes, LinkedSum for each sum and GPU, and LinkedUpdate after the sums. The fabric is the GPUs' network.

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
	t := ncclTimeline{ends: s.beforeLastBackward()}
	for i, leg := range s.Legs {
		t.launched += leg.Launch*Backward*s.Launch + scaling // scaling launches a small program, which makes integers of the gradients
		if i == 0 {                                          // The gradients of the proxies and of the head are complete before those of the first leg.
			s.queueSum(&t, s.Proxies)
			s.queueSum(&t, s.Head)
		}
		// The leg ends when its kernels have run beside the sums, but not before the host has launched it.
		t.computed = max(besideSums(t.computed, leg.Compute*Backward*s.Compute, t.summingSince, t.summed), t.launched)
		s.queueSum(&t, leg.Gradients)
	}
	// After the sums, the workers exchange two messages, and the host does its serial work of the step.
	const commit = 2 * messageSeconds
	return max(t.computed, t.summed) + commit + s.LinkedUpdate + s.Serial + s.Proxies*s.SerialPerProxy
}

// ncclTimeline has the times that a simulated step has reached, counted from its start.
type ncclTimeline struct {
	ends                 // when the host has launched, the GPUs have computed, and NCCL has summed all that was simulated so far
	sumQueued    float64 // the host has queued the latest sum
	summingSince float64 // NCCL has worked without a pause from this time to summed
}

// beforeLastBackward simulates a step up to the backward pass of a GPU's last shard.
func (s step) beforeLastBackward() (e ends) {
	const forward = 1 - Backward
	shards := s.shardsPerGPU()
	embeddingValues := float64(s.Shards) * s.Embeddings
	mixupBytes := s.Exchanged * float64(s.world()) / float64(s.world()-1) // of all workers together
	// First come the forward passes, the gathering of the embeddings, and the sum of their gradients.
	e.launched = shards*forward*s.Launch + s.LinkedLoss
	e.computed = max(shards*forward*s.Compute+s.overFabric(floatBytes*embeddingValues+mixupBytes)+s.overFabric(sumBytes*embeddingValues), e.launched)
	// Then come the backward passes of all shards but the last.
	e.launched += (shards - 1) * Backward * s.Launch
	e.computed = max(e.computed+(shards-1)*Backward*s.Compute, e.launched)
	return e
}

// queueSum adds the all-reduce of some gradients to a timeline. It begins once it is queued, its gradients are computed, and the
// sum before it has ended.
func (s step) queueSum(t *ncclTimeline, gradients float64) {
	if gradients <= 0 {
		return
	}
	t.sumQueued = max(t.sumQueued, t.launched) + s.LinkedSum*float64(s.GPUs)
	if ready := max(t.computed, t.sumQueued); ready > t.summed { // NCCL has had a pause
		t.summingSince = ready
		t.summed = ready
	}
	t.summed += s.overFabric(sumBytes * gradients)
}

// besideSums returns the end time of kernels that start at begin and need work seconds alone, if sums slow them down between from and to.
func besideSums(begin, work, from, to float64) float64 {
	from = max(from, begin)
	left := max(0, begin+work-from) // the work that remains when the sums begin
	// The kernels run beside the sums until these end, or until the remaining work is done at the lower speed.
	overlap := min(max(0, to-from), left/(1-fabricSlowdown))
	return begin + work + fabricSlowdown*overlap
}

// overFabric is the time of an all-reduce of the given bytes, in one ring of all GPUs.
func (s step) overFabric(bytes float64) float64 {
	gpus, rate := float64(s.allGPUs()), nvlinkBytesPerSecond
	if s.Nodes > 1 {
		rate = min(nvlinkBytesPerSecond, fabricEfficiency*s.Gbit*bytesPerGbit)
	}
	// In a ring, each GPU sends (gpus-1)/gpus of the bytes twice: in the reduce-scatter and in the all-gather.
	return fabricLatency + 2*bytes*(gpus-1)/gpus/rate
}

// proxyCores is the number of cores that NCCL's proxy threads take on a node: one for each GPU.
func (c Cluster) proxyCores() int { return c.Workers * c.GPUs }
