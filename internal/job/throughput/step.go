package throughput

import (
	"math"

	"github.com/metrixml/metrix/allreduce"
)

// The network, as measured.
const (
	linkEfficiency      = 0.95    // share of a slow link's bandwidth that the all-reduce reaches
	messageSeconds      = 61e-6   // seconds for a message from one node to another
	connectionBandwidth = 0.9e9   // bytes per second of one connection, with a core at either end
	stripingFactor      = 1.15    // CPU time with several connections to a peer, relative to one connection
	sharingFactor       = 2       // CPU time of a node with several workers, relative to one worker
	chunkValues         = 1 << 17 // integers in a frame
)

const bytesPerGbit = 1e9 / 8

// wireBytes is the bytes that a value takes to the rank that sums it and back, for each train.wire.
var wireBytes = map[string]float64{"exact": 9, "short": 5, "byte": 2.1}

// step is a training step on a cluster: all inputs of the model. Costs has the measured times of metrix's own code, Work describes
// the batch and the model, and Cluster the hardware. Most methods return a time in seconds, and take sizes as numbers of values.
//
// The fields that recur belong to Work and Cluster. Compute is a GPU's time for a shard, and Launch its host thread's time. Embeddings
// counts the values of one shard, and Head and Proxies count gradients. Workers are those of one node, and GPUs those of one worker.
//
// The wire is train.wire, the format in which gradients travel between workers. Backward is the backward pass's share of a shard's time,
// Bus the bytes per second between the host and a GPU, and scaling the time to launch a small program (throughput.go).
type step struct {
	Costs
	Work
	Cluster
}

// seconds is the time of the step.
func (s step) seconds() float64 {
	// A single worker with an exact wire passes nothing through the host. Its GPUs all-reduce the gradients and the embeddings.
	if s.world() == 1 && s.Wire == "exact" {
		summedValues := s.gradientCount() + float64(s.Shards)*s.Embeddings
		return OneNode(s.GPUs, s.shardsPerGPU()*s.Compute, summedValues, s.shardsPerGPU()*s.Launch)
	}
	if s.usesNCCL() {
		return s.secondsWithNCCL()
	}
	// A shard takes as long as its computation or its launch, whichever is slower.
	perShard := max(s.Compute, s.Launch)
	// The GPUs' queues are empty while the host works in each GPU's thread (Exposed) and in the step's own goroutine (Serial), which
	// takes longer the more proxies there are.
	hostAlone := s.Exposed + s.Serial + s.Proxies*s.SerialPerProxy
	// All shards of the busiest GPU count in full, less the backward pass of the last one, which untilUpdate includes.
	return (s.shardsPerGPU()-Backward)*perShard + s.lossSeconds() + s.untilUpdate(s.lastBackward()) + hostAlone
}

// shardsPerGPU is the number of shards of the busiest GPU.
func (s step) shardsPerGPU() float64 { return float64((s.Shards + s.allGPUs() - 1) / s.allGPUs()) }

// lossSeconds is the time between the forward and the backward pass, in which the embeddings and their gradients cross the host
// and the network.
func (s step) lossSeconds() float64 {
	allValues, ownValues := float64(s.Shards)*s.Embeddings, s.shardsPerGPU()*s.Embeddings
	// A GPU copies all embeddings as floats, and the gradients of its own ones as integers. UploadedGradients is the factor by which
	// it receives more gradients than it uses.
	copySeconds := (floatBytes*allValues + sumBytes*ownValues*s.UploadedGradients) / Bus
	// Exchanged is the bytes of images and feature maps that one worker sends. The workers of a node share its link.
	mixupSeconds := s.Exchanged * float64(s.Workers) / s.bandwidth()
	// The all-gather of the embeddings and the reduce-scatter of their gradients make one all-reduce, but each has its own latency.
	networkSeconds := s.acrossWorkers(allValues, "exact") + 2*s.latency() + mixupSeconds
	// Among the GPUs of a worker, the embeddings and the proxies each cost half an all-reduce.
	return copySeconds + networkSeconds + s.withinWorker(allValues)/2 + s.withinWorker(s.Proxies)/2
}

