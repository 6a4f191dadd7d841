// Command model estimates how busy H100s are with the SOP recipes for many GPUs, and with fine-tuning on eight.
// It prints the tables of docs/scaling.md, which says where each input is from.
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
	cores        = 16                        // that sum
	bus, links   = 50e9, 300e9               // between host and GPU, and between GPUs
	port, stream = 100e9 / 8, 25e9 / 8       // of the network, and of one TCP connection
	connections  = 4                         // to each other node
	efficiency   = 0.83                      // of the all-reduce
	message      = 61e-6                     // from a node to another one
	collective   = 0.5e-3                    // to launch one, while the threads of all GPUs wait
	summing      = 0.163 / 0.75 / 25e6       // CPU time for a number that is summed with those of other nodes
	packing      = 1.4e-9                    // its part before the number is sent, on one core for each connection
	backward     = 2. / 3                    // of the time of a GPU
	bucket, last = 2 << 20, float64(1 << 19) // gradients of the trunk that are summed at a time, and those of the first layers
)

// wire is the bytes of a number that nodes sum, there and back.
type wire struct{ there, back float64 }

var wires = map[string]wire{"exact": {5, 4}, "short": {3, 2}}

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

// across is the time of some nodes for an all-reduce.
func across(nodes, numbers float64, w wire) float64 {
	piece := numbers / nodes // for each peer
	rate := efficiency * min(port/(nodes-1), connections*stream)
	there := piece * max(w.there/rate, packing/connections+w.there/(efficiency*connections*stream))
	return max(there+piece*w.back/rate, (nodes-1)*piece*summing/cores) + 2*message
}

// stepOfANode is the time of a step of a worker without others. Its three collectives overlap with nothing, but are launched ahead.
func stepOfANode(s shard, h host) float64 {
	return max(s.gpu+within(s.trunk+s.head+node*s.rows*s.dim), h.all/node+3*collective)
}

// stepOfNodes is the time of a step of so many shards on several nodes.
func stepOfNodes(s shard, h host, shards, nodes float64, w wire) float64 {
	own, embeddings := shards/nodes/node, shards*s.rows*s.dim
	buckets := math.Ceil(s.trunk/bucket) + 1
	// The backward pass of the last shard begins with empty queues, and launches a collective for each bucket.
	pass := max(backward*s.gpu+within(s.trunk)/2, backward*(h.all-h.exposed)/own/node+buckets*collective)
	done := across(nodes, s.head, w)
	for hi := s.trunk; hi > 0; { // buckets become complete one after the other, and are summed in that order
		lo := math.Floor((hi-1)/bucket) * bucket
		if lo == 0 && hi > last {
			lo = last
		}
		done = max(done, pass*(1-lo/s.trunk)) + across(nodes, hi-lo, w)
		hi = lo
	}
	// Embeddings, their gradients and the summed gradients of the weights pass through the host, and nothing else goes on meanwhile.
	waits := h.exposed/node + across(nodes, embeddings, wires["exact"]) + embeddings*(4+8)/bus + within(embeddings)/2
	waits += 4*(s.trunk+s.head)/node/bus + collective + within(s.trunk+s.head)/4
	return max((own-backward)*s.gpu+done+waits, h.all/node+(buckets+2)*collective)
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

func printThroughput(out io.Writer) {
	fmt.Fprintln(out, "| recipe | GPUs | `train.wire` | GPU busy, % | images/s |\n|---|---|---|---|---|")
	row := func(shards, gpus float64, wire string, seconds float64) {
		fmt.Fprintf(out, "| `sop/metrix_%.0fgpu` | %.0f | `%s` | %.0f | %.0f 000 |\n", shards, gpus, wire,
			100*shards/gpus*resNet.gpu/seconds, 5*math.Round(shards*resNet.rows/seconds/5000))
	}
	row(node, node, "exact", stepOfANode(resNet, host{all: 142e-3}))
	for i, h := range []host{{261e-3, 22e-3}, {165e-3, 18e-3}} {
		nodes := float64(2 * (i + 1))
		for _, name := range []string{"exact", "short"} {
			row(32, nodes*node, name, stepOfNodes(resNet, h, 32, nodes, wires[name]))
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
