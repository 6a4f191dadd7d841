// Command model estimates how busy H100s are on two and four nodes, and with fine-tuning on one node. It prints the tables of
// docs/reference/performance.md and of README.md, which also gives the source of each input. The model itself is in package throughput.
package main

import (
	"fmt"
	"io"
	"math"
	"os"

	"github.com/metrixml/metrix/internal/job/throughput"
)

// The cluster of the tables.
const (
	gpus  = 8  // GPUs per node
	cores = 48 // cores per node that are free for the all-reduce
)

// cluster returns nodes with one worker each, which are linked at gbit Gbit/s.
func cluster(nodes int, gbit float64) throughput.Cluster {
	return throughput.Cluster{Nodes: nodes, Workers: 1, GPUs: gpus, Cores: cores, Gbit: gbit}
}

// workOn returns the work of a step on the given number of nodes. wire is train.wire, the format in which gradients are sent: exact,
// short or byte.
func (n network) workOn(wire string, nodes, shardsPerGPU int) throughput.Work {
	w := n.Work
	w.Wire = wire
	w.Shards = shardsPerGPU * nodes * gpus
	return w
}

// networks lists the models of the tables. Each has a name and the work of one shard (networks.go).
func networks() []network { return []network{resNet(), smallShards(), proxyAnchor(), vitL()} }

// The inputs of the estimate for fine-tuning DINOv2 ViT-S/14. The units are images, seconds and bytes.
const (
	trainingImages, validationImages = 20000, 5000      // numbers of images
	shardRows, dim                   = 64, 384          // images of a shard, and the embedding's dimension
	weightCount                      = 21.6e6 + 0.15e6  // parameters of the backbone and of the head
	shardOnGPU                       = 16.1e-3          // a GPU's time for the forward and backward pass of a shard
	shardOnHost                      = 84e-3 / gpus     // the host's time for each GPU in a step
	blockRows                        = 32               // images that a GPU embeds at a time
	blockOnHost                      = 4.0e-3 / gpus    // CPU time for a block, which the GPU waits for
	searchSeconds                    = 30e-3            // time of an evaluation's search, on the host
	stateBytes                       = 12 * weightCount // bytes of the weights and Adam's two moments, 4 bytes each
	copyBandwidth                    = 25e9             // bandwidth of the copy for the checkpoint and the best model
)

// fineTuning returns the GPUs' busy time and the total time of some epochs, including the evaluation and checkpoint that follow them.
func fineTuning(epochs float64) (busy, whole float64) {
	// The state is downloaded from a GPU. The host then copies it for the checkpoint, and a third of it, the weights, for the best model.
	// throughput.Bus is the bandwidth between a GPU and the host, and throughput.Backward the backward pass's share of a shard's time.
	const downloadSeconds, copySeconds = stateBytes / throughput.Bus, stateBytes * 4 / 3 / copyBandwidth
	steps := epochs * trainingImages / (gpus * shardRows)                        // with one shard for each GPU
	blocks := math.Ceil(float64(validationImages) / (gpus * blockRows))          // of each GPU in the evaluation
	blockOnGPU := (1 - throughput.Backward) * shardOnGPU * blockRows / shardRows // a GPU's time for a block
	// The third argument is the number of values that the GPUs exchange: the gradients and the embeddings.
	stepSeconds := throughput.OneNode(gpus, shardOnGPU, weightCount+gpus*shardRows*dim, shardOnHost)
	busy = steps*shardOnGPU + blocks*blockOnGPU
	whole = steps*stepSeconds + blocks*(blockOnHost+blockOnGPU) + searchSeconds + downloadSeconds + copySeconds
	return busy, whole
}

// tables lists the functions that each print one table or sentence, in Markdown.
func tables() []func(io.Writer) {
	return []func(io.Writer){printOneNode, printLinks, printSpeeds, printCores, printNCCL, printFineTuning}
}

func main() {
	for _, print := range tables() {
		print(os.Stdout)
		fmt.Println()
	}
}

// printOneNode prints the GPUs' busy time on a single node, which needs no link, so its speed is given as 0. throughput.Measured has the
// measured costs of this release, and Busy is the share of a step in which the GPUs compute.
func printOneNode(out io.Writer) {
	busy := func(n network) float64 {
		return 100 * throughput.Measured().Busy(n.workOn("exact", 1, 1), cluster(1, 0))
	}
	fmt.Fprintf(out, "On a single node, the ResNet-50 keeps the GPUs %.0f %% busy, and %.0f %% with 65 images.\n", busy(resNet()), busy(smallShards()))
}

