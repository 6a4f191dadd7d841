// Package step computes one training step, in the same way on every worker.
//
// # Use
//
// A caller uses [New] and [Trainer.Initialize] once, [NewPlace] for each set of workers, and [Trainer.Step] for each batch. In a run,
// package method creates the Trainer, package worker the Place, and package finetune calls Step. Package headsearch has its own Trainers.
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
// # Accelerators
//
// Own images and feature maps stay in device memory from the upload to the backward pass (residence.go). The partner of a mix is
// transferred only if it is on another device or worker (devicemixing.go).
//
// In a fused step, the accelerators compute the head and the stages from gather to scatter without waiting for the host (fusedhead.go).
// The table below says which steps are fused.
//
// A fused step may also return before it has checked that its gradients are in the range of exact sums. If they were not, the next
// call of [Trainer.Step], [Trainer.State] or [Trainer.Averaged] fails.
//
// With a fabric, the accelerators of all workers sum the gradients of a fused step directly, with NCCL (fabric.go).
//
// # The paths through the loss
//
// choosePath fills the function fields of a path. After the forward pass, forwardAndLoss calls path.loss, which is one of three functions:
//
//	What is mixed                   Hardware                       path.loss     Files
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
// Gradients are added in the order of the mixes. The recipe's key mix.wire is the format in which maps are sent: float32 or bfloat16.
// Maps that are not sent are rounded to that format too, so the result does not depend on which worker owns a partner.
//
// # The schedules of the all-reduce
//
// A worker's gradients become complete in the backward pass of its last shard, from the last layer to the first. A schedule says when they
// are summed over the workers. The sums are exact, so the schedule changes no result. A bucket is a range of gradients that one collective
// sums. The first row that applies is taken:
//
//	Condition                                Schedule                                         Function
//	the workers have agreed on NCCL          from GPU to GPU, during the backward pass        gradientOverFabric
//	only the head trains                     after the backward pass                          reduceRest
//	few gradients, and train.wire: exact     after the backward pass, in one all-reduce       reduceAll
//	several workers, and engine.NestsReduce  in buckets that need not wait for each other     sumInPipeline
//	otherwise                                in buckets, one after the other                  overlap.sum
//
// Gradients are few if Blocks.Sums has at most fewFloats values (smallnetwork.go). That row also requires several workers.
//
// An overlap (overlap.go) sums the buckets on a goroutine of its own while the backward pass goes on, and the engine announces each finished
// range of gradients to it. buckets.go fixes the buckets and their order, so all ranks run the same collectives. Afterwards, reduceRest sums
// whatever the buckets have left out.
//
// While GPUs run the backward pass, the host reads the loss and uploads the next batch. The method step.gradient wraps these tasks in a
// hostWork, and step.backward runs them before it waits for the all-reduce. With NCCL, gradientOverFabric runs them itself, and the loss
// and the batch statistics are still summed through the hosts.
//
// # Compressed gradients
//
// With train.wire: short, each block of 256 gradients of a shard is rounded to multiples of 2^-15 times the power of two above its largest
// value (exact.AddRounded). The rounded values are then added exactly, so their order still does not matter. A partial sum travels in 2 to
// 3 bytes, because a block's common trailing zeros are not sent. Each finished sum is rounded once more, to bfloat16, and all workers get
// that same value. Package gradscale explains train.wire: byte.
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
//   - The update is the last stage, so a step that fails before it has changed nothing. A fused step whose range check comes late is
//     different: it updates the weights and succeeds. If a later call then reports gradients out of range, those weights are unusable.
//   - After the reduction all workers have the same gradients, to the last bit.
package step
