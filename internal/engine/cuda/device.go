//go:build gpu

package cuda

import (
	_ "embed"
	"fmt"
	"reflect"
	"runtime"
	"sync"
	"unsafe"

	"github.com/ebitengine/purego"
	"gorgonia.org/cu"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda/probe"
	"github.com/metrixml/metrix/internal/message/usertext"
)

// ptx has the compiled kernels of package kernels, in NVIDIA's portable assembly language. The driver translates it for the GPU.
//
//go:embed kernels/kernels.ptx
var ptx string

// device is a GPU with what all its replicas share: the driver's context, the stream, the kernels and the handle of cuDNN.
// A goroutine must call enter before it uses the device, so only one uses it at a time.
type device struct {
	mu            sync.Mutex // held from enter to leave
	gpu           cu.Device
	context       cu.CUContext
	name          string // the GPU's name in messages, with its number
	model         string // NVIDIA's name of the product
	cudaVersion   string // the newest CUDA version that the driver supports
	stream        cu.Stream
	module        cu.Module          // ptx, as the driver has loaded it
	kernelHandles map[string]uintptr // the kernels of module that have been looked up, by name
	// launchKernel is the address of cuLaunchKernel. It is called directly, because the wrapper in gorgonia.org/cu copies only eight
	// bytes of each parameter.
	launchKernel uintptr
	dnn          *dnn    // the handle of cuDNN; nil until equip has opened it
	scratch      scratch // host memory for the arguments of the kernel that is being launched
	closed       bool
}

// enter locks the device, locks the goroutine to its thread, and makes the GPU's context current on that thread.
// All this lasts until leave.
func (d *device) enter() error {
	d.mu.Lock()
	runtime.LockOSThread()
	if err := d.check(cu.SetCurrentContext(d.context), "entering the context"); err != nil {
		d.leave()
		return err
	}
	return nil
}

// leave undoes the locks of enter.
func (d *device) leave() {
	runtime.UnlockOSThread()
	d.mu.Unlock()
}

// check turns an error of gorgonia.org/cu into an Error, and returns nil for nil. operation is a format for args, and says what was
// being done. translate writes the sentence for the driver's code.
func (d *device) check(err error, operation string, args ...any) error {
	if err == nil {
		return nil
	}
	return translate(resultOf(err), fmt.Sprintf(operation, args...), d.name)
}

// resultOf returns the driver's code (CUresult) of an error, or -1. gorgonia.org/cu does not export the error's type.
func resultOf(err error) int {
	if v := reflect.ValueOf(err); v.CanInt() {
		return int(v.Int())
	}
	return -1
}

// call calls the C function at an address, and returns its result. Pointers among args stay alive until it returns, and no longer.
//
//go:uintptrescapes
func call(function uintptr, args ...uintptr) uintptr {
	r, _, _ := purego.SyscallN(function, args...)
	return r
}

// streamHandle returns the driver's raw handle of a stream.
func streamHandle(s cu.Stream) uintptr { return uintptr(unsafe.Pointer(s.C())) }

// openDevice prepares the GPU with a given number for use. It retains the GPU's primary context, the one that the driver shares
// within a process, until close. machine has the driver, the libraries and the GPUs that were found on this host.
func openDevice(precision engine.Precision, number int, machine *probe.Machine) (*device, error) {
	d := &device{launchKernel: machine.Driver.Function("cuLaunchKernel"), kernelHandles: map[string]uintptr{}, cudaVersion: machine.CUDA}
	if err := d.identify(number, machine.Devices); err != nil {
		return nil, err
	}
	var err error
	if d.context, err = d.gpu.RetainPrimaryCtx(); err != nil {
		return nil, d.check(err, "taking hold of it")
	}
	if err := d.equip(precision, machine); err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

// identify sets gpu, name and model for the GPU all[number], and refuses it if it cannot run the kernels.
func (d *device) identify(number int, all []probe.Device) (err error) {
	if number < 0 || number >= len(all) {
		return &Error{Unavailable, fmt.Sprintf("there is no GPU %d among the %d that this process sees: choose another, or look at CUDA_VISIBLE_DEVICES", number, len(all))}
	}
	d.model = all[number].Name
	d.name = fmt.Sprintf("GPU %d (%s)", number, d.model)
	if d.gpu, err = cu.GetDevice(number); err != nil {
		return d.check(err, "finding it")
	}
	major, err := d.gpu.Attribute(cu.ComputeCapabilityMajor)
	if err != nil {
		return d.check(err, "asking for its compute capability")
	}
	const ampere = 8 // the oldest major compute capability that is supported
	if major < ampere {
		// The error is the one for kernels that the driver cannot load on this GPU.
		return translate(resultNoBinary, "", d.name)
	}
	return nil
}

// equip creates the stream, loads the kernels and opens cuDNN. After an error, close frees what it has made.
func (d *device) equip(precision engine.Precision, machine *probe.Machine) (err error) {
	if err := d.enter(); err != nil {
		return err
	}
	defer d.leave()
	if d.stream, err = cu.MakeStream(cu.NonBlocking); err != nil {
		return d.check(err, "making a stream")
	}
	if d.module, err = cu.LoadData(ptx); err != nil {
		return d.check(err, "loading the kernels")
	}
	d.dnn, err = openDNN(d, precision, machine.CuDNN)
	return err
}

// close releases the GPU. Its replicas must be closed first. Errors are ignored: a lost GPU fails every call, and nothing more can be done.
func (d *device) close() {
	if d.closed {
		return
	}
	d.closed = true
	if d.enter() == nil {
		d.unequip()
		d.leave()
	}
	// Even a context that cannot be entered is released. With its last reference, the driver frees all that lies in it.
	_ = d.gpu.ReleasePrimaryCtx()
}

// unequip frees what equip has made. The caller must have entered the device.
func (d *device) unequip() {
	d.dnn.close() // It accepts a nil handle.
	if d.module != (cu.Module{}) {
		_ = d.module.Unload()
	}
	if d.stream != cu.NoStream {
		_ = d.stream.Destroy()
	}
}

// alloc allocates GPU memory, and returns its address on the GPU. The caller must have entered the device.
func (d *device) alloc(bytes int64) (uintptr, error) {
	p, err := cu.MemAlloc(bytes)
	if err == nil {
		return uintptr(p), nil
	}
	free, total, _ := cu.MemInfo()
	return 0, d.check(err, "asking for %s, with %s of %s free", usertext.Bytes(bytes), usertext.Bytes(free), usertext.Bytes(total))
}

// free releases memory from alloc. The caller must have entered the device.
func (d *device) free(address uintptr) error {
	return d.check(cu.MemFree(cu.DevicePtr(address)), "giving memory back")
}

// kernelHandle returns the driver's handle of a kernel, for launchKernel. The caller must have entered the device.
func (d *device) kernelHandle(name string) (uintptr, error) {
	if f, ok := d.kernelHandles[name]; ok {
		return f, nil
	}
	fn, err := d.module.Function(name)
	if err != nil {
		return 0, d.check(err, "finding the kernel %s", name)
	}
	f := *(*uintptr)(unsafe.Pointer(&fn)) // a cu.Function is the driver's handle and nothing else
	d.kernelHandles[name] = f
	return f, nil
}
