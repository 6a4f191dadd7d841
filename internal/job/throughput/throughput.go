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

	nvlinkBytesPerSecond = 300e9  // bytes per second that a GPU sends to the others of its node
	collective           = 0.5e-3 // seconds to launch a collective, while the threads of all GPUs wait
	scaling              = 0.1e-3 // seconds to launch the program that scales a leg's gradients for train.wire byte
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
	Wire          string  // train.wire, the format in which gradients travel between workers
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
	Cores      float64 // cores of a node that are free for the all-reduce; Costs.Loaded takes all cores here
	OtherCores float64 // cores of a node that launch kernels and load images
	Gbit       float64 // Gbit/s that a node sends
	NCCL       bool    // the link is InfiniBand or RoCE, and steps use --transport nccl if their wire is exact
}

func (c Cluster) allGPUs() int { return c.Nodes * c.Workers * c.GPUs }

// Within is the time in which the GPUs of one worker all-reduce the given number of integers. A reduce-scatter and an all-gather
// each send all but a GPU's own share.
func Within(gpus int, values float64) float64 {
	return 2 * sumBytes * values * float64(gpus-1) / float64(gpus) / nvlinkBytesPerSecond
}

// OneNode is the time of a step on the GPUs of a single worker. compute is a GPU's time for its shards, values the number of integers
// that the GPUs all-reduce, and host the time of a GPU's host thread. A step has three collectives. They overlap with no computation, but
// the host launches them ahead, so the slower of the GPUs and the host decides.
func OneNode(gpus int, compute, values, host float64) float64 {
	if gpus == 1 {
		return max(compute, host)
	}
	return max(compute+Within(gpus, values), host+3*collective)
}

// The methods below apply the model. Their receiver, Costs (costs.go), has the inputs that depend on metrix's code. A step combines
// these with a Work and a Cluster, and its method seconds is the model itself (step.go).

// Seconds is the time of a step, if the data loader keeps up.
func (costs Costs) Seconds(work Work, cluster Cluster) float64 {
	return step{costs, work, cluster}.seconds()
}

// Loaded is the time of a step including the data loader. loading is the CPU seconds for the step's images, on all nodes together.
// Here cluster.Cores counts all cores of a node. The loader and the launches take as many as they need, and the all-reduce gets the rest.
func (costs Costs) Loaded(work Work, cluster Cluster, loading float64) float64 {
	const bisections = 40
	nodeCores := cluster.Cores
	// otherSeconds is a node's CPU seconds for loading and launching.
	otherSeconds := (loading + float64(work.Shards)*work.Launch) / float64(cluster.Nodes)
	// A single worker has no all-reduce through the hosts, so the other work gets all cores.
	if cluster.Nodes*cluster.Workers == 1 {
		return max(costs.Seconds(work, cluster), otherSeconds/nodeCores)
	}
	// With NCCL, the other work gets the cores that NCCL's own threads (proxyCores) leave, but at least half.
	if (step{costs, work, cluster}).usesNCCL() {
		otherCores := max(nodeCores/2, nodeCores-float64(cluster.proxyCores()))
		return max(costs.Seconds(work, cluster), otherSeconds/otherCores)
	}
	// A bisection finds the division of the cores at which the step and the other work take equally long. tooFew and enough are its
	// bounds on the cores for the all-reduce.
	tooFew, enough := 0.0, nodeCores
	for range bisections {
		cluster.Cores = (tooFew + enough) / 2
		cluster.OtherCores = nodeCores - cluster.Cores
		if costs.Seconds(work, cluster) > otherSeconds/cluster.OtherCores {
			tooFew = cluster.Cores
		} else {
			enough = cluster.Cores
		}
	}
	return max(costs.Seconds(work, cluster), otherSeconds/cluster.OtherCores)
}

// Busy is the share of a step in which the GPUs compute, from 0 to 1, if the data loader keeps up.
func (costs Costs) Busy(work Work, cluster Cluster) float64 {
	return float64(work.Shards) * work.Compute / float64(cluster.allGPUs()) / costs.Seconds(work, cluster)
}

// Cores is the smallest number of cores per node for the all-reduce with which a step is about as fast as with unlimited cores.
func (costs Costs) Cores(work Work, cluster Cluster) int {
	const most, tolerance = 1024, 0.02
	if (step{costs, work, cluster}).usesNCCL() {
		return cluster.proxyCores() // the cores of NCCL's own threads
	}
	// most stands for unlimited cores.
	cluster.Cores = most
	enough := (1 - tolerance) * costs.Busy(work, cluster)
	cluster.Cores = 1
	for cluster.Cores < most && costs.Busy(work, cluster) < enough {
		cluster.Cores++
	}
	return int(cluster.Cores)
}
