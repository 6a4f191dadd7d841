package onednn

import (
	"cmp"
	"fmt"
	"runtime"
	"time"
	"unsafe"

	"github.com/ebitengine/purego"

	"github.com/metrixml/metrix/internal/engine/lower"
	pool "github.com/metrixml/metrix/internal/numeric/parallel"
)

// worker calls the shim from one goroutine at a time. Every kernel takes the two arrays p, of pointers, and n, of integers.
type worker struct {
	p [10]uintptr
	n [8]int64
	// scratch is the workspace of the kernels. local holds the buffers that only one section uses, for one span.
	scratch lower.Piece
	local   lower.Piece
	scaled  []float32 // lent to each convolution in turn while weights are packed
	err     error
	part    int       // index of the part of a row that the worker computes, in a divided section
	wrapper uintptr   // if set, the shim's function through which kernels are called
	yielded time.Time // when yieldIfDue last yielded
}

// yieldEvery is well below the 10 ms after which Go's runtime preempts a goroutine.
const yieldEvery = 3 * time.Millisecond

// yieldIfDue keeps Go's runtime from preempting the worker. It cannot preempt C, so it would take the worker's processor instead.
// Its monitor thread then polls every few microseconds, and interrupts the threads that compute.
func (w *worker) yieldIfDue() {
	if now := time.Now(); now.Sub(w.yielded) > yieldEvery {
		w.yielded = now
		runtime.Gosched()
	}
}

// call calls a kernel with w.p and w.n, and returns its status. The third argument tells a wrapper which kernel to call.
func (w *worker) call(kernel uintptr) uintptr {
	w.yieldIfDue()
	status, _, _ := purego.SyscallN(cmp.Or(w.wrapper, kernel), uintptr(unsafe.Pointer(&w.p)), uintptr(unsafe.Pointer(&w.n)), kernel)
	return status
}

// run calls a kernel with pointers and numbers.
func (w *worker) run(kernel uintptr, p [10]uintptr, n [8]int64) {
	w.p, w.n = p, n
	w.call(kernel)
}

// scratchOf is the number of bytes that a worker needs for a kernel.
func (l *library) scratchOf(kernel string, numbers [8]int64) int64 {
	w := &worker{n: numbers}
	w.p[0] = uintptr(unsafe.Pointer(&w.scratch.Bytes)) // on the heap, as w is: a stack may move
	w.call(l.find(kernel+"_scratch", 0))
	return w.scratch.Bytes
}

// floats returns the address of a slice, or 0 if it is empty. The network or a tape must own the slice, so that it is on the heap.
func floats[T float32 | float64 | int32](x []T) uintptr {
	if len(x) == 0 {
		return 0
	}
	return uintptr(unsafe.Pointer(&x[0]))
}

// parallel calls do for every i in [0, n) from the workers, until one fails, and returns the first error.
func parallel(workers []*worker, n int, do func(w *worker, i int)) error {
	pool.For(len(workers), n, func(thread, i int) {
		if w := workers[thread]; w.err == nil {
			do(w, i)
		}
	})
	return takeError(workers)
}

// takeError returns the first error of the workers, and clears all.
func takeError(workers []*worker) (first error) {
	for _, w := range workers {
		if first == nil {
			first = w.err
		}
		w.err = nil
	}
	return first
}

// convolve runs a convolution over a span. The direction backwardData writes to src, and backwardWeights writes to weights.
func (w *worker) convolve(c *convolution, direction int, s span, src, weights, bias, dst uintptr) {
	// The kernels of shim/vectors.h come first, where a probe has allowed them. Next is oneDNN's primitive for this number of rows.
	// Without one, the primitive for one row is called for each.
	if c.usesVectors[direction][s.hi-s.lo] && direction != backwardWeights {
		w.runVectors(c, direction, s.hi-s.lo, src, weights, bias, dst)
		return
	}
	if primitive := c.primitives[direction][s.hi-s.lo]; primitive != 0 {
		w.runPrimitive(c, primitive, src, weights, bias, dst)
		return
	}
	srcRow, dstRow := c.rowBytes()
	for i := range s.rows() {
		w.runPrimitive(c, c.firstPrimitive[direction], src+uintptr(i*srcRow), weights, bias, dst+uintptr(i*dstRow))
	}
}

func (w *worker) runPrimitive(c *convolution, primitive, src, weights, bias, dst uintptr) {
	w.p = [10]uintptr{primitive, src, weights, bias, dst, w.scratch.Address}
	if status := w.call(c.lib.run); status != 0 {
		w.fail(c.name, status)
	}
}

func (w *worker) fail(layer string, status uintptr) {
	w.err = fmt.Errorf("layer %s: oneDNN fails with status %d", layer, status)
}

// release frees the memory that equip has allocated.
func (w *worker) release(lib *library) {
	_, _ = lib.give(w.scratch), lib.give(w.local) // cannot fail
	w.scratch, w.local = lower.Piece{}, lower.Piece{}
}

// equip grows the worker's scratch and local memory to at least the given numbers of bytes.
func (w *worker) equip(lib *library, scratch, local int64) error {
	for x, bytes := range map[*lower.Piece]int64{&w.scratch: scratch, &w.local: local} {
		if x.Bytes >= bytes {
			continue
		}
		_ = lib.give(*x) // cannot fail
		*x = lower.Piece{}
		address, err := lib.take(bytes)
		if err != nil {
			return err
		}
		*x = lower.Piece{Address: address, Bytes: bytes}
	}
	return nil
}
