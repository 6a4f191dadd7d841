// Package gpumemory estimates the peak of XLA's allocator on one GPU of a training run, and decides whether the run fits that GPU.
// The worker, the dry run and metrix job all use it. A worker also divides the free memory between XLA's pool, the driver and NCCL (Budget).
//
// The weights, the optimizer's moments and the EMA are always there. The rest belongs to one of three phases, which never overlap, so only
// the largest counts: the forward and backward passes, the update, and an evaluation.
//
// Tests of the engine xla compare the estimated activations with what its programs save, and the whole estimate with the
// allocator's peak.
package gpumemory
