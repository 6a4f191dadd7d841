// Package throughput estimates the time of a training step on one or several nodes with H100s. It is the model behind the tables of
// bench/model and the dry run. Nothing of it was measured on a GPU: bench/model/README.md says where each input is from.
//
// The model follows a step of the xla engine. The GPUs' queues run empty twice:
//
//	GPUs     forward |            | backward, leg by leg |      | update
//	network          | embeddings |    sums of the legs ........|
//
// A leg is the part of the backward pass that one program computes. Its gradients are summed within the node, copied to the host, and
// then summed across the nodes while later legs compute. No node is a straggler.
package throughput

// The hardware, in seconds and bytes. All of it is assumed.
const (
	Bus      = 50e9   // bytes per second between the host and a GPU
	Backward = 2. / 3 // the backward pass's share of a shard's time

	nvlink     = 300e9  // bytes per second that a GPU sends to the others of its node
	collective = 0.5e-3 // seconds to launch a collective, while the threads of all GPUs wait
	scaling    = 0.1e-3 // seconds to launch the program that scales a leg's gradients for train.wire byte
)

// The bytes of one value.
const (
	floatBytes = 4 // an embedding's value, or a summed gradient
	sumBytes   = 8 // a gradient that is being summed, as an integer
)

// Work is a training step. Times are in seconds, and sizes are numbers of values.
type Work struct {
	Shards        int     // shards of the global batch
	Compute       float64 // a GPU's time for a shard
	Launch        float64 // the time of the GPU's host thread for a shard
	Embeddings    float64 // values of a shard's embeddings, which the workers gather
	Exchanged     float64 // bytes of images and feature maps that a worker sends for mixup
	Head, Proxies float64 // numbers of gradients of the head and of the proxies
	Legs          []Leg   // the backbone's backward pass, from its last layer to its first
	Wire          string  // train.wire
}

// Leg is a part of the backward pass.
type Leg struct {
	Gradients       float64 // number of gradients that the leg computes
	Compute, Launch float64 // the leg's shares of the backward pass's GPU time and launch time
}

// Cluster is a set of identical nodes.
type Cluster struct {
	Nodes      int
	Workers    int     // workers of each node
	GPUs       int     // GPUs of each worker
	Cores      float64 // cores of a node that are free for the all-reduce
	OtherCores float64 // cores of a node that launch kernels and load images
	Gbit       float64 // Gbit/s that a node sends
	NCCL       bool    // the link is InfiniBand or RoCE, and steps use --transport nccl if their wire is exact
}

func (c Cluster) allGPUs() int { return c.Nodes * c.Workers * c.GPUs }

// Within is the time in which the GPUs of one worker all-reduce the given number of integers. A reduce-scatter and an all-gather
// each send all but a GPU's own share.
func Within(gpus int, values float64) float64 {
	return 2 * sumBytes * values * float64(gpus-1) / float64(gpus) / nvlink
}

// OneNode is the time of a step on the GPUs of a single worker, given their time for their shards, the values that they all-reduce, and the
// host's time for each GPU. The three collectives overlap with nothing, but are launched ahead.
func OneNode(gpus int, compute, values, host float64) float64 {
	if gpus == 1 {
		return max(compute, host)
	}
	return max(compute+Within(gpus, values), host+3*collective)
}

// The methods below apply the model. Their receiver, Costs (costs.go), has the inputs that depend on metrix's code. A step combines
// these with a Work and a Cluster.

// Seconds is the time of a step, if the data loader keeps up.
func (k Costs) Seconds(w Work, c Cluster) float64 { return step{k, w, c}.seconds() }

// Loaded is the time of a step including the data loader. loading is the CPU seconds for the step's images, on all nodes together.
// Here c.Cores counts all cores of a node. The loader and the launches take as many as they need, and the all-reduce gets the rest.
func (k Costs) Loaded(w Work, c Cluster, loading float64) float64 {
	const bisections = 40
	nodeCores := c.Cores
	// otherSeconds is a node's CPU seconds for loading and launching.
	otherSeconds := (loading + float64(w.Shards)*w.Launch) / float64(c.Nodes)
	// A single worker has no all-reduce through the hosts, so the other work gets all cores.
	if c.Nodes*c.Workers == 1 {
		return max(k.Seconds(w, c), otherSeconds/nodeCores)
	}
	// With NCCL, the other work gets the cores that NCCL's own threads (proxyCores) leave, but at least half.
	if (step{k, w, c}).usesNCCL() {
		otherCores := max(nodeCores/2, nodeCores-float64(c.proxyCores()))
		return max(k.Seconds(w, c), otherSeconds/otherCores)
	}
	// A bisection finds the division of the cores at which the step and the other work take equally long. few and many are its bounds
	// on the cores for the all-reduce.
	few, many := 0.0, nodeCores
	for range bisections {
		c.Cores = (few + many) / 2
		c.OtherCores = nodeCores - c.Cores
		if k.Seconds(w, c) > otherSeconds/c.OtherCores {
			few = c.Cores
		} else {
			many = c.Cores
		}
	}
	return max(k.Seconds(w, c), otherSeconds/c.OtherCores)
}

// Busy is the share of a step in which the GPUs compute, from 0 to 1, if the data loader keeps up.
func (k Costs) Busy(w Work, c Cluster) float64 {
	return float64(w.Shards) * w.Compute / float64(c.allGPUs()) / k.Seconds(w, c)
}

// Cores is the smallest number of cores per node for the all-reduce with which a step is about as fast as with unlimited cores.
func (k Costs) Cores(w Work, c Cluster) int {
	const most, tolerance = 1024, 0.02
	if (step{k, w, c}).usesNCCL() {
		return c.proxyCores() // the cores of NCCL's own threads
	}
	c.Cores = most
	enough := (1 - tolerance) * k.Busy(w, c)
	c.Cores = 1
	for c.Cores < most && k.Busy(w, c) < enough {
		c.Cores++
	}
	return int(c.Cores)
}
