// Package xla is an engine for GPUs that uses the plugins of XLA. A plugin is a library with the PJRT interface in
// C, which compiles programs for a device and runs them. There are plugins for the GPUs of NVIDIA, AMD and Intel,
// for Google's accelerators, and for CPUs, on which the tests run. Plugins are loaded at run time, without cgo.
//
// For each mode and number of rows, a stage of the network becomes programs in StableHLO: one for the forward pass
// (stage.go), and one or several for the backward pass with our own gradients (backwardparts.go, layers.go, norm.go), so that gradients
// leave the device while it computes the next ones (tohost.go). Activations are channels-last. Those that the backward pass needs stay on the
// device, except those that are cheap to compute again (mlir.go). Weights, gradients and the optimizer's state stay there, too. More programs
// sum gradients exactly (sums.go), also among several devices (devicesums.go), update the weights (update.go), and mix images and feature
// maps (rows.go), all with the bits of the host. Images are sent to the device as bytes.
//
// The loss is a program, too (loss.go, lossprogram.go). It is compiled for the sizes of a batch and takes labels, pairs and
// lambdas as arguments, so one program serves a whole run, or two if a recipe mixes both types of pairs. The host
// (package host) evaluates what there is no program for: registered forms that are no metrix.PairLoss, triplets with swap,
// unlabelled images, and batches whose pairs need too much memory.
//
// The bits of a result depend on the plugin and the device. Programs are compiled with XLA's deterministic
// operations, so XLA does not select algorithms by measuring them. There is no scatter operation, because its
// order is not fixed: the gradient of a maximum is found by comparisons.
//
// The sums of a product may have another order for another number of rows. In single precision this changes the last
// bits of an embedding; in bf16, where activations are rounded to 8 bits, up to its third digit. A run always uses the
// same numbers of rows, and forwards without training are filled up to a multiple of 32.
package xla
