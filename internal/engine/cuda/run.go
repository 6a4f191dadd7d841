//go:build gpu

package cuda

import (
	"unsafe"

	"gorgonia.org/cu"

	"github.com/metrixml/metrix/internal/engine/lower"
)

// execution is one run of the commands of a forward or backward pass. base has the address of each space. A convolution also
// needs a workspace, which is cuDNN's scratch memory. All programs of a replica share one, in the space ofWork.
type execution struct {
	*replica // provides device, and memory, the pool from which pieces of GPU memory are taken (Get) and to which they return (Put)
	pass     *pass
	slab     lower.Piece // borrowed from the pool until releaseSlab
	base     [spaces]uintptr
}

// newExecution prepares an execution of p: every convolution gets its algorithm, and the workspace and the slab are made large enough.
// tape is the memory that the forward pass fills for the backward pass. The caller must call releaseSlab after the commands.
func (r *replica) newExecution(p *pass, tape lower.Piece) (*execution, error) {
	if err := r.prepare(p); err != nil {
		return nil, err
	}
	x := &execution{replica: r, pass: p}
	if p.slabBytes > 0 {
		var err error
		x.slab, err = r.memory.Get(p.slabBytes)
		if err != nil {
			return nil, err
		}
	}
	for s, piece := range r.fixed { // the memory that the replica keeps between calls, by space
		x.base[s] = piece.Address
	}
	x.base[onTape], x.base[onSlab] = tape.Address, x.slab.Address
	return x, nil
}

// prepare chooses algorithms and makes the workspace large enough.
func (r *replica) prepare(p *pass) error {
	if err := r.chooseAlgorithms(p); err != nil {
		return err
	}
	if p.workspaceBytes <= r.fixed[ofWork].Bytes {
		return nil
	}
	// If the allocation fails, there is no workspace, and the next call of any program allocates one again.
	r.memory.Put(r.fixed[ofWork])
	var err error
	r.fixed[ofWork], err = r.memory.Get(p.workspaceBytes)
	return err
}

// chooseAlgorithms gives each convolution of p its algorithm, and sets p.workspaceBytes.
func (r *replica) chooseAlgorithms(p *pass) error {
	if p.hasAlgorithms {
		return nil
	}
	for i := range p.commands {
		c := p.commands[i].conv
		if c == nil { // The command launches a kernel.
			continue
		}
		plan, err := r.device.dnn.plan(c)
		if err != nil {
			return err
		}
		p.workspaceBytes = max(p.workspaceBytes, plan.workspaceBytesByDirection[c.direction]) // A direction is the forward pass or one of the gradients.
	}
	p.hasAlgorithms = true
	return nil
}

// releaseSlab returns the execution's slab to the pool.
func (x *execution) releaseSlab() { x.memory.Put(x.slab) }

// runNow immediately runs the commands of b, which belong to no program and need no buffers. So there is no tape, and no slab
// to release.
func (r *replica) runNow(b *builder) error {
	x, err := r.newExecution(&pass{commands: b.commands}, lower.Piece{})
	if err != nil {
		return err
	}
	return x.runCommands()
}

// address returns the address of a place on the GPU, or 0 for an operand that is absent.
func (x *execution) address(p place) uintptr {
	switch {
	case p.space == nowhere:
		return 0
	case p.buf != nil: // At is the buffer's offset on the tape or the slab.
		return x.base[p.space] + uintptr(p.buf.At)
	}
	return x.base[p.space] + uintptr(p.offset)
}

// runCommands queues the commands in the stream, and does not wait for them. Each is either a convolution or the launch of a kernel.
func (x *execution) runCommands() (err error) {
	for _, c := range x.pass.commands {
		if c.conv != nil {
			err = x.convolve(c.conv)
		} else {
			err = x.launch(c.launch)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// convolve has cuDNN run a convolution in the direction of c. Its operands are the input, the weights and the output, or their
// gradients.
func (x *execution) convolve(c *convCall) error {
	cudnn := x.device.dnn
	plan, err := cudnn.plan(c)
	if err != nil {
		return err
	}
	return plan.run(cudnn, c, x.address(c.x), x.address(c.w), x.address(c.y), x.base[ofWork])
}

// scratch holds a kernel's arguments during its launch. The driver copies them.
type scratch struct {
	words   [128]uint64 // the values of the arguments
	pointer [32]uintptr // the address of each argument in words
}

// launch starts a kernel.
func (x *execution) launch(l *launch) error {
	d := x.device
	kernelHandle, err := d.kernelHandle(l.kernel)
	if err != nil {
		return err
	}
	// cuLaunchKernel takes a pointer to each argument. The arguments are laid out in words, each from a new word on. An argument
	// without a value is a place, which becomes an address here.
	arguments, used := &d.scratch, 0
	for i, arg := range l.args {
		word := unsafe.Pointer(&arguments.words[used])
		arguments.pointer[i] = uintptr(word)
		if arg.value == nil {
			arguments.words[used] = uint64(x.address(arg.place))
			used++
			continue
		}
		words := (len(arg.value) + 7) / 8
		copy(unsafe.Slice((*byte)(word), 8*words), arg.value)
		used += words
	}
	grid, block := l.geometry.Grid, l.geometry.Block
	// The first 0 is the size of the dynamic shared memory, and the last is the unused parameter "extra". call runs a C function.
	result := call(d.launchKernel, kernelHandle, uintptr(grid[0]), uintptr(grid[1]), uintptr(grid[2]),
		uintptr(block[0]), uintptr(block[1]), uintptr(block[2]), 0, streamHandle(d.stream), uintptr(unsafe.Pointer(&arguments.pointer)), 0)
	if status := int(int32(result)); status != 0 { // The driver's result has 32 bits.
		return translate(status, "starting "+l.kernel, d.name)
	}
	return nil
}

// The functions below copy between the host and the GPU, and clear its memory. d.check turns the driver's error into a sentence
// about the named operation.

// bytesOf returns the memory of a slice as bytes, without copying it.
func bytesOf[T float32 | int64 | int32 | bool](x []T) []byte {
	var t T
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(x))), len(x)*int(unsafe.Sizeof(t)))
}

// upload copies x to an address on the GPU, in the order of the stream. The driver has read x when upload returns,
// since x is not pinned memory.
func (d *device) upload(to uintptr, x []byte) error {
	if len(x) == 0 {
		return nil
	}
	return d.check(cu.MemcpyHtoDAsync(cu.DevicePtr(to), unsafe.Pointer(&x[0]), int64(len(x)), d.stream), "sending to the card")
}

// download waits until the stream is idle, and then copies from an address on the GPU to x.
func (d *device) download(x []byte, from uintptr) error {
	if len(x) == 0 {
		return nil
	}
	if err := d.wait(); err != nil {
		return err
	}
	return d.check(cu.MemcpyDtoH(unsafe.Pointer(&x[0]), cu.DevicePtr(from), int64(len(x))), "bringing from the card")
}

// wait waits until everything has been computed.
func (d *device) wait() error { return d.check(d.stream.Synchronize(), "computing") }

// zero clears GPU memory, in the order of the stream.
func (d *device) zero(address uintptr, bytes int64) error {
	if bytes == 0 {
		return nil
	}
	return d.check(cu.MemsetD8Async(cu.DevicePtr(address), 0, bytes, d.stream), "clearing memory")
}
