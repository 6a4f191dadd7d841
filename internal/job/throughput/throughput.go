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
	Bus      = 50e9   // between the host and a GPU
	Backward = 2. / 3 // the backward pass's share of a shard

	nvlink     = 300e9
	collective = 0.5e-3 // to launch one, while the threads of all GPUs wait
	scaling    = 0.1e-3 // to launch the program that scales a leg for the wire byte
)

// Work is a training step. Times are in seconds, and sizes are numbers of values.
type Work struct {
	Shards        int     // of the global batch
	Compute       float64 // a GPU's time for a shard
	Launch        float64 // its thread's time on the host for a shard
	Embeddings    float64 // that the workers gather of a shard
	Exchanged     float64 // bytes of images and feature maps that a worker sends for mixup
	Head, Proxies float64 // gradients
	Legs          []Leg   // of the backbone, from its last layer to its first
	Wire          string  // train.wire
}

// Leg is a part of the backward pass.
type Leg struct {
	Gradients       float64
	Compute, Launch float64 // its shares of the pass
}

// Cluster is equal nodes.
type Cluster struct {
	Nodes      int
	Workers    int     // of a node
	GPUs       int     // of a worker
	Cores      float64 // of a node, which are free for the all-reduce
	OtherCores float64 // of a node, which launch kernels and load images
	Gbit       float64 // that a node sends in a second
	NCCL       bool    // the link is InfiniBand or RoCE, and steps use --transport nccl if their wire is exact
}

func (c Cluster) allGPUs() int { return c.Nodes * c.Workers * c.GPUs }

// Within is the time in which the GPUs of a worker all-reduce so many integers.
func Within(gpus int, values float64) float64 {
	return 2 * 8 * values * float64(gpus-1) / float64(gpus) / nvlink
}

// OneNode is the time of a step on the GPUs of a single worker, given their time for their shards, the values that they all-reduce, and the
// host's time for each GPU. The three collectives overlap with nothing, but are launched ahead.
func OneNode(gpus int, compute, values, host float64) float64 {
	if gpus == 1 {
		return max(compute, host)
	}
	return max(compute+Within(gpus, values), host+3*collective)
}

// Seconds is the time of a step, if the data loader keeps up.
func (k Costs) Seconds(w Work, c Cluster) float64 { return step{k, w, c}.seconds() }

// Loaded is the time of a step whose images take so many CPU seconds to load, on all nodes together. The cluster's Cores are then all
// that a node has. The data loader and the launches take as many of them as they need to keep up, and the all-reduce has the rest.
func (k Costs) Loaded(w Work, c Cluster, loading float64) float64 {
	const bisections = 40
	all := c.Cores
	other := (loading + float64(w.Shards)*w.Launch) / float64(c.Nodes)
	if c.Nodes*c.Workers == 1 {
		return max(k.Seconds(w, c), other/all)
	}
	if (step{k, w, c}).usesNCCL() {
		return max(k.Seconds(w, c), other/max(all/2, all-float64(c.proxyCores())))
	}
	few, many := 0.0, all // for the all-reduce
	for range bisections {
		c.Cores = (few + many) / 2
		c.OtherCores = all - c.Cores
		if k.Seconds(w, c) > other/c.OtherCores {
			few = c.Cores
		} else {
			many = c.Cores
		}
	}
	return max(k.Seconds(w, c), other/c.OtherCores)
}

// Busy is the share of a step in which the GPUs compute, from 0 to 1, if the data loader keeps up.
func (k Costs) Busy(w Work, c Cluster) float64 {
	return float64(w.Shards) * w.Compute / float64(c.allGPUs()) / k.Seconds(w, c)
}

// Cores is the least number of a node's cores for the all-reduce with which a step is about as fast as with any number.
func (k Costs) Cores(w Work, c Cluster) int {
	const most, tolerance = 1024, 0.02
	if (step{k, w, c}).usesNCCL() {
		return c.proxyCores()
	}
	c.Cores = most
	enough := (1 - tolerance) * k.Busy(w, c)
	c.Cores = 1
	for c.Cores < most && k.Busy(w, c) < enough {
		c.Cores++
	}
	return int(c.Cores)
}
