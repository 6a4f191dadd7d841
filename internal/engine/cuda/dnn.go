//go:build gpu

package cuda

import (
	"fmt"
	"unsafe"

	"github.com/ebitengine/purego"
	"gorgonia.org/cu"

	"github.com/metrixml/metrix/internal/engine"
	"github.com/metrixml/metrix/internal/engine/cuda/probe"
)

// dnn is a handle of cuDNN. It uses the legacy interface, and only for convolutions.
type dnn struct {
	device     *device
	version    int
	handle     uintptr
	math       int32 // the math type for single precision, such as CUDNN_FMA_MATH
	plans      map[convShape]*convPlan
	oneAndZero [2]float32 // the scaling factors 1 and 0, which cuDNN takes by address
	f          dnnFunctions
	statusText func(status int32) string // cuDNN's message for a status
}

// dnnFunctions holds the addresses of cuDNN's functions, which are called with purego.SyscallN.
type dnnFunctions struct {
	create, destroy, setStream, version uintptr
	newTensor, setTensor, freeTensor    uintptr
	newFilter, setFilter, freeFilter    uintptr
	newConv, setConv, setMath, freeConv uintptr
	algorithms, workspace, run          [3]uintptr // by direction
}

// oldestDNN is the first version of cuDNN with bfloat16 convolutions in its legacy interface.
const oldestDNN = 8100

func openDNN(d *device, precision engine.Precision, lib probe.Library) (*dnn, error) {
	n := &dnn{device: d, plans: map[convShape]*convPlan{}, oneAndZero: [2]float32{1, 0}}
	if err := n.lookUp(lib); err != nil {
		return nil, err
	}
	n.version = int(call(n.f.version))
	if n.version < oldestDNN {
		return nil, &Error{Unavailable, fmt.Sprintf("cuDNN %s (%s) is too old: install version 8.1 or newer", lib.Version, lib.Path)}
	}
	if err := n.check(call(n.f.create, uintptr(unsafe.Pointer(&n.handle))), "starting cuDNN"); err != nil {
		return nil, err
	}
	n.math = fmaMath
	if precision == engine.TF32 {
		n.math = defaultMath
	}
	return n, n.check(call(n.f.setStream, n.handle, streamHandle(d.stream)), "giving cuDNN a stream")
}

// lookUp finds the addresses of cuDNN's functions in lib.
func (n *dnn) lookUp(lib probe.Library) error {
	f, text := &n.f, uintptr(0)
	for name, target := range map[string]*uintptr{
		"cudnnCreate": &f.create, "cudnnDestroy": &f.destroy, "cudnnSetStream": &f.setStream,
		"cudnnGetVersion": &f.version, "cudnnGetErrorString": &text,
		"cudnnCreateTensorDescriptor": &f.newTensor, "cudnnSetTensor4dDescriptor": &f.setTensor, "cudnnDestroyTensorDescriptor": &f.freeTensor,
		"cudnnCreateFilterDescriptor": &f.newFilter, "cudnnSetFilter4dDescriptor": &f.setFilter, "cudnnDestroyFilterDescriptor": &f.freeFilter,
		"cudnnCreateConvolutionDescriptor": &f.newConv, "cudnnSetConvolution2dDescriptor": &f.setConv,
		"cudnnSetConvolutionMathType": &f.setMath, "cudnnDestroyConvolutionDescriptor": &f.freeConv,
		"cudnnGetConvolutionForwardAlgorithm_v7":         &f.algorithms[forward],
		"cudnnGetConvolutionBackwardDataAlgorithm_v7":    &f.algorithms[backwardData],
		"cudnnGetConvolutionBackwardFilterAlgorithm_v7":  &f.algorithms[backwardWeights],
		"cudnnGetConvolutionForwardWorkspaceSize":        &f.workspace[forward],
		"cudnnGetConvolutionBackwardDataWorkspaceSize":   &f.workspace[backwardData],
		"cudnnGetConvolutionBackwardFilterWorkspaceSize": &f.workspace[backwardWeights],
		"cudnnConvolutionForward":                        &f.run[forward],
		"cudnnConvolutionBackwardData":                   &f.run[backwardData],
		"cudnnConvolutionBackwardFilter":                 &f.run[backwardWeights],
	} {
		*target = lib.Function(name)
		if *target == 0 {
			return &Error{Unavailable, fmt.Sprintf("%s lacks %s: install cuDNN 9 or 8", lib.Path, name)}
		}
	}
	purego.RegisterFunc(&n.statusText, text)
	return nil
}

// check turns a status of cuDNN into an error. If the driver reports an error too, check returns that one, because only
// the driver knows why an execution has failed.
func (n *dnn) check(status uintptr, operation string, args ...any) error {
	code := int32(status)
	if code == 0 {
		return nil
	}
	operation = fmt.Sprintf(operation, args...)
	if err := n.device.check(cu.Synchronize(), "%s", operation); err != nil {
		return err
	}
	return &Error{Refused, fmt.Sprintf("%s: cuDNN refuses: %s: status %d (%s)", n.device.name, operation, code, n.statusText(code))}
}

func (n *dnn) close() {
	if n == nil {
		return
	}
	for _, p := range n.plans {
		p.free(n)
	}
	clear(n.plans)
	if n.handle != 0 {
		call(n.f.destroy, n.handle)
	}
}
