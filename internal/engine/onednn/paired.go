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
