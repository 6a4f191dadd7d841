package gpumemory

import (
	"cmp"
	"slices"

	"github.com/metrixml/metrix/internal/engine/mixpool"
	"github.com/metrixml/metrix/internal/numeric/classorder"
	"github.com/metrixml/metrix/model"
)

// The sizes of numbers, in bytes.
const (
	bf16Bytes  = 2
	floatBytes = 4
	exactBytes = 8 // an element of an exact sum
)

const (
	// libraryBytes is an allowance for the workspaces of cuBLAS and cuDNN.
	libraryBytes = 32 << 20
	// splitBytes is the remainder at which XLA's allocator always splits a free chunk; see padding.
	splitBytes = 128 << 20
	// pairBytes is what the loss holds for an anchor and a candidate: similarity, label, mask and gradient.
	pairBytes = 4 * floatBytes
	// groupBytes is what the loss holds for an anchor and a group of its negatives: the sums over positives and over negatives, with
	// their derivatives.
	groupBytes = 8 * exactBytes
	// candidateBytes is what the loss holds for one element of an embedding or a proxy: the normalised value, and its gradient
	// as a float and as an exact sum.
	candidateBytes = 2*floatBytes + exactBytes
	// EvaluatedRows is the number of images in a forward pass without a backward pass. Such a pass may also have a multiple of it.
	EvaluatedRows = 32
)

// Run is a training run as one of its GPUs sees it.
type Run struct {
	Network        *model.Network // with its frozen weights marked
	BF16           bool           // the backbone computes in bfloat16
	FusedAttention bool           // attention may use cuDNN's fused kernel
	Proxies        int            // number of the proxies' weights in a step, which is the proxies times Network.Dim
	Moments        int            // number of the optimizer's moments for each trained weight
	EMA, ClipNorm  bool           // the run keeps a moving average of the weights; it clips gradients by their norm

	GPUs        int  // number of the worker's GPUs
	ThroughHost bool // gradients are summed on the host, because there are other workers or train.wire is not exact
	// ByteWire says that gradients travel as one byte each (train.wire is byte).
	ByteWire bool
	NCCL     bool // NCCL needs its room even if the worker has a single GPU

	Batch
}

// Batch describes the images of a step. The global batch is that of all workers, and a shard is an equal part of it. A row is one image.
type Batch struct {
	Rows, Shards                   int // rows of a shard, and shards of this GPU
	Classes, ClassRows, Unlabelled int // classes, rows of each class and unlabelled rows in the global batch
	Remembered                     int // embeddings in the cross-batch memory
	GroupClasses                   int // classes in each group of negatives, or 0 for a single group; see metrix.Form

	MixedImages, MixedMaps int  // numbers of mixes of each row with its hardest negatives, as images and as feature maps
	MixesAll               bool // the GPU mixes feature maps with all negatives
	WithinShards           bool // with MixesAll, the negatives are only those of the row's own shard

	Recompute    bool // the GPU holds the activations of one shard at a time
	ImagesOnHost bool // the GPU also holds the images of only one shard at a time
}

// globalRows is the number of rows of the global batch.
func (b Batch) globalRows() int { return b.Classes*b.ClassRows + b.Unlabelled }

// Term is a named part of an estimate.
type Term struct {
	What  string
	Bytes int64
}

// total adds up the bytes of some terms.
func total(terms []Term) (bytes int64) {
	for _, t := range terms {
		bytes += t.Bytes
	}
	return bytes
}

// Bytes is the sum of Terms.
func (r Run) Bytes() int64 { return total(r.Terms()) }