// ends has the times at which the parts of a simulated backward pass end. Here they count from the start of the last shard's backward
// pass on the GPUs; in nccl.go they count from the start of the step.
type ends struct {
	launched float64 // the host has launched all programs
	computed float64 // the GPUs have computed the gradients
	summed   float64 // the nodes have summed the gradients
}

// lastBackward simulates the last shard's backward pass leg by leg, and the all-reduce that overlaps with it.
func (s step) lastBackward() (e ends) {
	// The proxies' gradients are summed before those of the first leg (EarlyProxies), or else after the last. The head's gradients
	// go with the first leg.
	proxySeconds := s.acrossWorkers(s.Proxies, s.proxyWire())
	if s.EarlyProxies {
		e.summed = proxySeconds
	}
	// If launching is faster than computing, the host has got ahead during the backward passes of the other shards, so its time is negative.
	otherShards := s.shardsPerGPU() - 1
	e.launched = -otherShards * Backward * max(0, s.Compute-s.Launch)
	headGradients := s.Head
	for _, leg := range s.Legs {
		// leg.Launch and leg.Compute are the leg's shares of the backward pass. The host also launches the collective that sums
		// the leg, and for the byte wire a program that scales it.
		e.launched += leg.Launch*Backward*s.Launch + s.collectiveLaunch()
		if s.Wire == "byte" {
			e.launched += scaling
		}
		// A leg is summed among the worker's GPUs, copied to the host as integers, and then summed across the workers. The first
		// sum is a reduce-scatter, which is half an all-reduce, so each GPU copies only its part.
		e.computed = max(e.computed+leg.Compute*Backward*s.Compute, e.launched) + s.withinWorker(leg.Gradients)/2
		onHost := e.computed + sumBytes*leg.Gradients/float64(s.GPUs)/Bus
		e.summed = max(e.summed, onHost) + s.acrossWorkers(leg.Gradients+headGradients, s.Wire)
		headGradients = 0
	}
	if !s.EarlyProxies && s.Proxies > 0 {
		e.summed += proxySeconds + s.latency()
	}
	return e
}

// untilUpdate is the time at which the GPUs have all sums, from the beginning of the last backward pass.
//
// The last LateSums gradients of the all-reduce are the late sums, which each GPU fetches by itself at the end. All others are early
// sums, which return to the GPUs while the all-reduce goes on.
func (s step) untilUpdate(e ends) float64 {
	lateSums := min(s.gradientCount(), s.LateSums)
	earlySums := s.gradientCount() - lateSums
	// LateMessages counts the messages with the step's statistics, which follow the all-reduce.
	allSummed := e.summed + s.LateMessages*messageSeconds
	// Without early sums, all sums return as one piece.
	if earlySums == 0 {
		return allSummed + s.collectiveLaunch() + s.deliverySeconds(lateSums)
	}
	// A small program inserts the late sums, and costs as much as scaling a leg.
	return max(allSummed, s.earlySumsArrive(e, earlySums)) + scaling + floatBytes*lateSums/Bus
}

// earlySumsArrive is the time at which the GPUs have the early sums. These return in pieces, each with a collective of its own,
// which XLA queues behind the backward pass.
func (s step) earlySumsArrive(e ends, sums float64) float64 {
	const (
		fullPieceValues = 1 << 25 // as fullPiece in package xla
		smallerPieces   = 2       // pieces that are counted besides the full ones
	)
	fullPieces := math.Floor(sums / fullPieceValues)
	// The pieces begin once the backward pass has ended, and the host has launched the collectives of all of them.
	begin := max(e.computed, e.launched+(smallerPieces+fullPieces)*s.collectiveLaunch())
	// The upload of a piece overlaps with the collective of a full piece before it.
	overlap := min(s.uploadSeconds(max(0, sums-fullPieceValues)), s.gatherSeconds(fullPieces*fullPieceValues))
	return begin + s.deliverySeconds(sums) - overlap
}

