// Package cuda is an engine for NVIDIA GPUs, with one GPU per process. cuDNN computes convolutions and linear layers,
// and the kernels of package kernels compute everything between them.
//
// The engine is compiled only with the build tag gpu (make gpu). Without the tag, Find returns ErrNotBuilt.
//
// # Programs
//
// A stage (the backbone or the head) becomes a graph of values and ops (graph.go). In the graph, a norm is fused with the sum
// of a residual block and with the ReLU after it. For a given number of rows, the graph becomes a program (program.go): a list of
// commands for the forward pass and another for the backward pass. Commands are plain data: kernels with their operands,
// and calls of cuDNN.
//
// A buffer that the backward pass reads lies on the tape, the memory of one forward pass. Any other buffer lies on the slab,
// scratch memory that all programs share. Its offset there follows from the range of commands in which it is in use. Tapes and
// slabs come from a pool and return to it, so nothing is allocated after the first few steps. Several tapes may be alive at once.
//
// run.go executes the commands one after the other on one stream.
//
// A builder collects the commands of one pass over n rows; its method launch emits the launch of a kernel, whose parameters
// kernels/kernels.h lists. A space is an area of GPU memory, such as the slab or the parameters (memory.go). A place is an operand's
// position in a space, and becomes an address only when the command runs. Sizes and offsets are in bytes. A goroutine enters the device
// (device.enter) before it calls the driver.
//
// # What lies where
//
// The GPU holds the weights, including the proxies, the optimizer's state, the running statistics and the exact sums
// of the network's gradients. What the caller writes to engine.Blocks is uploaded when Blocks.Version has
// changed, and Fetch downloads the weights and moments. The host evaluates the loss and sums
// everything else with the helpers of package host: the gradients with respect to rows and proxies, and the
// batch statistics of a forward pass.
//
// The gradients of a shard are added to the sums after its backward pass. Reduce downloads the sums, and Update uploads the reduced
// gradients. If a run has a single worker, the sums become gradients on the GPU, unless their norm is clipped.
//
// Weights that the host updates (with an optimizer that a program has registered, or with engine.Training.Constrain)
// are uploaded after every step.
//
// # Precision
//
// With BF16, the activations up to the global pooling, their gradients and the operands of convolutions are
// bfloat16. Sums, statistics, parameters, their gradients and all that follows the pooling are single
// precision. cuDNN rounds the gradients with respect to convolution weights to bfloat16 once per call.
// Activations are NHWC. The pixels of images with few channels are padded to vectors of 16 bytes.
//
// # Determinism
//
// The bits of a call's result depend on its rows, on the GPU model, and on the versions of the driver, cuDNN and
// cuBLAS. Only deterministic convolution algorithms are used, and cuDNN's estimate chooses among them.
// The workers of a run compute the same bits if they agree in all of these.
//
// # Failures
//
// An Error is one sentence that includes the remedy. With FailureOf, a caller can distinguish a GPU that lacks the memory for a call
// from one that is lost for the life of the process. gorgonia.org/cu links the driver and initialises it
// before main. The archive in driver/ stands between the two, so that a program starts on any machine.
package cuda
