// Package dryrun tells what a run will do, and about how much memory, disk and network it needs, without training.
//
// Of makes a Plan from a recipe and the counts of its images, and Plan.OnGPUs completes it for GPUs. Times on a CPU (Duration) follow
// from a short measurement. Times on GPUs (Estimate, Nodes) follow from the model of package throughput, for a Layout of nodes, workers
// and GPUs. A card is a kind of GPU, such as an H100, and the host is the CPU side of a worker.
package dryrun
