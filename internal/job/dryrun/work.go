package dryrun

import (
	"slices"

	"github.com/metrixml/metrix/internal/job/throughput"
	"github.com/metrixml/metrix/model"
	"github.com/metrixml/metrix/recipe"
)

// A leg is the part of the backward pass that one program computes, and whose gradients are summed while later legs compute. The xla
// engine ends a leg once it has minLegGradients. The first layers, with up to maxLastLegGradients parameters, get their own leg, which
// runs last. These constants must equal those of the same names in package xla.
const (
	minLegGradients     = 2 << 20
	maxLastLegGradients = 1 << 19
)

// stepOf describes a step of the plan, on GPUs that reach the given FLOP/s. Package throughput estimates the step's time from that.
// Compute is a GPU's seconds for a shard, and Launch the host's seconds to launch its kernels. Head and Proxies count gradients.
func (d *Plan) stepOf(r *recipe.Recipe, network *model.Network, flops float64) throughput.Work {
	shardRows := float64(d.Batch.Rows) / float64(d.Batch.Shards)
	w := throughput.Work{
		Shards: d.Batch.Shards, Compute: shardRows * imageSeconds(r, network, flops), Launch: shardSeconds(r, network),
		Proxies: float64(d.sampledProxyParams), Wire: r.Train.Wire,
	}
	// traffic lists the bytes that a worker sends in a step, by kind. Only those of the partners for mixup are needed here.
	// Package throughput counts the rest, and what NCCL changes.
	const noNCCL = 0
	fused := d.mixupPlacement(r).Fused // The GPUs mix feature maps with all negatives.
	for _, sent := range d.traffic(r, network, fused, noNCCL) {
		if sent.What == partnersSent {
			w.Exchanged = float64(sent.Bytes)
		}
	}
	// Each row of a shard has its own embedding, and those of its mixes.
	w.Embeddings = shardRows * float64(1+gatheredMixes(r, network, fused)) * float64(network.Dim)
	network = withFrozen(r, network) // This marks the weights that the steps do not train, which have no gradients.
	for _, p := range network.Params {
		if p.Stage == model.Head && !p.Frozen {
			w.Head += float64(p.Size)
		}
	}
	w.Legs = legs(network)
	return w
}

// legs cuts the backward pass of the backbone between its outermost layers. A layer's share of the time is the mean of its shares of the
// multiplications and of the activations. Its share of the launches is its share of the parameter tensors. The legs are returned in
// the order in which they run, and their Compute and Launch are these shares.
func legs(n *model.Network) (all []throughput.Leg) {
	blocks, whole := blocksOf(n)
	// The blocks are visited from the last to the first. The parameters of a block have the indices [b.firstParam, end).
	end := len(n.Params)
	var leg throughput.Leg
	for i, b := range slices.Backward(blocks) {
		leg.Compute += (b.multiplications/whole.multiplications + b.activations/whole.activations) / 2
		leg.Launch += float64(end-b.firstParam) / float64(len(n.Params))
		for _, p := range n.Params[b.firstParam:end] {
			if p.Stage == model.Backbone && !p.Frozen {
				leg.Gradients += float64(p.Size)
			}
		}
		// The block has the offsets from low to high in the vector of all parameters. If maxLastLegGradients is among them, the leg
		// ends with this block, so that the layers before it get their own.
		lastParam := n.Params[end-1]
		low, high := n.Params[b.firstParam].Offset, lastParam.Offset+lastParam.Size
		reachesFirstLayers := low <= maxLastLegGradients && maxLastLegGradients < high
		end = b.firstParam
		if i == 0 || leg.Gradients >= minLegGradients || reachesFirstLayers {
			all = append(all, leg)
			leg = throughput.Leg{}
		}
	}
	return all
}

// block is an outermost layer of the backbone that has matrix products or convolutions, with the layers up to the next such one.
type block struct {
	firstParam                   int     // index of the block's first parameter in Network.Params
	multiplications, activations float64 // for one image: the first layer's multiplications, and the values of its input and output
}

// blocksOf returns the blocks of a backbone, and their sum. The first block also has the parameters before its first product.
func blocksOf(n *model.Network) (blocks []block, whole block) {
	in := n.Input
	for i, l := range n.Backbone {
		weight, hasProduct := firstWeight(l) // weight is an index into n.Params.
		b := block{
			firstParam:      int(weight),
			multiplications: multiplications(n.Backbone[i:i+1], in),
			activations:     float64(in.Size() + l.Output(in).Size()),
		}
		in = l.Output(in)
		if !hasProduct { // The layer's parameters go with the block before it, and its time is neglected.
			continue
		}
		if blocks == nil {
			b.firstParam = 0
		}
		blocks = append(blocks, b)
		whole.multiplications += b.multiplications
		whole.activations += b.activations
	}
	if blocks == nil { // A backbone of custom layers is one block, which has all of the time.
		whole = block{firstParam: 0, multiplications: 1, activations: 1}
		blocks = []block{whole}
	}
	return blocks, whole
}

// firstWeight returns the weight of the first matrix product or convolution in some layers.
func firstWeight(layers ...model.Layer) (model.Ref, bool) {
	for _, l := range layers {
		switch l := l.(type) {
		case *model.Conv:
			return l.W, true
		case *model.Linear:
			return l.W, true
		case *model.Residual:
			if w, has := firstWeight(l.Main...); has {
				return w, true
			}
		}
	}
	return model.None, false
}
