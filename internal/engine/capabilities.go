package engine

// Auto is the name with which a recipe leaves the choice of the engine to package devices.
const Auto = "auto"

// Capability is a property of an engine. Capabilities are bits, which combine with |.
type Capability uint32

// The groups below say how an engine computes, what it computes, what it does on its device, and what its replicas allow.
const (
	// GPU engines are made for GPUs, and only one replica at a time uses a device. devices.IsGPU says whether this machine has a GPU.
	GPU Capability = 1 << iota
	// CPUOnly engines never compute on a GPU.
	CPUOnly
	// Compiles means that a plugin compiles a program for each network and number of rows. The engine's rounding then depends on that
	// plugin and on the whole network, and its memory is the plugin's.
	Compiles
	// BatchInvariant engines embed an image to the same bits in any batch.
	BatchInvariant
	// DecidesRecompute means that the engine alone decides when to recompute activations, so that nobody can force it to.
	DecidesRecompute

	// ComputesBF16 means that the engine has the precision BF16, on hardware that allows it. Every engine has F32.
	ComputesBF16
	// ComputesTF32 means the same for the precision TF32.
	ComputesTF32
	// Transformers means that the engine computes vision transformers.
	Transformers
	// InnerBlocks means that the engine pools the inner blocks of a backbone (model.inner_blocks).
	InnerBlocks
	// PooledRows means that replicas accept Forward.Pooled, which feature mixup with all negatives needs.
	PooledRows
	// KernelChoice means that the engine follows engine.layout and engine.kernels of a recipe.
	KernelChoice
	// FusedAttention means that the engine follows engine.attention of a recipe.
	FusedAttention

	// DeviceLoss means that the engine evaluates the loss on its device.
	DeviceLoss
	// DeviceMixup means that the engine mixes rows on its device (mixpool.Device).
	DeviceMixup
	// DeviceRanking means that the engine ranks a gallery on its device (gpurank.Device).
	DeviceRanking
	// SeveralDevices means that one worker can compute on several devices (multidevice.Joint).
	SeveralDevices
	// NCCL means that the devices of several workers can exchange their sums directly (gpulink.Accelerator).
	NCCL

	// ScalesGradients means that replicas follow Training.Scaled.
	ScalesGradients
	// NestsReduce means that replicas allow further calls of Reduce, for other parts, while the summands of one part are in use. They
	// allow it for the proxies whenever they do for the head.
	NestsReduce
	// Interleaves means that replicas take their shards in any order, and Compare for some shards at a time, between forward and
	// backward passes.
	Interleaves
)

// ReplicaExtensions are the capabilities that extend the contract of Replica. A step asks its replica for them, with ReplicaHas.
const ReplicaExtensions = ScalesGradients | NestsReduce | Interleaves

// declaration is a row of the table of engines.
type declaration struct {
	name string
	has  Capability
}

// table declares what each engine can do, from the slowest engine to the fastest. Package enginetest holds each engine to its row.
func table() [4]declaration {
	const allNetworks = Transformers | InnerBlocks | PooledRows
	const onDevice = DeviceLoss | DeviceMixup | DeviceRanking | SeveralDevices | NCCL
	return [...]declaration{
		{"gorgonia", CPUOnly | allNetworks | ReplicaExtensions},
		{"onednn", CPUOnly | BatchInvariant | ComputesBF16 | allNetworks | KernelChoice | ReplicaExtensions},
		{"cuda", GPU | DecidesRecompute | ComputesBF16 | ComputesTF32},
		{"xla", GPU | Compiles | BatchInvariant | ComputesBF16 | ComputesTF32 | allNetworks | FusedAttention | onDevice | ReplicaExtensions},
	}
}

// Has reports whether the named engine has all the wanted capabilities. It is false for Auto, which could become any engine.
func Has(name string, wanted Capability) bool {
	for _, row := range table() {
		if row.name == name {
			return row.has&wanted == wanted
		}
	}
	return false
}

// MayHave is Has for a name that may be Auto, which counts if any engine has the wanted capabilities.
func MayHave(name string, wanted Capability) bool {
	if name == Auto {
		return len(Names(wanted)) > 0
	}
	return Has(name, wanted)
}

// ForGPUs names the engine that computes a recipe on GPUs: the one that the recipe names if that is a GPU engine, and otherwise xla.
func ForGPUs(name string) string {
	if Has(name, GPU) {
		return name
	}
	return "xla"
}

// HasOnGPUs is Has for the engine that ForGPUs names. Plans for GPUs ask it.
func HasOnGPUs(name string, wanted Capability) bool { return Has(ForGPUs(name), wanted) }

// Names lists the engines that have all the wanted capabilities, from the slowest to the fastest. With 0, it lists every engine.
func Names(wanted Capability) (names []string) {
	for _, row := range table() {
		if row.has&wanted == wanted {
			names = append(names, row.name)
		}
	}
	return names
}

// Needs returns the capability that an engine needs for the precision. It is 0 for F32.
func (p Precision) Needs() Capability {
	switch p {
	case BF16:
		return ComputesBF16
	case TF32:
		return ComputesTF32
	}
	return 0
}
