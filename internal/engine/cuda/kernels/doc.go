// Package kernels holds the CUDA C++ kernels of the CUDA engine, and what a host needs to launch them:
// the geometry of a launch and the structs among the parameters.
//
// # Files
//
// kernels.h lists every kernel with its parameters and contract, and the .cu files implement the kernels. Before a program is
// built (scripts/gpu-go.sh), build.sh compiles them to kernels.ptx with the pinned run-time compiler,
// which needs no CUDA installation. Package emulator compiles the same sources for the CPU, and its libcuda runs
// them thread by thread. The tests of this package compare every kernel with the engine gorgonia, with
// package optim or with internal/numeric/exact.
//
// # Determinism
//
// No kernel uses floating-point atomics. A reduction is a tree whose shape follows from the sizes of its
// operands, which is why the geometry is computed here, without querying the device. So two GPUs of one
// model give the same bits, and so does a GPU that runs more or fewer blocks at once. The result for a row
// does not depend on the other rows of the call, except in a live batch norm.
//
// # Cost
//
// All kernels are memory-bound. The forward pass of a batch norm reads its input twice and writes once. The
// backward pass reads three activations twice and writes one or two. Loads and stores are 16 bytes a thread
// where the channels allow it (multiples of 8 in bfloat16, of 4 in float32).
package kernels
