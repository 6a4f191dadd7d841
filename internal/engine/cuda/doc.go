// Package cuda is the engine for NVIDIA GPUs: one card per process, convolutions and linear layers by
// cuDNN, everything between them by kernels of its own (package kernels).
//
// It is part of programs built with the tag gpu alone (make gpu). In all others Find says so.
//
// # Programs
//
// A stage becomes a graph of values and ops (graph.go), where a norm takes the sum of a residual block
// and the ReLU behind it along. For a number of rows the graph becomes a program (program.go): a list of
// commands for the forward and one for the backward, which are data: kernels with their operands, and
// calls of cuDNN. A buffer lies on the tape, if the backward reads it, or on the slab, which all
// programs share and where it gets its offset from the commands between which it is in use. Tapes and
// slabs are lent by a pool and come back, so after a few steps nothing is allocated any more; several
// tapes may be alive.
//
// run.go executes the commands one after the other on one stream.
//
// # What lies where
//
// The card has the weights, proxies among them, the optimizer's state, the running statistics and the exact sums
// of the network's gradients. It takes over what the caller writes to engine.Blocks when Blocks.Version has
// changed, and gives weights and moments back in Fetch. The host evaluates the loss and sums
// everything else, by the helpers of package host: the gradients with respect to rows and proxies, and the
// statistics of a forward.
//
// The gradients of a shard are added to the sums after its backward. Reduce brings the sums home, and Update the reduced
// gradients back. The sums of a worker alone become gradients where they are, unless their norm is clipped.
//
// Weights that something on the host moves (an optimizer that a program has registered, engine.Training.Constrain)
// go to the card after every step.
//
// # Precision
//
// With BF16 activations up to the global pooling, their gradients and the factors of convolutions are
// bfloat16; sums, statistics, parameters, their gradients and what follows the pooling are single
// precision. Gradients with respect to convolution weights are rounded to bfloat16 once per call,
// by cuDNN. Activations are NHWC; images of few channels are padded to vectors of 16 bytes.
//
// # Bits
//
// The bits of a call depend on its rows, on the kind of card, and on the versions of driver, cuDNN and
// cuBLAS. Only deterministic algorithms of convolutions are used, and cuDNN's estimate chooses among them.
// Workers of one run have the same bits if they agree in all of these.
//
// # Failures
//
// An Error is one sentence with the remedy; FailureOf tells a caller a card without memory for the call
// from one that is lost for the life of the process. gorgonia.org/cu links the driver and starts it
// before main; the archive in driver/ stands between, so that a program starts on any machine.
package cuda