// printLinks prints the GPUs' busy time in percent, for each speed of the links and each format of the gradients.
func printLinks(out io.Writer) {
	fmt.Fprintln(out, "| model | nodes | Gbit/s | `exact` | `short` | `byte` | `byte`, two shards per GPU |\n|---|---|---|---|---|---|---|")
	for _, n := range networks() {
		for _, nodes := range []int{2, 4} {
			for _, gbit := range []float64{100, 25, 10} {
				busy := func(wire string, shardsPerGPU int) float64 {
					return 100 * throughput.Measured().Busy(n.workOn(wire, nodes, shardsPerGPU), cluster(nodes, gbit))
				}
				fmt.Fprintf(out, "| %s | %d | %.0f | %.0f | %.0f | %.0f | %.0f |\n", n.name, nodes, gbit, busy("exact", 1), busy("short", 1), busy("byte", 1), busy("byte", 2))
			}
		}
	}
}

// speedUp returns the speed of a step on several nodes, relative to the same batch on one node.
func (n network) speedUp(nodes int, gbit float64) float64 {
	costs, work := throughput.Measured(), n.workOn("exact", nodes, 1)
	return costs.Seconds(work, cluster(1, 0)) / costs.Seconds(work, cluster(nodes, gbit))
}

// printSpeeds prints how many times faster two and four nodes are than one.
func printSpeeds(out io.Writer) {
	fmt.Fprintln(out, "| model | nodes | 100 Gbit/s | 25 Gbit/s | 10 Gbit/s |\n|---|---|---|---|---|")
	for _, n := range networks() {
		for _, nodes := range []int{2, 4} {
			fmt.Fprintf(out, "| %s | %d | %.1f | %.1f | %.1f |\n", n.name, nodes, n.speedUp(nodes, 100), n.speedUp(nodes, 25), n.speedUp(nodes, 10))
		}
	}
}

// printCores prints the busy time of four nodes at 100 Gbit/s for fewer cores.
func printCores(out io.Writer) {
	fmt.Fprintln(out, "| model | `train.wire` | 8 cores | 16 cores | 32 cores | 48 cores |\n|---|---|---|---|---|---|")
	for _, n := range []network{resNet(), vitL()} {
		for _, wire := range []string{"exact", "byte"} {
			fmt.Fprintf(out, "| %s | `%s` |", n.name, wire)
			c := cluster(4, 100)
			for _, freeCores := range []float64{8, 16, 32, cores} {
				c.Cores = freeCores
				fmt.Fprintf(out, " %.0f |", 100*throughput.Measured().Busy(n.workOn(wire, 4, 1), c))
			}
			fmt.Fprintln(out)
		}
	}
}

// busyOnFabric is the GPUs' busy time on four nodes, in percent. With nccl, the GPUs sum the gradients among themselves. Otherwise the
// hosts do, with freeCores cores each.
func (n network) busyOnFabric(gbit, freeCores float64, nccl bool) float64 {
	c := cluster(4, gbit)
	c.Cores, c.NCCL = freeCores, nccl
	return 100 * throughput.Measured().Busy(n.workOn("exact", 4, 1), c)
}

// printNCCL compares the transports on InfiniBand or RoCE.
func printNCCL(out io.Writer) {
	fmt.Fprintln(out, "| model | Gbit/s of a node | `tls`, 8 cores | `tls`, 48 cores | `nccl`, 8 cores |\n|---|---|---|---|---|")
	for _, n := range []network{resNet(), smallShards(), vitL()} {
		for _, gbit := range []float64{3200, 400, 100} {
			fmt.Fprintf(out, "| %s | %.0f | %.0f | %.0f | %.0f |\n", n.name, gbit, n.busyOnFabric(gbit, 8, false), n.busyOnFabric(gbit, cores, false), n.busyOnFabric(gbit, 8, true))
		}
	}
}

// printFineTuning prints the GPUs' busy time in percent, for several numbers of epochs between two evaluations.
func printFineTuning(out io.Writer) {
	fmt.Fprintln(out, "| `train.eval_every_epochs` | GPU busy, % |\n|---|---|")
	for _, epochs := range []float64{1, 5, 10} {
		busy, whole := fineTuning(epochs)
		fmt.Fprintf(out, "| %.0f | %.0f |\n", epochs, 100*busy/whole)
	}
}
