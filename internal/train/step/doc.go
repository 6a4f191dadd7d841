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
// replica of the network, the cross-batch memory and the schedule of the learning rate.
//
// A row is one image of the batch, or its feature map or embedding. Own shards, rows and images are this worker's. Clean rows are
// unmixed, and a mix is a row that mixup makes of two partners. The figures of a step are what it sums beside gradients, such as the loss.
//
// Each row of the batch has k mixes (mixing.k). Mix v is lambda[v] times row first[v] plus 1 - lambda[v] times row second[v], and
// first[v] is v / k. So the mixes of rows [lo, hi) are [lo k, hi k). A shard's index i counts own shards only, from 0.
//
// A tape is the activations of a forward pass, which its backward pass needs. With the gradient cache, tapes are released, and the
// forward pass is repeated for the backward pass. Exact sums are sums of fixed-point integers (package exact), which do not depend on
// their order. A step is head-only if its backbone is frozen, and fused if accelerators compute its head, mixup and loss without the
// host. A fabric is a direct connection among the GPUs of all workers (NCCL).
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
//
// The rows of a class may lie in several shards (sampler.Config.Spread). The loss then divides its anchors in the order of the classes, so a
// shard's anchors need not be its own rows (metrix.Batch.ByClass).
//
// How mixup runs is decided once for each step, by choosePath (mixing.go). An anchor's mixes are made either with all its negatives or
// only with the hardest ones.
//
// On accelerators, own images and feature maps stay in device memory from the upload to the backward pass (residence.go), and only
// the partners of mixes that are on another device or worker are sent (devicemixing.go). With all negatives, the accelerators fuse
// the stages from gather to scatter with the head, and never wait for the host (fusedhead.go). Gradients out of range are then
// noticed late: the next call of [Trainer.Step], [Trainer.State] or [Trainer.Averaged] fails. With a fabric, the accelerators of all
// workers sum such a step among themselves (fabric.go).
//
// # The paths through the loss
//
// choosePath fills the function fields of a path. After the forward pass, forwardAndLoss calls path.loss, which is one of three functions:
//
//	the step mixes                  where                          path.loss     read on in
//	nothing, or embeddings          on GPUs that fuse the loss     fuseLoss      fusedhead.go
//	                                otherwise                      lossGradient  step.go
//	feature maps, all negatives     on GPUs that fuse this mixup   fuseMixup     fusedhead.go
//	                                otherwise                      lossGradient  allnegatives.go
//	images or feature maps,         on GPUs that keep the images   lossGradient  devicemixing.go
//	with the hardest negatives      otherwise                      lossGradient  mixing.go, mixpartners.go
//
// lossGradient works in stages that each end on the host: gather, mix, compare and scatter. Its four paths differ in path.mix, which chooses
// the pairs and embeds their mixes. In the two fused paths, the forward pass stops after the backbone. The engine then queues the head, the
// mixup, the loss and the head's backward pass on the GPUs. The host reads the loss only after it has launched the backward pass.
//
// All paths meet again in backward (backward.go). If the path has a mapGradient, that function supplies the gradient of a shard's feature
// maps, and backwardBackbone propagates it. Otherwise backwardShard goes through the head and the backbone in one pass.
//
// In feature mixup of the hardest negatives, the partner's owner sends its feature map point to point and receives the gradient.
// Gradients are added in the order of the mixes, and mix.wire also rounds local maps, so ownership does not affect the result.
//
// # The schedules of the all-reduce
//
// A worker's gradients become complete in the backward pass of its last shard, from the last layer to the first. A schedule says when they
// are summed over the workers. The sums are exact, so the schedule changes no result. A bucket is a range of gradients that one collective
// sums. The first row that applies is taken:
//
//	if                                       the gradients are summed                         by
//	the workers have agreed on NCCL          from GPU to GPU, during the backward pass        gradientOverFabric
//	only the head trains                     after the backward pass                          reduceRest
//	the model is small and uncompressed      after the backward pass, in one all-reduce       reduceAll
//	several workers, and engine.NestsReduce  in buckets that need not wait for each other     sumInPipeline
//	otherwise                                in buckets, one after the other                  overlap.sum
//
// An overlap (overlap.go) sums the buckets on a goroutine of its own while the backward pass goes on, and the engine announces each finished
// range of gradients to it. buckets.go fixes the buckets and their order, so all ranks run the same collectives. Afterwards, reduceRest sums
// whatever the buckets have left out.
//
// While GPUs run the backward pass, the host reads the loss and uploads the next batch. gradient passes that work to backward as a hostWork.
// With NCCL, gradientOverFabric does that work itself. The loss and the batch statistics are still summed through the hosts.
//
// # Compressed gradients
//
// With train.wire: short, each block of 256 gradients of a shard is rounded to multiples of 2^-15 times the power of two above its largest
// value (exact.AddRounded). Sums remain exact. They take 2 to 3 bytes, because a block's common trailing zeros are not sent, and return as
// bfloat16. Package gradscale explains train.wire: byte.
//
// # Further state
//
// With Partial FC (loss.sample_rate), the sampled proxies are copied into the replica before the step and back after the update. So engines
// and ring see a run with fewer classes (sampledproxies.go).
//
// With a cross-batch memory (memory.size), every worker stores the gathered embeddings at a position that follows from the step, so all
// copies are equal. The memory is part of the synchronised state and of checkpoints.
//
// # Invariants
//
//   - The result does not depend on the number of workers: random numbers are functions of (seed, step), each
//     shard is computed separately, and the contributions of shards are summed exactly.
//   - The update is the last stage, so a step that fails has changed nothing.
//   - After the reduction all workers have the same gradients, to the last bit.
package step
