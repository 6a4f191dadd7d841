// Package xla is an engine for GPUs that uses the plugins of XLA. A plugin is a library with the PJRT interface in
// C, which compiles programs for a device and runs them. There are plugins for the GPUs of NVIDIA, AMD and Intel,
// for Google's accelerators, and for CPUs, on which the tests run. Plugins are loaded at run time, without cgo.
//
// For each mode and number of rows, a stage of the network becomes programs in StableHLO: one for the forward pass (stage.go), and one or
// several for the backward pass, whose gradients this package writes itself (backwardparts.go, layers.go, norm.go). With several,
// gradients leave the device while it computes the next ones (tohost.go). Activations are channels-last. The activations that the
// backward pass needs stay on the device, unless they are cheap to compute again (mlir.go). Weights, gradients and the optimizer's
// state stay there, too. Further programs sum gradients exactly (sums.go), also among several devices (devicesums.go), update the
// weights (update.go), and mix images and feature maps (rows.go). All of these compute the same bits as the host. Images are sent
// to the device as bytes.
//
// The loss is a program, too (loss.go, lossprogram.go). It is compiled for the sizes of a batch and takes labels, pairs and
// lambdas as arguments, so one program serves a whole run, or two if a recipe mixes both types of pairs. The host
// (package host) evaluates what there is no program for: registered forms that are not a metrix.PairLoss, triplets with swap,
// unlabelled images, and batches whose pairs need too much memory.
//
// The bits of a result depend on the plugin and the device. Programs are compiled with XLA's deterministic
// operations, so XLA does not select algorithms by measuring them. There is no scatter operation, because its
// order is not fixed: the gradient of a maximum is found by comparisons.
//
// A matrix product may add in another order for another number of rows. In single precision this changes the last
// bits of an embedding. In bf16, where activations are rounded to 8 bits, it changes up to the third digit. A run always uses the
// same numbers of rows, and forward passes without training are padded to a multiple of 32 rows.
//
// # Terms
//
//   - To write a program is to generate its StableHLO text, which the plugin then compiles.
//   - A leg is one program of a stage's backward pass.
//   - An exact sum adds gradients as 64-bit integers (package exact), so it does not depend on the order.
//   - A packed vector has values only for the trained weights (packing.go).
//   - Own shards are the shards of the batch that this worker computes.
//   - A collective is a program that runs on all devices of a worker together, and exchanges data among them.
//   - A link lets the devices of all workers sum with NCCL (link.go).
//   - A fused step keeps the head, mixup and the loss on the devices (fusion.go).
//   - Devices are joined if they sum among themselves. A device's share of a sum is the part that it keeps after a reduce-scatter.
//   - A handle is an object of the plugin, mostly a buffer on a device. Launches and copies return at once, and an event marks
//     their end. programFor writes a program only the first time (client.go).
//   - A tensor is a value in a program's text, and a builder has a method for each operation (mlir.go). Its method do applies any
//     element-wise operation. dx is the gradient of the loss with respect to x.
//   - A lowering is a builder for layers (layers.go). Its methods return a layer's output, and a backwardFunc that
//     writes the backward pass. An invocation is a builder that also collects the buffers of the arguments (invocation.go).
//   - A comparison is the batch as one term of the loss sees it, with a copy for each device (comparison.go). A shardLoss writes the
//     program for the anchors of one shard (lossprogram.go), and the type pairTable has their similarities and labels (loss.go).
//   - The clean loss is the loss without mixup. A mix is lambda times its first row, plus 1 - lambda times a partner.
//   - An exactSum (sums.go) comes with the largest magnitude among its summands, from which the
//     host learns whether they were in range.
//   - The active weights are those that an update changes. A group is a range of weights with the same hyperparameters.
package xla
