package throughput

// Costs are the inputs that depend on metrix's code. Times are in seconds.
type Costs struct {
	// AllReduce is a node's CPU time for a value, by train.wire, among four nodes with TLS and one connection to each peer.
	AllReduce map[string]float64
	// Packing is the time of a core for an integer of a chunk, which one rank packs and another sums.
	Packing float64

	// The rest happens while the GPUs' queues are empty.

	Exposed           float64 // the time of each GPU's thread, between the passes and after the all-reduce
	Serial            float64 // the time of the step's own goroutine
	SerialPerProxy    float64 // its further time for each value of the proxies
	UploadedGradients float64 // of embeddings, as a multiple of those that a GPU uses
	LateSums          float64 // the most summed gradients that are uploaded after the all-reduce
	LateMessages      float64 // that follow the all-reduce, for the step's statistics
	EarlyProxies      bool    // their gradients are summed during the backward pass, and not after it

	// With NCCL.

	LinkedLoss   float64 // the time of each GPU's thread between the passes, during which the GPUs work
	LinkedSum    float64 // that of one further thread to queue a sum, for each GPU
	LinkedUpdate float64 // that of each GPU's thread after the sums, while the queues are empty
}

// Measured returns the costs of this release. bench/model/README.md has the command of each.
func Measured() Costs {
	return Costs{
		AllReduce: map[string]float64{"exact": 18.7e-9, "short": 13.5e-9, "byte": 8.0e-9},
		Packing:   1.0e-9,

		Exposed:           18e-3 / 8,
		Serial:            0.67e-3,
		SerialPerProxy:    0.06e-9,
		UploadedGradients: 1,
		LateSums:          2.1e6 / 4,
		EarlyProxies:      true,

		LinkedLoss:   9.9e-3 / 8,
		LinkedSum:    0.42e-3 / 8,
		LinkedUpdate: 8.2e-3 / 8,
	}
}

// DriverMargin is what launches are charged as a multiple of their measured cost. That is of a stub driver, which costs nothing.
const DriverMargin = 1.25

// Launch is the time of a GPU's thread for a shard of a network with so many parameter tensors, with DriverMargin. It was measured for the
// 161 of a ResNet-50, by BenchmarkLaunch of the xla engine.
func Launch(tensors int) float64 { return DriverMargin * 7.4e-3 * float64(tensors) / 161 }
