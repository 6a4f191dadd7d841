package xla

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// On GPUs, a launch that fails reports success, and puts its error into the results. The failed GPU then skips the next collective, in
// which the other GPUs would wait for ever. So no collective is launched with an argument that has failed. The method Failure finds
// a failure after the launch, and works even while all other calls hang.
//
// A client is one device, and c.gpus are the clients of the worker's GPUs. c.ask puts a question about an object to the plugin, and
// returns the answer in the field first: for bufferReady, a new event that happens when the buffer is computed or has failed.

// exchangeWatch tracks the buffers that GPUs exchange with each other, until they have been computed. All clients of a worker
// share one, as c.exchanges.
type exchangeWatch struct {
	mu      sync.Mutex    // guards the other fields
	pending []deviceEvent // for each watched buffer, the event of its completion and the client of its GPU
	failure error         // the first failure of a GPU
}

// gpuError is an error of one GPU.
type gpuError struct {
	nameOfGPU string // as in client.gpuName
	error
}

func (e gpuError) Error() string { return fmt.Sprintf("%s has failed: %v", e.nameOfGPU, e.error) }
func (e gpuError) Unwrap() error { return e.error }

// annotate adds the name of this device, if it is a GPU, to an error of the plugin. It also adds advice if an allocation has failed.
// An error that already names a GPU stays as it is.
func (c *client) annotate(err error) error {
	if err == nil || errors.As(err, new(gpuError)) {
		return err
	}
	// advise changes only the error of a failed allocation. It reads the allocator's statistics with memoryFigure. Held is the memory
	// of the GPU that other processes have, which may be the cause.
	err = advise(err, c.memoryFigure, c.budget.Held)
	if c.gpuName == "" {
		return err
	}
	return gpuError{c.gpuName, err}
}

// ownerOf returns the client of the GPU that has a buffer. It returns c if there is only one, or if the plugin cannot tell.
func (c *client) ownerOf(buffer handle) *client {
	if len(c.gpus) < 2 {
		return c
	}
	q, err := c.ask(bufferDevice, buffer) // q.first is the buffer's device.
	at := slices.IndexFunc(c.gpus, func(other *client) bool { return other.device == q.first })
	if err != nil || at < 0 {
		return c
	}
	return c.gpus[at]
}

// watchBuffers adds buffers, grouped by device, to the buffers that Failure checks, and then calls Failure. No group
// may be empty.
func (c *client) watchBuffers(buffers ...[]handle) error {
	// Only several GPUs can wait for each other.
	if len(c.gpus) < 2 {
		return nil
	}
	watch := &c.exchanges
	for _, ofDevice := range buffers {
		owner := c.ownerOf(ofDevice[0])
		for _, buffer := range ofDevice {
			q, err := c.ask(bufferReady, buffer)
			if err != nil {
				return owner.annotate(err)
			}
			watch.mu.Lock()
			watch.pending = append(watch.pending, deviceEvent{owner, q.first})
			watch.mu.Unlock()
		}
	}
	return c.Failure()
}

// Failure returns the error of a GPU for which others may be waiting, or nil. It does not block, and any goroutine may call it.
func (c *client) Failure() error {
	watch := &c.exchanges
	watch.mu.Lock()
	defer watch.mu.Unlock()
	// A buffer that has been computed is no longer watched. Awaiting its event destroys the event, and returns at once, with the
	// error if the buffer has failed. watched.await is the method of the embedded client, so the error names the right GPU.
	watch.pending = slices.DeleteFunc(watch.pending, func(watched deviceEvent) bool {
		if !c.hasHappened(watched.event) {
			return false
		}
		watch.failure = cmp.Or(watch.failure, watched.await(watched.event))
		return true
	})
	return watch.failure
}

// noteFailure makes err what Failure returns, unless a GPU has failed before. The link to other workers calls it if NCCL is stuck.
func (c *client) noteFailure(err error) {
	watch := &c.exchanges
	watch.mu.Lock()
	defer watch.mu.Unlock()
	watch.failure = cmp.Or(watch.failure, err)
}

// slowCall is the time from which a launch counts as slow. A launch takes that long only if it loads kernels or waits for memory.
const slowCall = time.Second

// errorOfSlowCall checks a launch on a GPU that started at began, and whose first result is the buffer result. If the launch was slow
// and that buffer has failed already, it returns the error. It does not wait.
// The early check saves time: the allocator waits ten seconds for memory before it fails, and each further call would wait as long.
func (c *client) errorOfSlowCall(began time.Time, result handle) error {
	if c.gpuName == "" || time.Since(began) < slowCall {
		return nil
	}
	q, err := c.ask(bufferReady, result)
	if err != nil {
		return c.annotate(err)
	}
	ready := q.first
	if c.hasHappened(ready) {
		return c.await(ready) // await also destroys the event.
	}
	c.destroy(eventDestroy, ready)
	return nil
}

// hasHappened reports whether await would return at once. It leaves the event alive. args mirrors the plugin's C struct.
func (c *client) hasHappened(event handle) bool {
	args := struct {
		header
		event handle
		ready bool
		_     room
	}{event: event}
	return call(c.plugin, eventIsReady, &args) == nil && args.ready
}

// forgiveNCCL is called with the error of the check that precedes the devices' first sum (joincheck.go). If its text blames NCCL, which
// is then missing or could not start, the recorded failure is cleared. The GPUs still work, each by itself.
func (c *client) forgiveNCCL(failure error) {
	if !strings.Contains(failure.Error(), "NCCL") {
		return
	}
	c.unwatch()
	watch := &c.exchanges
	watch.mu.Lock()
	defer watch.mu.Unlock()
	watch.failure = nil
}

// unwatch forgets all watched buffers.
func (c *client) unwatch() {
	watch := &c.exchanges
	watch.mu.Lock()
	defer watch.mu.Unlock()
	for _, watched := range watch.pending {
		c.destroy(eventDestroy, watched.event)
	}
	watch.pending = nil
}
