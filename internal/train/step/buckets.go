package step

import (
	"slices"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/numeric/exact"
)

// This file cuts the gradients into buckets. A reduction is the all-reduce of one step. It sums the vector Blocks.Sums, which has the
// gradients of the backbone, the head and the proxies, and then the figures. An engine.Part is a range of that vector. The backward
// pass completes the backbone's gradients from the end to the start.

// bucketFloats is how many gradients are summed over the workers at a time while backward goes on:
// enough to keep the ring busy, few enough that little is left when the first layer is done.
const bucketFloats = 2 << 20

// lastFloats is the size of the last bucket, which has the first layers' gradients. It is small, because no computation overlaps its sum.
const lastFloats = 1 << 19

// earlyBuckets are the parts of Blocks.Sums that are summed during the backward pass, in the order in which it completes them. Each
// bucket is one all-reduce. There are none if a small network is summed at once after the pass, or if a fabric does the sums.
func (r *reduction) earlyBuckets() (buckets []engine.Part) {
	if r.sumsAtOnce() || r.fabric != nil {
		return nil
	}
	var backbone []engine.Part // the backbone's buckets, from the last layers to the first
	for _, p := range slices.Backward(trainedRanges(r.trained, r.blocks.Backbone.Hi)) {
		backbone = append(backbone, bucketsOf(p)...)
	}
	last := len(backbone) - 1
	switch {
	// The head and the proxies come first, since the pass completes them first. The figures go before the last bucket: the host completes
	// them once it has launched the pass, while an accelerator is still in the first layers.
	case r.sumsAllEarly():
		headAndProxies := r.behindBackbone(r.blocks.Head.Lo)
		return slices.Concat(headAndProxies, backbone[:last], []engine.Part{r.figures(), backbone[last]})
	case r.sumsHeadEarly():
		return slices.Insert(backbone, 0, r.blocks.Head)
	}
	return backbone
}

// sumsAllEarly reports whether the buckets leave nothing to sum after the backward pass. That needs a replica which lets several
// buckets be under way at a time (engine.NestsReduce), and gradients that go over the ring, and not over a fabric (throughHosts).
func (r *reduction) sumsAllEarly() bool {
	return r.throughHosts() && !r.headOnly && !r.sumsAtOnce() && engine.ReplicaHas(r.replica, engine.NestsReduce)
}

// sumsHeadEarly reports whether the head's gradients are summed before the backbone's, instead of with the rest afterwards. They are
// if there are more than fewFloats, the number up to which overlapping an all-reduce does not pay.
func (r *reduction) sumsHeadEarly() bool {
	return !r.headOnly && len(r.trained) > 0 && r.blocks.Head.Len() > fewFloats
}

// trainedRanges covers the trained parts of a backbone of n weights with ranges of whole blocks of exact.Block values, the unit of
// exact.AddRounded. A gap of frozen weights between two parts is left out if it is large, as between LoRA's adapters.
func trainedRanges(trained []engine.Part, n int) (ranges []engine.Part) {
	for _, p := range trained {
		lo := p.Lo / exact.Block * exact.Block                     // rounded down
		hi := min(n, (p.Hi+exact.Block-1)/exact.Block*exact.Block) // rounded up
		last := len(ranges) - 1
		if last >= 0 && lo-ranges[last].Hi < fewFloats {
			ranges[last].Hi = hi
		} else {
			ranges = append(ranges, engine.Part{Lo: lo, Hi: hi})
		}
	}
	return ranges
}

// bucketsOf cuts a part into buckets, from its end. It cuts at the multiples of bucketFloats and at lastFloats, and so splits no block
// of exact.AddRounded. With M = 2^20, the part [0, 5M) gives [4M, 5M), [2M, 4M), [M/2, 2M) and [0, M/2).
func bucketsOf(p engine.Part) (buckets []engine.Part) {
	for hi := p.Hi; hi > p.Lo; {
		lo := max(p.Lo, (hi-1)/bucketFloats*bucketFloats)
		if hi > lastFloats {
			lo = max(lo, lastFloats)
		}
		buckets = append(buckets, engine.Part{Lo: lo, Hi: hi})
		hi = lo
	}
	return buckets
}
