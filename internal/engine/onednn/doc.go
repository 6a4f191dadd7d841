// Package onednn is the fast CPU engine. oneDNN computes the convolutions. Small C kernels compute the 3 x 3 convolutions with stride 1
// and all layers between convolutions. Both are called from Go without cgo, through a C library of our own, the shim.
//
// A row is one image of a call, a span is a range of rows, and a worker is one thread. A primitive is a kernel that oneDNN has
// prepared for one shape. "The same bits" means bit-identical results.
//
// The kernels for 3 x 3 windows are Winograd's (shim/winograd.h): a quarter of the multiplications, at
// twice the rounding error, in single precision for activations of either precision. The shim chooses
// them by the shape of a layer alone (suits_winograd).
//
// With AVX2, linear layers and 1 x 1 convolutions are kernels of ours, too (shim/pointwise.h), which give the same bits as oneDNN's.
// With AVX-512, so are linear layers that train on vectors, as in a head (shim/vectors.h).
//
// Layers whose weights are much larger than the activations of an image take many images together, and threads share their channels
// (shim/batched.h). With AVX-512, so do wide linear layers and convolutions of one pixel, as blocked matrix products (shim/matmul.h).
// These kernels round differently, so a network must allow them (model.Network.BatchedKernels).
// Their tasks may follow the number of threads, because no result depends on how they are divided.
//
// In bfloat16, these kernels and attention take two terms at a time, if the engine is paired (shim/pairs.h).
// The matrix products then also compute the weight gradients of large layers of one pixel that are narrow or strided (matmul.go).
//
// In Eval mode, most paired layers take kernels that pack their weights once and also add a residual branch (packed.go, shim/packed.h).
// In single precision, they replace the matrix products of layers with a batch norm, and give the same bits.
//
// Attention is computed head by head (shim/tokens.h). With AVX-512, its products have their own tiles (shim/attention_tiles.h).
//
// A stage becomes a graph of values and ops (graph.go), and the graph becomes sections of work
// (builder.go). Within a section the rows of a call go in spans through several layers at a time, each
// span on one thread, so that a layer finds in the cache what the one before has written. Sections end
// where all rows must be known: at the statistics of live batch norm and at the sums of weight
// gradients.
//
// An op computes nothing itself. Its methods forward and backward emit closures into a builder (b), which run later in an execution (r)
// on a worker (w). A step runs once for each span, and a task once for the whole call. A closure calls a C kernel with an array of
// addresses and an array of integers (numbers), whose order the comment of that kernel in shim/ gives. In the backward pass, an op takes
// the gradient of its output from the builder, gives gradients to its inputs, and reports the parameters whose gradients are complete.
// A value is kept if the backward pass reads it, and frozen if it needs no gradient.
//
// The bits of a call depend on its rows and on the processor, never on the number of threads: spans
// that decide the rounding are cut by the number of rows alone (manycores.go), oneDNN computes each on one thread, and what is summed over
// spans is summed in their order. (oneDNN's own threads would split weight gradients by their number.)
//
// Activations keep one layout from the first convolution to the pooling, the blocked layout: [row][channel block][pixel]
// [16 channels] (8 without AVX-512), in single precision or bfloat16. They lie outside Go's heap. What
// the backward pass needs lies on a tape. Everything else lies in a slab that all programs share, at an offset planned from the sections
// in which it is used. The backward pass writes gradients over activations that are no longer read. The
// output of a norm that only convolutions read is not on the tape: the backward pass recomputes it.
//
// With engine.layout: channels_last, a backbone keeps its activations as [row][pixel][channel] instead, which oneDNN's kernels for AMX
// need, and oneDNN computes all its convolutions (channelslast.go). Layers without a kernel for that layout get a copy in blocks. In Eval
// mode, convolutions also do the residual sums and activations that follow them (fuse.go).
//
// In Eval mode, a call with fewer rows than threads divides each row into parts (parts.go). Where oneDNN computes a part, or several
// rows with channels last, a probe first shows that the bits are those of a call for one row (probe.go). The threads of such a call
// stay awake between its short sections (team.go).
//
// The shim (shim/) is a shared object of its own because oneDNN's interface differs between versions 2
// and 3; it compiles against either, and is tested on both (scripts/onednn-check.sh). Find looks for it, and compiles it where it can.
package onednn