// Terms lists what the GPU holds at its peak. The sizes of the network's layers come from the type pass (pass.go), which
// follows one image through the network. Its tally counts the activations that are saved for the backward pass (savedBytes), the weights
// that the backward pass reaches (reachedWeights), and the trained ones among them (trainedWeights).
func (r Run) Terms() []Term {
	p := r.pass()
	// weightBytes and trainedBytes are the sizes of all weights and of the trained ones, both with the proxies.
	weightBytes := floatBytes * int64(r.Network.NumParams()+r.Proxies)
	trainedBytes := floatBytes * (p.trainedWeights + int64(r.Proxies))
	moments := int64(r.Moments)
	terms := []Term{
		{"weights", weightBytes},
		{"optimizer", moments * trainedBytes},
		{"EMA", when(r.EMA, trainedBytes)},
		{"padding", padding(weightBytes) + moments*padding(trainedBytes) + when(r.EMA, padding(trainedBytes))},
		{"images and feature maps", r.imageAndMapBytes()},
		{"libraries", libraryBytes},
	}
	// The three phases are the forward and backward passes, the update, and an evaluation. Only the largest counts.
	// If some weights are frozen, the update works on a copy of the trained ones.
	phases := [][]Term{
		r.peakOfPasses(p),
		{{"gradients", r.updateBytes(p)}, {"trained weights without the frozen", when(trainedBytes < weightBytes, trainedBytes)}},
		{{"evaluation", r.workspace(p, EvaluatedRows)}},
	}
	return append(terms, slices.MaxFunc(phases, func(a, b []Term) int { return cmp.Compare(total(a), total(b)) })...)
}

// padding is what the allocator adds to a long vector on average. The allocator splits a free chunk only if the remainder is as
// long as the vector, or has at least splitBytes.
func padding(bytes int64) int64 { return min(bytes, splitBytes) / 2 }

// BatchBytes returns the part of the estimate that depends on mixup and loss: the images, the feature maps and the loss's own memory.
func (r Run) BatchBytes() int64 { return r.imageAndMapBytes() + r.lossBytes() }

// peakOfPasses returns the terms at the peak of the forward and backward passes. The first backward pass frees activations while its
// gradients grow.
func (r Run) peakOfPasses(p *pass) []Term {
	rows := int64(r.Rows)
	heldImages := rows * int64(r.Shards*(1+r.MixedImages)) // images whose activations are held at the same time
	if r.Recompute {                                       // Only one shard is held at a time: its own images, or its mixed ones.
		heldImages = rows * int64(max(1, r.MixedImages))
	}
	activations, gradients := heldImages*p.savedBytes, int64(0)
	if r.Recompute && r.Shards+r.MixedImages > 1 { // a later forward pass runs while all gradients of the first backward pass are held
		gradients = r.gradientBytes(p.tally)
	}
	// The peak may lie after any layer of the first backward pass. tallyAfterLayer has the totals up to each layer. The pass runs
	// backwards, so these are of the layers that it has yet to go through.
	for _, remaining := range p.tallyAfterLayer {
		freedBytes := rows * (p.savedBytes - remaining.savedBytes) // The pass is that of one shard.
		activationsThen := heldImages*p.savedBytes - freedBytes
		gradientsThen := r.gradientBytes(p.tally) - r.gradientBytes(remaining)
		if activationsThen+gradientsThen > activations+gradients {
			activations, gradients = activationsThen, gradientsThen
		}
	}
	return []Term{{"activations", activations}, {"gradients", gradients}, {"workspace", r.workspace(p, rows)}, {"mixup and loss", r.lossBytes()}}
}

// gradientBytes returns the size of the gradients that backward passes leave for the layers that t has counted. Several shards
// accumulate an exact sum for each trained weight. The gradients of a single shard stay floats, one for each weight that the backward
// pass reaches. So do the gradients of mixed images, until their shard is complete.
func (r Run) gradientBytes(t tally) int64 {
	return when(r.Shards > 1, exactBytes*t.trainedWeights) + when(r.Shards == 1 || r.MixedImages > 0, floatBytes*t.reachedWeights)
}

