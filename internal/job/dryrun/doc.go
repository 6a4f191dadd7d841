// Package dryrun tells what a run will do, and about how much memory, disk and network it needs, without training.
//
// Of makes a Plan from a recipe and the counts of its images, and Plan.OnGPUs completes it for GPUs. Times on a CPU (Duration) follow
// from a short measurement. Times on GPUs (Estimate, Nodes) follow from the model of package throughput, for a Layout of nodes, workers
// and GPUs. A card is a kind of GPU, such as an H100, and the host is the CPU side of a worker.
//
// The terms are those of training:
//
//   - A row is one image of the global batch. The batch is divided into equal shards, which the workers share out among themselves.
//   - With the gradient cache, a worker holds the activations of one shard at a time, and repeats forward passes for that.
//   - Mixup mixes a row with its partners: their images, their feature maps or their embeddings (mix.level).
//   - A fused step is queued on the GPUs as a whole. Other steps leave a part, such as the loss or the mixup, to the host.
//   - train.wire is the format in which workers exchange gradients. The ring is their all-reduce through the hosts, as opposed to NCCL.
//   - With cached features, the frozen backbone embeds each image once. A head search then chooses a head on them by validation.
//   - A run's twin is the same run without mixup, for comparison. Its refit trains the model again, with the held-out images.
package dryrun
