package xla

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/ebitengine/purego"
)

// Another library, such as NCCL, can work on a buffer in a stream that the plugin lends. The stream first waits for the buffer. Programs
// then get a view of the buffer's memory, which is ready when the stream is. A view owns no memory, so the buffer must be kept until the
// plugin has ended the view.
//
// So the order of the calls is borrowStream once, and then for each buffer acquire, the other library's work, view and endLeases.
// link.go makes these calls.
//
// Each anonymous struct here is the arguments of a C function of the plugin, field by field, and also receives its results. The stream
// extension's structs begin with their size in bytes. The others begin with a header, which call fills in, and end with room, which is
// zeros for the fields of newer plugins. errorOf converts a C function's result to an error, and annotate adds the GPU's name to it.

// extension is the header of an optional interface of a plugin. These interfaces form a linked list, and kind tells them apart.
type extension struct {
	size uintptr
	kind int32
	next *extension
}

// streamExtension is the extension that lends streams.
type streamExtension struct {
	extension
	get, wait uintptr // C functions: get returns a device's stream, and wait makes a stream wait for a buffer
}

// streamExtension returns the plugin's extension for streams, or nil if it has none, as the plugin for CPUs has not.
func (p *plugin) streamExtension() *streamExtension {
	const streamKind = 3 // the number by which PJRT identifies this extension
	// bufferView is the index of the function for views in the plugin's table. An old table ends before it, and a stream is then of no use.
	if len(p.functions) <= int(bufferView) {
		return nil
	}
	for e := p.extensions; e != nil; e = e.next {
		if e.kind == streamKind {
			return (*streamExtension)(unsafe.Pointer(e)) // The extension's functions follow its header in memory.
		}
	}
	return nil
}

// stream is a stream of a device, other than the stream of its programs.
type stream struct {
	*client
	functions *streamExtension
	id        uintptr // the native stream, such as a CUstream, which the other library takes
}

// borrowStream asks the plugin for the stream that it lends on the client's device.
func (c *client) borrowStream() (stream, error) {
	s := stream{client: c, functions: c.streamExtension()}
	if s.functions == nil {
		return s, errors.New("XLA's plugin is not for NVIDIA GPUs")
	}
	args := &struct {
		size   uintptr
		device handle
		stream uintptr
	}{device: c.device}
	args.size = unsafe.Sizeof(*args)
	result, _, _ := purego.SyscallN(s.functions.get, uintptr(unsafe.Pointer(args)))
	s.id = args.stream
	return s, c.annotate(c.errorOf(result))
}

// lease is a buffer whose memory has been lent to another library. The lease owns the buffer, and endLeases frees it.
type lease struct {
	buffer  handle
	address uintptr     // where the buffer lies in the device's memory; set by acquire
	isHeld  bool        // the plugin keeps the address valid
	hasView atomic.Bool // a view of the buffer exists, or a queued program reads one
}

// acquire makes the stream wait for the buffer of a lease, and finds its address.
func (s stream) acquire(x *lease) error {
	args := &struct {
		size, stream uintptr
		buffer       handle
	}{stream: s.id, buffer: x.buffer}
	args.size = unsafe.Sizeof(*args)
	result, _, _ := purego.SyscallN(s.functions.wait, uintptr(unsafe.Pointer(args)))
	if err := s.errorOf(result); err != nil {
		return s.annotate(err)
	}
	// The hold keeps the buffer's address valid, until endLeases gives it up. ask calls the plugin's function bufferHold for the buffer.
	if _, err := s.ask(bufferHold, x.buffer); err != nil {
		return s.annotate(err)
	}
	x.isHeld = true
	addressArgs := struct {
		header
		buffer  handle
		address uintptr
		_       room
	}{buffer: x.buffer}
	err := call(s.plugin, bufferAddress, &addressArgs)
	x.address = addressArgs.address
	return s.annotate(err)
}

// viewEnded returns the C callback that the plugin calls, on any thread, when it is done with a view. The callback gets the memory's
// address and the lease. It is made only once, since purego never frees a callback.
var viewEnded = sync.OnceValue(func() uintptr {
	return purego.NewCallback(func(_ uintptr, x *lease) { x.hasView.Store(false) })
})

// view returns the memory of a lease as a vector of n elements. The vector is ready when the stream has done all work queued so far.
// kind is the plugin's number for the type of the elements. The caller must free the vector, or else the lease never ends.
func (s stream) view(x *lease, kind int32, n int) (handle, error) {
	length := int64(n)
	args := struct {
		header
		client   handle
		address  uintptr
		dims     *int64
		dimCount uintptr
		kind     int32
		layout   handle // nil for the default layout
		device   handle
		callback uintptr
		argument *lease // what callback receives
		stream   uintptr
		buffer   handle // the result
		_        room
	}{
		// s.client is this package's object for one device, and its field client is the plugin's handle.
		client: s.client.client, address: x.address, dims: &length, dimCount: 1, kind: kind, device: s.device,
		callback: viewEnded(), argument: x, stream: s.id,
	}
	x.hasView.Store(true) // viewEnded clears this, on any thread, so it is set before the view exists.
	err := call(s.plugin, bufferView, &args)
	if err != nil {
		x.hasView.Store(false)
	}
	return args.buffer, s.annotate(err)
}

// leases holds the leases that no stream works on any more, until their views have ended.
type leases struct {
	mu  sync.Mutex
	all []*lease
}

// endLeases adds further leases to c.leases, and frees the buffers of all leases whose views have ended. The others wait for a later call.
// The streams must have finished their work on the further leases.
func (c *client) endLeases(further ...*lease) {
	l := &c.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = slices.DeleteFunc(append(l.all, further...), func(x *lease) bool {
		if x.hasView.Load() {
			return false
		}
		if x.isHeld {
			c.destroy(bufferUnhold, x.buffer) // This only gives up the hold of acquire.
		}
		c.free(x.buffer)
		return true
	})
}