// gradientCount is the number of gradients of the backbone, the head and the proxies.
func (s step) gradientCount() float64 {
	count := s.Head + s.Proxies
	for _, leg := range s.Legs {
		count += leg.Gradients
	}
	return count
}

// deliverySeconds is the time in which sums reach the GPUs. Each GPU gets its part from the host, and the rest from its peers.
func (s step) deliverySeconds(sums float64) float64 {
	return s.uploadSeconds(sums) + s.gatherSeconds(sums)
}

// gatherSeconds is the time of an all-gather among the GPUs of one worker: half an all-reduce, of float32 values that are half as large.
func (s step) gatherSeconds(values float64) float64 { return s.withinWorker(values) / 4 }

// uploadSeconds is the time in which each GPU of a worker gets its part of some float32 sums from the host.
func (s step) uploadSeconds(sums float64) float64 { return floatBytes * sums / float64(s.GPUs) / Bus }

// proxyWire is the wire format of the proxies' gradients. They are never scaled to a byte.
func (s step) proxyWire() string {
	if s.Wire == "byte" {
		return "short"
	}
	return s.Wire
}

// withinWorker is the time of an all-reduce among the GPUs of one worker.
func (s step) withinWorker(values float64) float64 { return Within(s.GPUs, values) }

// collectiveLaunch is the time to launch a collective among the GPUs of one worker.
func (s step) collectiveLaunch() float64 {
	if s.GPUs == 1 {
		return 0
	}
	return collective
}

// acrossWorkers is the time of an all-reduce across workers: how long it occupies the link, the connections or the cores, whichever
// is slowest.
func (s step) acrossWorkers(values float64, wire string) float64 {
	const measuredShare = 3. / 4 // AllReduce was measured among four ranks, each of which sends this share of the values
	sentValues := values * float64(s.world()-1) / float64(s.world())
	// AllReduce is a node's measured CPU time for each value. It is scaled to the share of the values that a worker sends here.
	cpuSeconds := sentValues / measuredShare * s.AllReduce[wire]
	if s.Nodes > 1 && s.connectionsPerPeer() > 1 {
		cpuSeconds *= stripingFactor
	}
	cores := s.Cluster.Cores // These are the cores of a node that are free for the all-reduce.
	if s.Workers > 1 {       // the workers form a ring, in which each sums on one goroutine
		cores = min(cores, float64(s.Workers))
	}
	if s.Workers > 1 && s.Nodes > 1 {
		cpuSeconds *= sharingFactor
	}
	return max(sentValues*wireBytes[wire]/s.bandwidth(), cpuSeconds/cores)
}

// bandwidth is the bytes that a node sends in a second. Workers that share nodes, or are very many, form a ring, and so send to one peer.
func (s step) bandwidth() float64 {
	if s.Nodes == 1 { // the workers of one node share memory
		return math.Inf(1)
	}
	peers := 1
	const mostDirectNodes = 64
	if s.Workers == 1 && s.Nodes <= mostDirectNodes {
		peers = s.Nodes - 1
	}
	return min(linkEfficiency*s.Gbit*bytesPerGbit, float64(peers*s.connectionsPerPeer())*connectionBandwidth)
}

// world is the number of workers of all nodes.
func (s step) world() int { return s.Nodes * s.Workers }

// connectionsPerPeer is the number of connections to a peer. It depends on all cores of a worker, even those that do other work.
func (s step) connectionsPerPeer() int {
	return allreduce.ConnectionsPerPeer(s.world(), int(math.Round(s.Cluster.Cores+s.OtherCores))/s.Workers)
}

// latency is the time that the last chunk of an all-reduce adds. It takes two messages, to the rank that sums it and back. One core
// packs it and another sums it, at Packing seconds for each integer of each worker.
func (s step) latency() float64 { return 2*messageSeconds + float64(s.world())*chunkValues*s.Packing }
