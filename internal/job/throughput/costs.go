package throughput

// Costs are the inputs of the model that depend on metrix's code. Times are in seconds. A chunk is a frame of integers in the all-reduce.
// The early sums of gradients return to the GPUs while the all-reduce goes on, and the late sums only after it.
type Costs struct {
	// AllReduce is a node's CPU time per value, by train.wire, among four nodes with TLS and one connection to each peer.
	AllReduce map[string]float64
	// Packing is a core's time for one integer of a chunk, which one rank packs and another sums.
	Packing float64

	// The next costs arise while the GPUs' queues are empty.

	Exposed           float64 // the time of each GPU's thread, between the passes and after the all-reduce
	Serial            float64 // the time of the step's own goroutine
	SerialPerProxy    float64 // that goroutine's further time for each value of the proxies
	UploadedGradients float64 // gradients of embeddings that a GPU receives, as a multiple of those that it uses
	LateSums          float64 // the largest number of summed gradients that are uploaded after the all-reduce
	LateMessages      float64 // number of messages that follow the all-reduce, for the step's statistics
	EarlyProxies      bool    // the proxies' gradients are summed during the backward pass, and not after it

	// These costs apply with NCCL.

	LinkedLoss   float64 // the time of each GPU's thread between the passes, during which the GPUs work
	LinkedSum    float64 // the time of one further thread to queue a sum, for each GPU
	LinkedUpdate float64 // the time of each GPU's thread after the sums, while the queues are empty
}

// measuredGPUs is the number of GPUs among which some of the measured times are divided.
const measuredGPUs = 8

// Measured returns the costs of this release. bench/model/README.md has the command that measures each.
func Measured() Costs {
	return Costs{
		AllReduce: map[string]float64{"exact": 18.7e-9, "short": 13.5e-9, "byte": 8.0e-9},
		Packing:   1.0e-9,

		Exposed:           18e-3 / measuredGPUs,
		Serial:            0.67e-3,
		SerialPerProxy:    0.06e-9,
		UploadedGradients: 1,
		LateSums:          2.1e6 / 4,
		EarlyProxies:      true,

		LinkedLoss:   9.9e-3 / measuredGPUs,
		LinkedSum:    0.42e-3 / measuredGPUs,
		LinkedUpdate: 8.2e-3 / measuredGPUs,
	}
}

// DriverMargin multiplies the measured cost of kernel launches. They were measured on a stub driver, which itself costs nothing.
const DriverMargin = 1.25

// ResNet50Tensors is the number of parameter tensors of the network on which launches were measured.
const ResNet50Tensors = 161

// Launch is the time of a GPU's host thread for one shard of a network with the given number of parameter tensors, including DriverMargin.
// BenchmarkLaunch of the xla engine measured it for a ResNet-50.
func Launch(tensors int) float64 { return DriverMargin * 7.4e-3 * float64(tensors) / ResNet50Tensors }