// updateBytes returns the size of the gradients between the backward pass and the end of the update. fromPasses is what the backward passes
// have left, and floats is one copy of the summed gradients.
func (r Run) updateBytes(p *pass) int64 {
	trained, gpus := p.trainedWeights+int64(r.Proxies), int64(r.GPUs)
	fromPasses := r.gradientBytes(p.tally) + exactBytes*int64(r.Proxies)
	floats := floatBytes * trained
	if !r.ThroughHost {
		// Several GPUs reduce exact sums in place. With one shard each they have only floats, so the exact sums need new memory.
		reduced := when(gpus > 1 && r.Shards == 1, exactBytes*trained)
		return fromPasses + max(reduced, when(r.ClipNorm, floats))
	}
	// The gradients go to the host, and their sums come back as floats. kept is what the GPU still holds besides.
	var kept int64
	switch {
	case gpus > 1: // Each GPU keeps its share of the sums, and gets its share of the result.
		kept = (exactBytes*trained + floats) / gpus
	case r.Shards == 1: // The shard's floats are not kept once they have gone to the host.
		kept = 0
	default: // The exact sums stay.
		kept = fromPasses
	}
	return kept + floats + when(r.ByteWire, floats) // Undoing the scaling of byte-sized gradients makes a second copy.
}

// workspace returns the temporary memory of a program over rows images: the weights in bf16, the input as floats, and the
// most that one layer reads and writes (p.scratch).
func (r Run) workspace(p *pass, rows int64) int64 {
	return when(r.BF16, bf16Bytes*int64(r.Network.NumParams())) + rows*(floatBytes*int64(r.Network.Input.Size())+p.scratch)
}

// imageAndMapBytes returns the size of the images and feature maps that stay on the GPU.
func (r Run) imageAndMapBytes() int64 {
	const (
		batches      = 2 // the current batch and the next
		ofMixedImage = 3 // both partners and the mix
		ofMap        = 2 // a feature map and its gradient
		ofMixedMap   = ofMap * ofMixedImage
	)
	rows, mixedMaps := r.Rows*r.Shards, r.MixedMaps
	if r.ImagesOnHost {
		rows = r.Rows
	}
	if r.MixesAll { // These mixes count as one for each row here, and their workspace is in lossBytes.
		mixedMaps = 1
	}
	// These are the numbers of floats for each row.
	imageFloats := r.Network.Input.Size() * (batches + ofMixedImage*r.MixedImages)
	mapFloats := r.Network.Features.Size() * (ofMap + ofMixedMap*mixedMaps)
	return floatBytes * int64(rows) * int64(imageFloats+mapFloats)
}

// lossBytes returns the memory for the loss of one shard, including its mixup of all negatives.
func (r Run) lossBytes() int64 {
	dim := r.Network.Dim
	// A candidate is what an anchor is compared with: a row of the batch, a row of the cross-batch memory, or a proxy.
	candidates := int64(r.globalRows() + r.Remembered + r.Proxies/dim)
	bytes := candidates * int64(pairBytes*r.Rows+candidateBytes*dim)
	bytes += r.groupedBytes()
	if !r.MixesAll {
		return bytes
	}
	partners := r.globalRows()
	if r.WithinShards {
		partners = r.Rows
	}
	mixupBytes, _ := mixpool.Workspace(r.Network, r.Rows, partners)
	return bytes + mixupBytes
}

// groupedBytes is what groups of negatives add to the loss of one shard. The loss then compares an anchor with each group of classes
// separately. Each group takes the room of the largest, and has its own copy of the anchor's positives.
func (b Batch) groupedBytes() int64 {
	groups := classorder.GroupCount(b.Classes, b.GroupClasses)
	if groups == 1 {
		return 0
	}
	// classes is the number of classes that an anchor meets over all groups. Only those beyond b.Classes add pairs.
	largestGroup := (b.Classes + groups - 1) / groups
	classes := groups * (largestGroup + 1) // The 1 is the anchor's own class.
	return int64(b.Rows) * int64(pairBytes*(classes-b.Classes)*b.ClassRows+groupBytes*groups)
}

// when returns bytes if something is present, and otherwise 0.
func when(present bool, bytes int64) int64 {
	if present {
		return bytes
	}
	return 0
}
