// Package emulator lets the CUDA engine be tested on a machine without a GPU. From the C++ in src, build.sh builds
// libraries that stand in for libcuda, cuDNN and cuBLAS and run the engine's kernels on the CPU.
// The package is only for tests.
//
// # What it shows
//
// The kernels have the same source that is compiled to PTX. A block's threads are fibers, so barriers, shuffles
// and shared memory work as on a GPU, and waiting for threads that never come is an error. Memory is
// poisoned with NaN, lies between guards that cannot be touched, and is checked when a call waits for
// the GPU. Streams are queues, and the error of a launch stays with the context.
// Convolutions are plain loops behind cuDNN's checks.
//
// # What it does not show
//
// The emulator shows neither speed, nor the errors and limits of real drivers and libraries, nor TF32. It misses races between
// threads of a block that lack a barrier, unless METRIX_EMULATOR_ORDER=reverse makes them visible. Its rounding differs too:
// on a GPU the compiler fuses products and sums, and exp and rsqrt differ in the last bits.
//
// # Switches, read from the environment at every call
//
//	METRIX_EMULATOR_FAIL        nodevice, olddriver, oom:BYTES, xid:LAUNCH, cudnn, context (none can be made current),
//	                            workspace:BYTES (what every algorithm needs), workspacesize (its query fails); several by commas
//	METRIX_EMULATOR_ORDER       late: work runs only when somebody waits for it; reverse: blocks and
//	                            threads run last to first; or both
//	METRIX_EMULATOR_DEVICES     number of cards (1)
//	METRIX_EMULATOR_CAPABILITY  compute capability x 10 (80)
//	METRIX_EMULATOR_CUDNN       what cudnnGetVersion returns (91002)
package emulator
