// Package gpudriver asks NVIDIA's driver about its GPUs: their identity, their free memory and what they can do. GPUs are counted from 0
// among those that the process sees. Without a driver, there are none.
//
// The driver is loaded at run time, without cgo. Each of its functions returns an error code, which is 0 for success, and takes the
// number of a GPU as its handle. Nothing is cached, so every call asks the driver again.
package gpudriver

import (
	"bytes"
	"fmt"

	"github.com/ebitengine/purego"
)

const driverName = "libcuda.so.1"

// bind loads a shared library, and reports whether it has all the given functions. functions maps each C name to a pointer to a Go
// function variable with the same signature, which then calls the C function. The library is never unloaded.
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

// initDriver initialises the driver, which may be repeated, and must precede any other call of it. It returns the number of GPUs, or the
// driver's error code. Both are 0 without a driver.
func initDriver() (gpus int, code int32) {
	var initialize func(flags uint32) int32
	var count func(n *int32) int32
	if !bind(driverName, map[string]any{"cuInit": &initialize, "cuDeviceGetCount": &count}) {
		return 0, 0
	}
	var n int32
	code = initialize(0) // cuInit requires its flags to be 0.
	if code == 0 {
		code = count(&n)
	}
	if code != 0 {
		return 0, code
	}
	return int(n), 0
}

// Count initialises the driver, and returns the number of GPUs. It is 0 if the driver is missing or fails.
func Count() int {
	gpus, _ := initDriver()
	return gpus
}

// GPU identifies a physical GPU or a MIG instance, which is a partition of one (Multi-Instance GPU).
type GPU struct {
	Name string `json:"name"`
	UUID string `json:"uuid,omitempty"` // as nvidia-smi -L prints it, without the prefix; empty if the driver has none
}

// GPUs lists the GPUs. A UUID is left empty if it is all zeros, or if two GPUs have it, since it then identifies nothing.
func GPUs() []GPU {
	gpus := make([]GPU, Count())
	var getName func(nameBuffer *byte, length, device int32) int32
	var getUUID func(id *[16]byte, device int32) int32
	hasNames := bind(driverName, map[string]any{"cuDeviceGetName": &getName})
	hasUUIDs := bind(driverName, map[string]any{"cuDeviceGetUuid_v2": &getUUID}) // v1 gives a MIG instance the UUID of its physical GPU
	for i := range gpus {
		device := int32(i)
		var nameBuffer [128]byte
		if hasNames && getName(&nameBuffer[0], int32(len(nameBuffer)-1), device) == 0 {
			gpus[i].Name = fromCString(nameBuffer[:])
		}
		var id [16]byte
		if hasUUIDs && getUUID(&id, device) == 0 && id != [16]byte{} {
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

// fromCString returns the text before the first zero byte.
func fromCString(text []byte) string {
	text, _, _ = bytes.Cut(text, []byte{0})
	return string(text)
}

// These are values of CUdevice_attribute in cuda.h.
const (
	attributeIntegrated = 18  // 1 if the GPU shares the memory of the host
	capabilityMajor     = 75  // the major number of the compute capability
	attributeHasVMM     = 102 // 1 if the GPU supports virtual memory management
)

// attributeOf returns an attribute of a GPU, and whether the driver has reported it.
func attributeOf(gpu int, attribute int32) (value int32, known bool) {
	var ask func(value *int32, attribute, device int32) int32
	if gpu < 0 || gpu >= Count() { // Count also initialises the driver.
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
func VMMFails() bool { return anyGPU(attributeHasVMM, 0) || underWSL() && Count() > 0 }

// SharesHostMemory reports whether a GPU uses the memory of the host. The free memory that the driver reports then leaves out the
// host's page cache, although that could be reclaimed.
func SharesHostMemory() bool { return anyGPU(attributeIntegrated, 1) }
