package probe

import (
	"bytes"
	"fmt"
)

// Machine is what a machine has for the CUDA engine.
type Machine struct {
	// Driver is libcuda.so.1. A Library has a Path if it was found, and a Problem if it is missing or cannot be used.
	Driver Library `json:"driver"`
	// CUDA is the newest version of CUDA that the driver supports, such as "12.8".
	CUDA    string   `json:"cuda,omitempty"`
	Devices []Device `json:"devices"`
	CuDNN   Library  `json:"cudnn"`
	CuBLAS  Library  `json:"cublas"`
}

// Device is one GPU.
type Device struct {
	Name string `json:"name"`
	// Capability is the GPU's compute capability, such as "9.0".
	Capability string `json:"capability"`
	// MemoryBytes is the GPU's total memory.
	MemoryBytes uint64 `json:"memory_bytes"`
}

// oldestCUDA is the oldest CUDA version of a driver with which the libraries of CUDA 12 work. It is in the driver's
// notation, 1000 * major + 10 * minor.
const oldestCUDA = 12000

// Problem returns the first thing that keeps the CUDA engine from working here, with its remedy. It returns "" if
// there is no problem.
func (m *Machine) Problem() string {
	for _, l := range []Library{m.Driver, m.CuDNN, m.CuBLAS} {
		if l.Problem != "" {
			return l.Problem
		}
	}
	return ""
}

// Look loads and queries the driver, cuBLAS and cuDNN.
func Look() *Machine {
	m := &Machine{Devices: []Device{}} // Without GPUs, the JSON then has an empty list, and not null.
	m.lookAtDriver()
	m.CuBLAS = cublas() // cuBLAS is loaded first, because cuDNN needs it
	m.CuDNN = cudnn()
	return m
}

// Devices lists the GPUs, and queries only the driver. Unlike Look, it loads neither cuDNN nor cuBLAS, since they would displace the
// libraries of the same names that an engine brings with it.
func Devices() []Device {
	var m Machine
	m.lookAtDriver()
	return m.Devices
}

// Driver is Look without cuDNN and cuBLAS, for the reason that Devices gives. present says that the machine seems to have a GPU:
// the driver lists one, or fails for a reason other than the lack of a GPU.
func Driver() (m *Machine, present bool) {
	m = &Machine{}
	m.lookAtDriver()
	// A Path shows that the driver was loaded. lookAtDriver reports the lack of a GPU with exactly the text of initProblem(noDevice).
	return m, m.Driver.Path != "" && m.Driver.Problem != initProblem(noDevice)
}

// driver holds the few functions of libcuda that this package calls. lookAtDriver gives their names in C. Each writes its
// answer through its first argument, if it has an answer, and returns a CUresult. An ordinal is a GPU's position from 0, and a device is
// the driver's handle for it.
type driver struct {
	init      func(flags uint32) int32
	version   func(v *int32) int32
	count     func(n *int32) int32
	deviceAt  func(device *int32, ordinal int32) int32
	name      func(text *byte, length, device int32) int32
	attribute func(value *int32, attribute, device int32) int32
	memory    func(bytes *uint64, device int32) int32
}

// Values of CUdevice_attribute.
const (
	capabilityMajor = 75
	capabilityMinor = 76
)

// lookAtDriver fills in Driver, CUDA and Devices. A failure becomes Driver.Problem. The GPUs of a driver that is too old are still
// listed. Every function of the driver returns 0 for success.
func (m *Machine) lookAtDriver() {
	library, err := open(driverName) // open loads the library, which then stays loaded.
	if err != nil {
		m.Driver.Problem = "no NVIDIA driver: " + err.Error() +
			": install the driver, version 525 or newer; in a container, start it with its GPUs (docker run --gpus all, or nvidia.com/gpu in the pod's limits)"
		return
	}
	m.Driver = library
	var d driver
	// bind points each field of d at the C function of that name, and fails if the library lacks one.
	if err := library.bind(map[string]any{
		"cuInit": &d.init, "cuDriverGetVersion": &d.version, "cuDeviceGetCount": &d.count, "cuDeviceGet": &d.deviceAt,
		"cuDeviceGetName": &d.name, "cuDeviceGetAttribute": &d.attribute, "cuDeviceTotalMem_v2": &d.memory,
	}); err != nil {
		m.Driver.Problem = err.Error() + ": it is too old or not NVIDIA's: install the driver, version 525 or newer"
		return
	}
	var version, gpuCount int32
	// The version is asked first, since the driver tells it even if cuInit fails. Its notation is that of oldestCUDA.
	if d.version(&version) == 0 {
		m.CUDA = fmt.Sprintf("%d.%d", version/1000, version%1000/10)
	}
	code := d.init(0) // The flags must be 0.
	if code == 0 {
		code = d.count(&gpuCount)
	}
	switch {
	case code != 0:
		m.Driver.Problem = initProblem(code)
	case gpuCount == 0:
		m.Driver.Problem = initProblem(noDevice)
	case version < oldestCUDA:
		m.Driver.Problem = fmt.Sprintf("the NVIDIA driver serves CUDA %s: update it to version 525 or newer", m.CUDA)
	}
	if code != 0 {
		return
	}
	for i := range gpuCount {
		m.Devices = append(m.Devices, d.describeDevice(i))
	}
}

// describeDevice queries the GPU with that ordinal. If a query of a property fails, that property stays zero.
func (d *driver) describeDevice(ordinal int32) Device {
	var device, major, minor int32
	var memory uint64
	var name [128]byte
	if d.deviceAt(&device, ordinal) != 0 {
		return Device{Name: "does not answer"}
	}
	// The name is a C string. The last byte is left out, so that it always ends with a zero.
	d.name(&name[0], int32(len(name)-1), device)
	d.attribute(&major, capabilityMajor, device)
	d.attribute(&minor, capabilityMinor, device)
	d.memory(&memory, device)
	text, _, _ := bytes.Cut(name[:], []byte{0})
	return Device{string(text), fmt.Sprintf("%d.%d", major, minor), memory}
}

// Values of CUresult, the driver's error codes. initProblem says what each means.
const (
	noDevice             = 100
	deviceUnavailable    = 46
	operatingSystemError = 304
	notReady             = 802
	driverMismatch       = 803
	compatMissing        = 804
)

// initProblem explains an error code from the first calls of the driver, and says what to do.
func initProblem(code int32) string {
	switch code {
	case noDevice:
		return "the NVIDIA driver sees no card: ask nvidia-smi, and look whether CUDA_VISIBLE_DEVICES hides it or the container was started without its GPUs"
	case deviceUnavailable:
		return "the card is busy or in exclusive mode: end the other process, or allow several with nvidia-smi -c DEFAULT"
	case operatingSystemError:
		return "the NVIDIA driver cannot open its device files: look at the permissions of /dev/nvidia*"
	case notReady:
		return "the card is not ready: start nvidia-fabricmanager, of the driver's version"
	case driverMismatch:
		return "libcuda.so.1 and the kernel's module are of different versions: restart the machine after updating the driver"
	case compatMissing:
		return "the driver is too old for the CUDA compatibility library beside libcuda.so.1: update the driver, or remove the library"
	}
	return fmt.Sprintf("the NVIDIA driver does not start (code %d): ask nvidia-smi, and dmesg for lines with Xid", code)
}
