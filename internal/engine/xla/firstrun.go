package xla

import (
	"errors"
	"sync"
	"sync/atomic"
)

// firstRuns keeps collectives apart from the first run of any program on any device. A first run loads kernels and grows the
// allocator, which waits for the whole GPU; XLA and NCCL can deadlock if a collective is waiting for that GPU meanwhile. First runs
// are not confined to the first step: they also follow head-only epochs, evaluations and changes of the world size.
//
// Compiling or loading a program evicts the CUDA graphs of all other programs. Their next run instantiates the graphs again, which
// allocates device memory, and so counts as a first run too.
type firstRuns struct {
	// gate is locked by the launch of a collective. Compilations and first runs hold its read lock until they have ended.
	gate sync.RWMutex
	seen sync.Map // for each launch, how many compilations had ended before it

	begun, ended atomic.Int64 // numbers of compilations that have begun and ended
	linked       atomic.Bool  // there are collectives with other workers (link.go), even for a single device

	mu      sync.Mutex
	pending []arrival // the end events of the latest collective, by device
}

// launch identifies a program on a device. A collective has no device, and a sum over a link has neither device nor program.
type launch struct {
	program, device handle
	// summed is the number of elements of a sum over a link. NCCL prepares an algorithm when a size first needs it.
	summed int
}

// warm reports whether a launch has run since the latest compilation ended, with no compilation in progress.
func (f *firstRuns) warm(l launch) bool {
	ended, _ := f.seen.Load(l)
	return ended == f.begun.Load()
}

// beginCompiling waits for the running collectives, and holds further ones back until end is called. The caller must call end even
// after an error.
func (c *client) beginCompiling() (end func(), err error) {
	f := &c.firstRuns
	f.gate.RLock()
	f.begun.Add(1)
	return func() { f.ended.Add(1); f.gate.RUnlock() }, c.awaitCollective()
}

// guarded calls start, which launches a program and returns its results by device. It keeps first runs and collectives apart, as
// firstRuns describes.
func (c *client) guarded(l launch, start func() ([][]handle, error)) ([][]handle, error) {
	f, collective := &c.firstRuns, l.device == nil
	switch {
	// No guard is needed if there are no collectives at all, or for an ordinary program that is warm. Otherwise, a collective takes the
	// gate alone, and the first run of an ordinary program shares it with other first runs and with compilations.
	case !c.several() && !f.linked.Load(), !collective && f.warm(l):
		return start()
	case collective:
		f.gate.Lock()
		defer f.gate.Unlock()
	default:
		f.gate.RLock()
		defer f.gate.RUnlock()
	}
	// ended is read before the launch, so that a compilation which ends meanwhile makes the next launch a first run again.
	seen, ended := f.warm(l), f.ended.Load()
	if !seen {
		if err := c.awaitCollective(); err != nil {
			return nil, err
		}
	}
	results, err := start()
	if err != nil {
		return nil, err
	}
	// A warm collective is not waited for. Its end is recorded for the next first run, which must wait for it.
	if seen {
		return results, c.noteCollective(results)
	}
	// A first run holds the gate until it has ended on all devices.
	for _, own := range results {
		err = errors.Join(err, c.wait(own[0]))
	}
	f.seen.Store(l, ended)
	return results, err
}

// noteCollective records the end events of a collective. They replace the events of the collective before, since a device runs
// collectives in order.
func (c *client) noteCollective(results [][]handle) error {
	f := &c.firstRuns
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, end := range f.pending {
		c.destroy(eventDestroy, end.event)
	}
	f.pending = f.pending[:0]
	for _, own := range results {
		q, err := c.ask(bufferReady, own[0])
		if err != nil {
			return err
		}
		f.pending = append(f.pending, arrival{c.owner(own[0]), q.first})
	}
	return nil
}

// awaitCollective waits until all collectives have ended.
func (c *client) awaitCollective() (err error) {
	f := &c.firstRuns
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, end := range f.pending {
		err = errors.Join(err, end.await(end.event))
	}
	f.pending = f.pending[:0]
	return err
}
