//go:build gpu

package cuda

import (
	"fmt"
	"unsafe"
)

// This file describes convolutions to cuDNN, chooses their algorithms and runs them. The type dnn is the loaded library, and dnn.f
// has the addresses of its functions. A convolution has three directions: forward, backwardData and backwardWeights.
// With the input x, the weights w and the output y, the first writes y, the second the gradient of x, and the third that of w.
//
// A convCall is one call of cuDNN: a convShape, a direction, and the name of its layer. The function call calls the C function at an
// address, and returns cuDNN's status, which is 0 for success. dnn.check turns a status into an error. A descriptor is a handle of an
// object in cuDNN that describes a tensor or a convolution. A math type says whether tensor cores may round the factors; dnn.math is
// the one for single precision.

// These constants are values of cuDNN's enumerations: a layout, data types, a mode of convolution, math types and a determinism.
const (
	nhwc             = 1
	typeFloat        = 0
	typeBFloat16     = 9
	crossCorrelation = 1
	defaultMath      = 0 // for single precision: TF32 if the GPU has it
	tensorMath       = 1 // tensor cores
	convertingMath   = 2 // tensor cores, to whose types the factors may be rounded
	fmaMath          = 3 // no tensor cores
	deterministic    = 1
)

// algorithmPerf is cuDNN's assessment of one algorithm. It must have the memory layout of the C structs cudnnConvolution*AlgoPerf_t.
type algorithmPerf struct {
	algorithm, status int32    // status is 0 if the algorithm can compute the convolution.
	_                 [2]int32 // cuDNN's estimate of the time
	memory            uint64   // bytes of workspace
	determinism, math int32
	_                 [4]int32
}

// convPlan holds cuDNN's descriptors of a convolution, and the algorithm of each direction once it is chosen. The arrays are
// indexed by direction.
type convPlan struct {
	shape                     convShape
	x, w, y                   uintptr    // descriptors of the layer's input, weights and output; the gradient of each has the same descriptor
	conv                      [3]uintptr // a descriptor for each direction, since each has its own math type
	chosen                    [3]bool
	algorithm                 [3]int32
	workspaceBytesByDirection [3]int64 // bytes of scratch memory that the algorithm needs
}

// maxPlans bounds the number of cached plans, whose descriptors take a few hundred bytes each.
const maxPlans = 4096

// plan returns the plan for the shape of c, with the algorithm chosen for the direction of c. A full cache is emptied, so the
// result is valid only until the next call.
func (lib *dnn) plan(c *convCall) (*convPlan, error) {
	p := lib.plans[c.shape]
	if p == nil {
		if len(lib.plans) >= maxPlans {
			for _, cached := range lib.plans {
				cached.free(lib)
			}
			clear(lib.plans)
		}
		p = &convPlan{shape: c.shape}
		if err := p.describe(lib); err != nil {
			p.free(lib)
			return nil, fmt.Errorf("layer %s: %w", c.layer, err)
		}
		lib.plans[c.shape] = p
	}
	if !p.chosen[c.direction] {
		if err := p.choose(lib, c.direction); err != nil {
			return nil, fmt.Errorf("layer %s: %w", c.layer, err)
		}
	}
	return p, nil
}

// describe creates the descriptors of the plan.
func (p *convPlan) describe(lib *dnn) error {
	s := &p.shape // s.n images of c channels and h x w pixels become k channels of oh x ow pixels.
	dataType := uintptr(typeFloat)
	if s.bf16 {
		dataType = typeBFloat16
	}
	var status uintptr
	// do calls cuDNN, unless an earlier call has failed.
	do := func(function uintptr, args ...uintptr) {
		if status == 0 {
			status = call(function, args...)
		}
	}
	// Each descriptor is first created and then set: those of the input and the output, of the weights, and of each direction.
	for _, t := range []struct {
		descriptor *uintptr
		c, h, w    int
	}{{&p.x, s.c, s.h, s.w}, {&p.y, s.k, s.oh, s.ow}} {
		do(lib.f.newTensor, uintptr(unsafe.Pointer(t.descriptor)))
		do(lib.f.setTensor, *t.descriptor, nhwc, dataType, uintptr(s.n), uintptr(t.c), uintptr(t.h), uintptr(t.w))
	}
	do(lib.f.newFilter, uintptr(unsafe.Pointer(&p.w)))
	do(lib.f.setFilter, p.w, dataType, nhwc, uintptr(s.k), uintptr(s.c), uintptr(s.kernel), uintptr(s.kernel))
	mathType := uintptr(lib.math)
	if s.bf16 {
		mathType = tensorMath
	}
	for i := range p.conv {
		do(lib.f.newConv, uintptr(unsafe.Pointer(&p.conv[i])))
		// The two ones are the dilations, and typeFloat is the type in which products are added.
		do(lib.f.setConv, p.conv[i], uintptr(s.pad), uintptr(s.pad), uintptr(s.stride), uintptr(s.stride), 1, 1, crossCorrelation, typeFloat)
		do(lib.f.setMath, p.conv[i], mathType)
	}
	return lib.check(status, "describing a convolution")
}

