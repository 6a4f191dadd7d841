// Command model estimates how busy H100s are with the SOP recipes for many GPUs, and with fine-tuning on eight.
// It prints the tables of docs/guides/scaling.md and of README.md, which says where each input is from.
package main

import (
	"fmt"
	"io"
	"math"
	"os"
)

// A node, in seconds and bytes.
const (
	node         = 8                         // GPUs
	cores        = 16                        // that sum, pack and encrypt
	bus, links   = 50e9, 300e9               // between host and GPU, and between GPUs
	connections  = 4                         // to each other node
	efficiency   = 0.95                      // of the all-reduce on a slow link
	message      = 61e-6                     // from a node to another one
	chunk        = 1 << 17                   // numbers of a frame
	collective   = 0.5e-3                    // to launch one, while the threads of all GPUs wait
	perByte      = 3.4e-9                    // CPU time to send one byte and receive another, with TLS and with their sums
	stream       = 2 / perByte               // of one connection, which has a core at either end
	packing      = 1.4e-9                    // CPU time for a number before it is sent
	scaling      = 0.1e-3                    // to launch the program that scales a bucket for the wire byte, or to run all of them
	backward     = 2. / 3                    // of the time of a GPU
	bucket, last = 2 << 20, float64(1 << 19) // gradients of the trunk that are summed at a time, and those of the first layers
)

// wire is the bytes of a number that nodes sum, there and back.
type wire struct {
	there, back float64
	scaled      bool
}

var wires = map[string]wire{"exact": {there: 5, back: 4}, "short": {there: 3, back: 2}, "byte": {there: 1.1, back: 1, scaled: true}}

// cluster is some nodes and their network.
type cluster struct {
	nodes float64
	gbit  float64 // per second, of each node
}

// shard is the work of a GPU for a shard, in seconds and floats.
type shard struct {
	rows, dim   float64
	trunk, head float64 // weights
	gpu         float64
}

var (
	resNet = shard{rows: 125, dim: 512, trunk: 23.5e6, head: 1.05e6, gpu: 24.5e-3 + 2e-3} // kernels, and the arithmetic of pooling the mixes
	dino   = shard{rows: 64, dim: 384, trunk: 21.6e6, head: 0.15e6, gpu: 16.1e-3}
)

// host is the CPU time of a node for a step, of which each GPU's thread takes an eighth.
type host struct {
	all     float64
	exposed float64 // between the embeddings' arrival from other nodes and the backward pass, and after the all-reduce
}

// within is the time of the GPUs of a node for an all-reduce of integers.
func within(numbers float64) float64 { return 2 * 8 * numbers * (node - 1) / node / links }

// across is how long an all-reduce occupies the network or the cores, whichever is slower.
func (c cluster) across(numbers float64, w wire) float64 {
	sent := numbers * (c.nodes - 1) / c.nodes
	bytes := sent * (w.there + w.back)
	rate := min(efficiency*c.gbit*1e9/8, (c.nodes-1)*connections*stream)
	return max(bytes/rate, (bytes*perByte+sent*packing)/cores)
}

// latency is what the last chunk of an all-reduce adds: one core packs it, and another sums it, between its two messages.
func (c cluster) latency() float64 { return 2*message + c.nodes*chunk*packing }

// stepOfANode is the time of a step of a worker without others. Its three collectives overlap with nothing, but are launched ahead.
func stepOfANode(s shard, h host) float64 {
	return max(s.gpu+within(s.trunk+s.head+node*s.rows*s.dim), h.all/node+3*collective)
}

// step is the time of a step of so many shards. The host's exposed work is divided among so many threads.
func (c cluster) step(s shard, h host, threads, shards float64, w wire) float64 {
	own, embeddings := shards/c.nodes/node, shards*s.rows*s.dim
	buckets := math.Ceil(s.trunk/bucket) + 1
	launches := buckets * collective
	if w.scaled {
		launches += buckets * scaling
		s.gpu += 2 * scaling
	}
	// The backward pass of the last shard begins with empty queues, and launches a collective for each bucket.
	pass := max(backward*s.gpu+within(s.trunk)/2, backward*(h.all-h.exposed)/own/node+launches)
	done := c.across(s.head, w)
	for hi := s.trunk; hi > 0; { // buckets become complete one after the other, and follow each other without a gap
		lo := math.Floor((hi-1)/bucket) * bucket
		if lo == 0 && hi > last {
			lo = last
		}
		done = max(done, pass*(1-lo/s.trunk)) + c.across(hi-lo, w)
		hi = lo
	}
	// Embeddings, their gradients and the summed gradients of the weights pass through the host, and nothing else goes on meanwhile.
	waits := h.exposed/threads + c.across(embeddings, wires["exact"]) + 2*c.latency() + embeddings*(4+8)/bus + within(embeddings)/2
	waits += 4*(s.trunk+s.head)/node/bus + collective + within(s.trunk+s.head)/4
	return max((own-backward)*s.gpu+done+waits, h.all/node+launches+2*collective)
}

// Fine-tuning, in images, seconds and bytes.
const (
	training, validation = 20000, 5000
	block                = 32                     // images that a GPU embeds at a time
	blockOnHost          = 54e-3 / node           // CPU time for them, which the GPU waits for
	search               = 30e-3                  // of an evaluation, on the host
	state                = 12 * (21.6e6 + 0.15e6) // weights and moments
	memory               = 25e9                   // bandwidth of the copy for the checkpoint and the best model
)

// fineTuning returns the GPUs' busy time and the whole time of so many epochs and the evaluation and checkpoint that follow them.
func fineTuning(epochs float64) (busy, whole float64) {
	steps, blocks := epochs*training/(node*dino.rows), math.Ceil(float64(validation)/(node*block))
	forward := (1 - backward) * dino.gpu * block / dino.rows
	busy = steps*dino.gpu + blocks*forward
	whole = steps*stepOfANode(dino, host{all: 84e-3}) + blocks*(blockOnHost+forward) + search + state/bus + state*4/3/memory
	return busy, whole
}

func main() {
	printThroughput(os.Stdout)
	fmt.Println()
	printFineTuning(os.Stdout)
}

// printThroughput prints the GPUs' busy time in percent. Its last column is for a host that does its exposed work on one thread.
func printThroughput(out io.Writer) {
	fmt.Fprintln(out, "| nodes | Gbit/s | `exact` | `short` | `byte` | `byte`, serial host |\n|---|---|---|---|---|---|")
	fmt.Fprintf(out, "| 1 | | %.0f | | | |\n", 100*resNet.gpu/stepOfANode(resNet, host{all: 142e-3}))
	const shards = 32
	for i, h := range []host{{261e-3, 22e-3}, {165e-3, 18e-3}} {
		for _, gbit := range []float64{10, 25, 100} {
			c := cluster{nodes: float64(2 * (i + 1)), gbit: gbit}
			busy := func(wire string, threads float64) float64 {
				return 100 * shards / c.nodes / node * resNet.gpu / c.step(resNet, h, threads, shards, wires[wire])
			}
			fmt.Fprintf(out, "| %.0f | %.0f | %.0f | %.0f | %.0f | %.0f |\n",
				c.nodes, gbit, busy("exact", node), busy("short", node), busy("byte", node), busy("byte", 1))
		}
	}
}

func printFineTuning(out io.Writer) {
	fmt.Fprintln(out, "| `train.eval_every_epochs` | GPU busy, % |\n|---|---|")
	for _, epochs := range []float64{1, 5, 10} {
		busy, whole := fineTuning(epochs)
		fmt.Fprintf(out, "| %.0f | %.0f |\n", epochs, 100*busy/whole)
	}
}
