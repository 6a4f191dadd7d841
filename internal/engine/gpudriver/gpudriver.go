// Package gpudriver asks NVIDIA's driver about its GPUs: their identity, their free memory and what they can do. GPUs are counted from 0
// among those that the process sees. Without a driver, there are none.
package gpudriver

import (
	"bytes"
	"fmt"

	"github.com/ebitengine/purego"
)

const driverName = "libcuda.so.1"

// bind binds Go function variables to a library's functions, and reports whether the library has them all. It stays loaded.
func bind(library string, functions map[string]any) bool {
	handle, err := purego.Dlopen(library, purego.RTLD_NOW|purego.RTLD_GLOBAL)
	if err != nil {
		return false
	}
	for name, function := range functions {
		address, err := purego.Dlsym(handle, name)
		if err != nil {
			return false
		}
		purego.RegisterFunc(function, address)
	}
	return true
}

// start initialises the driver. It returns the number of GPUs, or the driver's error code. Both are 0 without a driver. All functions
// of the driver return such a code, which is 0 for success, and they take the number of a GPU as its handle.
func start() (gpus int, code int32) {
	var initialize func(flags uint32) int32
	var count func(n *int32) int32
	if !bind(driverName, map[string]any{"cuInit": &initialize, "cuDeviceGetCount": &count}) {
		return 0, 0
	}
	var n int32
	code = initialize(0)
	if code == 0 {
		code = count(&n)
	}
	if code != 0 {
		return 0, code
	}
	return int(n), 0
}

// Count is the number of GPUs.
func Count() int {
	gpus, _ := start()
	return gpus
}

// GPU identifies a physical GPU or a MIG instance.
type GPU struct {
	Name string `json:"name"`
	UUID string `json:"uuid,omitempty"` // as nvidia-smi -L prints it, without the prefix; empty if the driver has none
}

// GPUs lists the GPUs. A UUID is left empty if it is all zeros, or if two GPUs have it.
func GPUs() []GPU {
	gpus := make([]GPU, Count())
	var name func(text *byte, length, device int32) int32
	var uuid func(id *[16]byte, device int32) int32
	hasNames := bind(driverName, map[string]any{"cuDeviceGetName": &name})
	hasUUIDs := bind(driverName, map[string]any{"cuDeviceGetUuid_v2": &uuid}) // v1 gives a MIG instance the UUID of its physical GPU
	for i := range gpus {
		device := int32(i)
		var text [128]byte
		if hasNames && name(&text[0], int32(len(text)-1), device) == 0 {
			gpus[i].Name = terminated(text[:])
		}
		var id [16]byte
		if hasUUIDs && uuid(&id, device) == 0 && id != [16]byte{} {
			gpus[i].UUID = fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
		}
	}
	return withoutRepeatedUUIDs(gpus)
}

func withoutRepeatedUUIDs(gpus []GPU) []GPU {
	counts := map[string]int{}
	for _, gpu := range gpus {
		counts[gpu.UUID]++
	}
	for i, gpu := range gpus {
		if counts[gpu.UUID] > 1 {
			gpus[i].UUID = ""
		}
	}
	return gpus
}

// terminated returns the text of a C string.
func terminated(text []byte) string {
	text, _, _ = bytes.Cut(text, []byte{0})
	return string(text)
}

// Values of CUdevice_attribute.
const (
	integrated      = 18
	capabilityMajor = 75
	hasVMM          = 102
)

// attributeOf returns an attribute of a GPU, and whether the driver has reported it.
func attributeOf(gpu int, attribute int32) (value int32, known bool) {
	var ask func(value *int32, attribute, device int32) int32
	if gpu < 0 || gpu >= Count() {
		return 0, false
	}
	if !bind(driverName, map[string]any{"cuDeviceGetAttribute": &ask}) {
		return 0, false
	}
	code := ask(&value, attribute, int32(gpu))
	return value, code == 0
}

// anyGPU reports whether an attribute has the given value on at least one GPU.
func anyGPU(attribute, value int32) bool {
	for gpu := range Count() {
		if answer, known := attributeOf(gpu, attribute); known && answer == value {
			return true
		}
	}
	return false
}

// VMMFails reports whether XLA cannot allocate with virtual memory management (VMM) here. Virtual GPUs lack VMM. Under WSL 2,
// workstation GPUs cannot map the memory that XLA creates with VMM, and allocations fail from 4 GiB on.
func VMMFails() bool { return anyGPU(hasVMM, 0) || underWSL() && Count() > 0 }

// SharesHostMemory reports whether a GPU uses the memory of the host. The page cache then does not count as free, although it is.
func SharesHostMemory() bool { return anyGPU(integrated, 1) }