// free destroys the descriptors. Those that a failed describe has not created are 0, and are skipped.
func (p *convPlan) free(lib *dnn) {
	for destroy, descriptors := range map[uintptr][]uintptr{
		lib.f.freeTensor: {p.x, p.y}, lib.f.freeFilter: {p.w}, lib.f.freeConv: p.conv[:],
	} {
		for _, d := range descriptors {
			if d != 0 {
				call(destroy, d)
			}
		}
	}
}

// operands returns the descriptors in the order in which cuDNN takes them, with the output last.
func (p *convPlan) operands(direction int) [3]uintptr {
	switch direction {
	case backwardData:
		return [3]uintptr{p.w, p.y, p.x}
	case backwardWeights:
		return [3]uintptr{p.x, p.y, p.w}
	}
	return [3]uintptr{p.x, p.w, p.y}
}

// directionNames has the name of each direction, for messages.
var directionNames = [...]string{"forward", "data", "weights"}

// largestWorkspace is the most bytes of workspace that an algorithm may need, unless no algorithm needs so little.
const largestWorkspace = 1 << 30

// choose selects the first deterministic algorithm in the order of cuDNN's own estimate. An algorithm whose workspace is
// too large is selected only if there is no other. Nothing is benchmarked, since the machines of a run might then disagree.
func (p *convPlan) choose(lib *dnn, direction int) error {
	// cuDNN writes up to maxAlgorithms of them to found, the best first, and their number to count.
	const maxAlgorithms = 16
	var found [maxAlgorithms]algorithmPerf
	var count int32
	descriptors := p.operands(direction)
	status := call(lib.f.algorithms[direction], lib.handle, descriptors[0], descriptors[1], p.conv[direction], descriptors[2], maxAlgorithms,
		uintptr(unsafe.Pointer(&count)), uintptr(unsafe.Pointer(&found)))
	if err := lib.check(status, "asking for algorithms"); err != nil {
		return err
	}
	// In true single precision, neither bfloat16 nor TF32 rounds the factors.
	trueF32 := !p.shape.bf16 && lib.math == fmaMath
	best := firstUsable(found[:count], trueF32)
	if best == nil {
		// Refused is the kind of failure in which a library has refused a call.
		return &Error{Refused, fmt.Sprintf("%s: cuDNN %d has no deterministic algorithm for this convolution (%s of %+v): use f32, or a newer cuDNN",
			lib.device.name, lib.version, directionNames[direction], p.shape)}
	}
	// The descriptor gets the math type of the chosen algorithm. In true single precision that must be fmaMath, since defaultMath would
	// allow TF32.
	if trueF32 {
		best.math = fmaMath
	}
	if err := lib.check(call(lib.f.setMath, p.conv[direction], uintptr(best.math)), "setting the math of a convolution"); err != nil {
		return err
	}
	status = call(lib.f.workspace[direction], lib.handle, descriptors[0], descriptors[1], p.conv[direction], descriptors[2], uintptr(best.algorithm), uintptr(unsafe.Pointer(&p.workspaceBytesByDirection[direction])))
	if err := lib.check(status, "asking for a workspace"); err != nil {
		return err
	}
	p.algorithm[direction], p.chosen[direction] = best.algorithm, true
	return nil
}

// firstUsable returns the first deterministic algorithm whose workspace is not too large, or else the first deterministic one, or nil.
// With trueF32, factors must not be rounded, which excludes tensor cores.
func firstUsable(algorithms []algorithmPerf, trueF32 bool) *algorithmPerf {
	var firstTooLarge *algorithmPerf
	for i := range algorithms {
		a := &algorithms[i]
		usesTensorCores := a.math == tensorMath || a.math == convertingMath
		if a.status != 0 || a.determinism != deterministic || trueF32 && usesTensorCores {
			continue
		}
		if a.memory <= largestWorkspace {
			return a
		}
		if firstTooLarge == nil {
			firstTooLarge = a
		}
	}
	return firstTooLarge
}

// run queues the convolution of c, whose direction must have its algorithm (see plan).
// x, w, y and workspace are addresses on the GPU. The output is overwritten, not added to.
func (p *convPlan) run(lib *dnn, c *convCall, x, w, y, workspace uintptr) error {
	descriptors := p.operands(c.direction)
	a, b, out := x, w, y // The addresses take the same order as the descriptors.
	switch c.direction {
	case backwardData:
		a, b, out = w, y, x
	case backwardWeights:
		a, b, out = x, y, w
	}
	// cuDNN computes out = one * result + zero * out, and takes both factors by address.
	one, zero := uintptr(unsafe.Pointer(&lib.oneAndZero[0])), uintptr(unsafe.Pointer(&lib.oneAndZero[1]))
	status := call(lib.f.run[c.direction], lib.handle, one, descriptors[0], a, descriptors[1], b, p.conv[c.direction],
		uintptr(p.algorithm[c.direction]), workspace, uintptr(p.workspaceBytesByDirection[c.direction]), zero, descriptors[2], out)
	return lib.check(status, "layer %s, %s", c.layer, directionNames[c.direction])
}
