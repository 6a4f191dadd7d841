package onednn

import "github.com/metrixml/metrix/internal/engine"

// pairedISA is the instruction set at which our own kernels multiply faster in bfloat16 than oneDNN's. With AMX, oneDNN's kernels are
// faster (channelslast.go).
const pairedISA = "avx512_core_bf16"

// Paired returns an engine whose backbones multiply in bfloat16 by the batched kernels, also in attention (shim/pairs.h). Such products
// are called paired, since one instruction takes two terms of a sum. In single precision, with channels last and with another
// instruction set, it returns the engine unchanged.
func (e *opener) Paired() engine.Engine {
	paired := *e
	paired.paired = e.precision == engine.BF16 && !e.channelsLast && e.lib.isa == pairedISA
	return &paired
}

// HasOneSetOfKernels reports whether a backbone has the same bits with and without model.Network.BatchedKernels.
func (e *opener) HasOneSetOfKernels() bool { return e.paired }

// paired is 1 if the products of this graph are paired, and otherwise 0.
func (g *graph) paired() int64 { return int64(asInt(g.net.paired) * g.net.precision(g.stage)) }

// leastEvalPixels is the size of the smallest map whose pixels alone pay for reading the weights of a convolution.
const leastEvalPixels = 7 * 7

// forInference adapts a paired layer to Eval mode, in which a call often has one row and the weights do not change. Packing the weights
// for each call would then take longer than the products. So a matrix product keeps its weights packed, and other layers with large
// maps go to oneDNN, which does the same.
func (g *graph) forInference(base geometry) geometry {
	switch {
	case g.mode != engine.Eval || base.paired == 0:
	case g.net.lib.suitsMatmul(base):
		base.packed = 1
	case base.outHeight*base.outWidth >= leastEvalPixels:
		base.paired = 0
	}
	return base
}
