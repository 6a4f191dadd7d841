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

// exchangeWatch tracks the buffers that GPUs exchange with each other, until they have been computed.
type exchangeWatch struct {
	mu      sync.Mutex
	pending []deviceEvent
	failure error // the first failure of a GPU
}

// cardError is an error of one GPU.
type cardError struct {
	card string
	error
}

func (e cardError) Error() string { return fmt.Sprintf("%s has failed: %v", e.card, e.error) }
func (e cardError) Unwrap() error { return e.error }

// annotate adds the name of this device, if it is a GPU, to an error of the plugin. It also adds advice if an allocation has failed.
func (c *client) annotate(err error) error {
	if err == nil || errors.As(err, new(cardError)) {
		return err
	}
	// Held is the memory of the GPU that other processes have, which may be the cause.
	err = advise(err, c.memoryFigure, c.budget.Held)
	if c.gpuName == "" {
		return err
	}
	return cardError{c.gpuName, err}
}

// ownerOf returns the client of the GPU that has a buffer.
func (c *client) ownerOf(buffer handle) *client {
	if len(c.gpus) < 2 {
		return c
	}
	q, err := c.ask(bufferDevice, buffer)
	at := slices.IndexFunc(c.gpus, func(other *client) bool { return other.device == q.first })
	if err != nil || at < 0 {
		return c
	}
	return c.gpus[at]
}

// watchBuffers adds buffers, grouped by device, to the buffers that Failure checks, and then calls Failure.
func (c *client) watchBuffers(buffers ...[]handle) error {
	// Only several GPUs can wait for each other.
	if len(c.gpus) < 2 {
		return nil
	}
	x := &c.exchanges
	for _, ofDevice := range buffers {
		owner := c.ownerOf(ofDevice[0])
		for _, buffer := range ofDevice {
			q, err := c.ask(bufferReady, buffer)
			if err != nil {
				return owner.annotate(err)
			}
			x.mu.Lock()
			x.pending = append(x.pending, deviceEvent{owner, q.first})
			x.mu.Unlock()
		}
	}
	return c.Failure()
}

// Failure returns the error of a GPU for which others may be waiting, or nil. It does not block, and any goroutine may call it.
func (c *client) Failure() error {
	x := &c.exchanges
	x.mu.Lock()
	defer x.mu.Unlock()
	// A buffer that has been computed is no longer watched. Awaiting its event returns at once, with its error if it has failed.
	x.pending = slices.DeleteFunc(x.pending, func(watched deviceEvent) bool {
		if !c.hasHappened(watched.event) {
			return false
		}
		x.failure = cmp.Or(x.failure, watched.await(watched.event))
		return true
	})
	return x.failure
}

// noteFailure makes err what Failure returns, unless a GPU has failed before.
func (c *client) noteFailure(err error) {
	x := &c.exchanges
	x.mu.Lock()
	defer x.mu.Unlock()
	x.failure = cmp.Or(x.failure, err)
}

// slowCall is more time than a launch takes, unless it loads kernels or waits for memory.
const slowCall = time.Second

// failedSlowly returns the error in the result of a call that has taken long, if that result has failed already. It does not wait.
// The early check saves time: the allocator waits ten seconds for memory before it fails, and each further call would wait as long.
func (c *client) failedSlowly(began time.Time, result handle) error {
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

// hasHappened reports whether await would return at once.
func (c *client) hasHappened(event handle) bool {
	args := struct {
		header
		event handle
		ready bool
		_     room
	}{event: event}
	return call(c.plugin, eventIsReady, &args) == nil && args.ready
}

// forgiveNCCL clears the failure of a first collective if NCCL is missing or could not start. The GPUs then still work, each by itself.
func (c *client) forgiveNCCL(failure error) {
	if !strings.Contains(failure.Error(), "NCCL") {
		return
	}
	c.unwatch()
	x := &c.exchanges
	x.mu.Lock()
	defer x.mu.Unlock()
	x.failure = nil
}

// unwatch forgets all watched buffers.
func (c *client) unwatch() {
	x := &c.exchanges
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, watched := range x.pending {
		c.destroy(eventDestroy, watched.event)
	}
	x.pending = nil
}
