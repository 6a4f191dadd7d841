// Package step computes one training step, in the same way on every worker.
//
// # Use
//
// Package worker calls [New] and [Trainer.Initialize] once, [NewPlace] for each set of workers, and [Trainer.Step] for each batch.
// The network is one of package model. For a model of your own, use the packages metrix, sampler and allreduce, as examples/distributed does.
//
// # Vocabulary
//
// The global batch of a step is divided into shards. A Place says which of them this worker owns, and has the
// ring that connects it with the other workers. A Trainer has what remains from one step to the next: the
// replica of the network, the cross-batch memory and the schedule.
//
// A row is one image of the batch, or its feature map or embedding. Own shards, rows and images are this worker's. Clean rows are
// unmixed, and a mix is a row that mixup makes of two partners. The figures of a step are what it sums beside gradients, such as the loss.
//
// # The step
//
// Trainer.Step calls these stages in this order:
//
//	embed       run the forward pass of own shards, one after the other
//	gather      collect the embeddings of the global batch
//	mix         mix images or feature maps, if the step does, and embed the results
//	compare     evaluate the loss of own anchors against all rows; its gradients are exact sums
//	scatter     give each worker the complete gradient with respect to its own rows
//	backward    run the backward pass of own shards; the ring sums the backbone's gradients during the last one
//	reduce      sum the other gradients over all workers
//	update      change the weights
//
// If images are compared only with proxies, shards can be finished within embed (earlyshards.go).
// The rows of a class may lie in several shards (sampler.Config.Spread). The loss then divides its anchors in the order of the classes, so a
// shard's anchors need not be its own rows (metrix.Batch.ByClass).
// How mixup runs is decided once for each step, by choosePath (mixing.go).
// On accelerators, own images and feature maps stay in device memory from the upload to the backward pass (residence.go), and only
// the partners of mixes that are on another device or worker are sent (devicemixing.go). With all negatives, the accelerators fuse
// the stages from gather to scatter with the head, and never wait for the host (fusedhead.go). Gradients out of range then fail the
// next step, State or Averaged. With a fabric, the accelerators of all workers sum such a step among themselves (fabric.go).
//
// # Invariants
//
//   - The result does not depend on the number of workers: random numbers are functions of (seed, step), each
//     shard is computed separately, and the contributions of shards are summed exactly.
//   - The update is the last stage, so a step that fails has changed nothing.
//   - After the reduction all workers have the same gradients, to the last bit.
package step
