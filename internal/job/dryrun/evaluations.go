package dryrun

import (
	"slices"

	"github.com/metrixml/metrix/dataset"
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/gpurank"
	"github.com/metrixml/metrix/internal/eval/evaluate"
	"github.com/metrixml/metrix/internal/job/throughput"
	"github.com/metrixml/metrix/recipe"
)

// The costs of an evaluation on a worker with GPUs. bench/model/README.md has the source of each.
const (
	// blockSeconds is the time of a GPU's host thread for one block of images, per parameter tensor of the network. It was measured for
	// a ResNet-50.
	blockSeconds = throughput.DriverMargin * 0.74e-3 / throughput.ResNet50Tensors
	// rankingShare is the host's time while a GPU ranks, as a share of the time that the host would need for the same pairs.
	rankingShare = 0.02

	// The FLOP/s with which a GPU ranks in float32, including the counting that ranking needs.
	h100RankingFlops = 20e12
	t4RankingFlops   = t4Flops
)

// galleryKind has the properties of a gallery, besides its size, that decide whether a GPU ranks against it. The zero value means unknown.
type galleryKind struct {
	largestClass int
	episodes     bool
}

// kindOf looks at the images of a gallery.
func kindOf(gallery []dataset.Image) (kind galleryKind) {
	sizes := map[int]int{}
	for _, image := range gallery {
		sizes[image.Class]++
		kind.largestClass = max(kind.largestClass, sizes[image.Class])
	}
	kind.episodes = slices.ContainsFunc(gallery, func(image dataset.Image) bool { return image.Episode > 0 })
	return kind
}

// pairsForGPUs returns the number of query-gallery pairs of a search if GPUs would rank them, and otherwise 0. The host ranks if the
// engine cannot, if the gallery's kind is unknown, or if package gpurank finds the search unsuitable.
func pairsForGPUs(r *recipe.Recipe, queries, gallery int, kind galleryKind) int64 {
	wanted, _ := gpurank.Wanted() // a worker reports a wrong value
	shape := gpurank.Shape{Gallery: gallery, Dim: r.Model.Dim, Matches: kind.largestClass}
	search := gpurank.Search{Shape: shape, Queries: queries, Episodes: kind.episodes, OnGPU: true}
	if !engine.HasOnGPUs(r.Engine.Name, engine.DeviceRanking) || kind.largestClass == 0 || search.WhyOnHost(wanted) != "" {
		return 0
	}
	return int64(queries) * int64(gallery)
}

// embedding returns the time to embed the images, and the mean time for which a GPU is busy in it. A GPU waits for the upload of each
// block, and then for the kernel launches if they are slower than the computation.
func (p *placedRun) embedding(c gpuSpeed, images int64) (whole, busy float64) {
	n, gpus := p.network, float64(p.at.allGPUs())
	forward := forwardFlops(n) / c.flops
	launch := blockSeconds * float64(len(n.Params)) / evaluate.BlockRows
	upload := float64(n.Input.Size()) / throughput.Bus
	// An image takes as long as the GPUs need for it, or as the cores need to load it and launch its kernels, whichever is slower.
	each := max((upload+max(forward, launch))/gpus, (launch+p.loading.secondsPerImage(&p.recipe))/p.allCores())
	return float64(images) * each, float64(images) * forward / gpus
}

// ranking is like embedding, for ranking the pairs of a stage. The GPUs wait while all cores rank the host's pairs. While the GPUs rank,
// each also waits for one host thread.
func (p *placedRun) ranking(c gpuSpeed, work Stage) (whole, busy float64) {
	dim, gpus := p.network.Dim, float64(p.at.allGPUs())
	onHost := p.plan.searchSeconds(work.Pairs-work.pairsForGPUs, dim) / p.allCores()
	pairs := float64(work.pairsForGPUs)
	busy = pairs * flopsPerMultiplication * float64(dim) / c.rankingFlops / gpus
	return onHost + busy + rankingShare*pairs*pairSeconds(dim)/min(gpus, p.allCores()), busy
}

func (p *placedRun) allCores() float64 { return float64(p.at.Nodes) * p.assumedCores() }
