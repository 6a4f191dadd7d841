// Package host makes an engine.Replica of a network that has only a forward and a backward pass on the host.
//
// An engine implements Net, which computes one stage of the network at a time on flat blocks of floats. The replica adds
// what these engines have in common: the loss (package metrix), the exact sums over shards and the optimizer.
//
// The global batch is cut into a fixed number of shards, which the workers divide among them. Each shard's gradient is converted to
// fixed-point integers (package exact) before it is added, so these exact sums do not depend on which worker has which shard.
// engine.Blocks holds the weights and the sums as flat arrays, and an engine.Part is a range in them. A stage is the backbone or the
// head. Gradients are short if they are rounded to fewer bits first (Training.Short), and scaled if package gradscale quantises them.
//
// A worker with a single shard keeps no fixed-point accumulator. It sends float gradients, and converts and clips the sums when they
// arrive (summands.go).
package host

import (
	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/model"
)

// Memory is the storage that a network works on. Params and Grads have model.Network.NumParams floats in
// canonical order; Buffers and BufferSums have NumBuffers.
//
// BufferSums collects, for each batch norm, the batch mean and the unbiased batch variance of every forward pass in the mode
// Train. Grads and BufferSums are nil for a replica that only embeds.
type Memory struct {
	Params, Grads       []float32
	Buffers, BufferSums []float32
	Keep                []float32 // engine.Forward.Keep of the Forward in progress
	// Maps says that the Forward in progress takes or returns feature maps. If it does not, the backbone may pass less than the whole
	// feature maps to the head.
	Maps    bool
	Version *uint64 // changes whenever Params or Buffers are written
}

// Net is an opened network. It is used from one goroutine at a time.
type Net interface {
	// Forward runs one stage over n rows of x. Backbone rows are images, C x H x W floats each; head
	// rows are features (model.Network.Features). x is only read, and only during the call.
	//
	// The replica has checked the arguments of Forward and Backward.
	Forward(stage model.Stage, mode engine.Mode, x []float32, n int) (Tape, error)
	// Backward propagates dOut, the gradient with respect to the tape's output, and adds the gradients with
	// respect to parameters to Memory.Grads. It consumes the tape, which is then released. Params must be as
	// they were in the forward pass.
	//
	// For the head's tape it returns the gradient with respect to the feature maps, valid until the next call on
	// the Net. For the backbone's tape it returns nil, because images need no gradient.
	//
	// ready, if not nil, is called as soon as the range [lo, hi) of Grads has received this pass's whole contribution,
	// exactly once for each parameter of the stage. Frozen parameters may be left out. ready must not block.
	Backward(tape Tape, dOut []float32, ready func(lo, hi int)) (dMaps []float32, err error)
	// Close frees what the network holds. Tapes must not be used afterwards.
	Close() error
}

// Tape is the output of one forward pass, with what its backward pass needs. Several tapes may be alive at once.
type Tape interface {
	// Out is the stage's output, n rows. It stays valid until Release or Backward.
	Out() []float32
	// Release frees the tape's memory without a backward pass. Releasing twice is harmless.
	Release()
}
