package dryrun

import (
	"math"

	"github.com/metrixml/metrix/internal/job/throughput"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// bf16Flops and f32Flops are the FLOP/s that an H100 reaches over whole steps, by the counts in bench/model/README.md. mostImages is
// the limit in images per second that kernel launches impose on a small network.
const (
	bf16Flops  = 135e12
	f32Flops   = bf16Flops / 2.5
	mostImages = 20000
)

// t4Flops is the assumed FLOP/s of a T4 in f32: a third of its peak.
const t4Flops = 8.1e12 / 3

// imagesPerSecond estimates the training throughput of an H100, including the host's time to launch kernels.
func imagesPerSecond(r *recipe.Recipe, n *model.Network) float64 {
	return launchedPerSecond(r, n, float64(r.Batch.Shards)*shardSeconds(r, n))
}

// launchedPerSecond is the images per second of an H100 whose host takes hostSeconds to launch a batch, rounded up to hundreds.
func launchedPerSecond(r *recipe.Recipe, n *model.Network, hostSeconds float64) float64 {
	computeLimit := 1 / imageSeconds(r, n, h100Flops(r))
	launchLimit := float64(r.Batch.Classes*r.Batch.Images+r.Semi.Unlabelled) / hostSeconds
	return math.Ceil(min(computeLimit, launchLimit, mostImages)/100) * 100
}

// h100Flops is the FLOP/s that an H100 reaches in the recipe's precision.
func h100Flops(r *recipe.Recipe) float64 {
	if r.Engine.Precision == "bf16" {
		return bf16Flops
	}
	return f32Flops
}

// imageSeconds is a GPU's time for an image and its mixes.
func imageSeconds(r *recipe.Recipe, n *model.Network, flops float64) float64 {
	mixedImages, _ := hardestMixes(r) // for each image of the batch
	return trainingPasses * forwardFlops(n) * float64(1+mixedImages) / flops
}

// shardSeconds is the host's time to launch all passes of a shard.
func shardSeconds(r *recipe.Recipe, n *model.Network) float64 {
	mixedImages, _ := hardestMixes(r)
	// All mixed images of a shard are launched as one further pass.
	return throughput.Launch(len(n.Params)) * float64(1+min(1, mixedImages))
}

// repeatedShare is the share of forward passes that a device with the given number of shards repeats, if it has room for only one shard.
func repeatedShare(r *recipe.Recipe, shards int) float64 {
	mixedImages, _ := hardestMixes(r)
	// With mixed images, every forward pass is repeated. A step that finishes each shard before the next repeats none. Any other step
	// keeps only the activations of its last shard.
	switch {
	case mixedImages > 0:
		return 1
	case finishesShards(r):
		return 0
	}
	return 1 - 1/float64(shards)
}

// forwardFlops is the work of the backbone's forward pass for one image.
func forwardFlops(n *model.Network) float64 {
	return flopsPerMultiplication * multiplications(n.Backbone, n.Input)
}

// multiplications counts the multiplications of the matrix products and convolutions in the forward pass of one image.
func multiplications(layers []model.Layer, in model.Shape) (sum float64) {
	for _, l := range layers {
		out := l.Output(in)
		switch l := l.(type) {
		case *model.Conv:
			sum += float64(out.Size() * l.In * l.Kernel * l.Kernel)
		case *model.Linear:
			sum += float64(out.Size() * l.In)
		case *model.Attention: // one product for the scores, and one to apply them
			sum += float64(2 * out.Size() * in.H * in.W)
		case *model.Residual:
			sum += multiplications(l.Main, in) + multiplications(l.Shortcut, in)
		}
		in = out
	}
	return sum
}
