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
// allocates device memory, and so counts as a first run too. A launch that is no first run is warm.
type firstRuns struct {
	// The launch of a collective holds the write lock of gate. Compilations and first runs hold the read lock until they have ended.
	// A warm collective releases the gate while it still runs, so they also wait for collectiveEnds.
	gate sync.RWMutex
	// compilationsBefore maps each launch to the number of compilations that had ended before its latest first run, as an int64.
	compilationsBefore sync.Map

	compilationsBegun, compilationsEnded atomic.Int64 // numbers of compilations that have begun and ended
	hasLink                              atomic.Bool  // there are collectives with other workers (link.go), even for a single device

	mu             sync.Mutex    // guards collectiveEnds
	collectiveEnds []deviceEvent // the end events of the latest collective, by device
}

// launch identifies a program on a device. A collective has no device, and a sum over a link has neither device nor program.
type launch struct {
	program, device handle
	// sumLength is the number of elements of a sum over a link. NCCL prepares an algorithm when a size first needs it.
	sumLength int
}

// isWarm reports whether a launch has run since the latest compilation ended, with no compilation in progress.
func (f *firstRuns) isWarm(l launch) bool {
	// The launch is warm if the compilations that had ended before its first run are all that have ever begun. One that was running
	// then, or has begun since, makes the two numbers differ. For a launch that has never run, the value is nil, which equals no number.
	endedBeforeRun, _ := f.compilationsBefore.Load(l)
	return endedBeforeRun == f.compilationsBegun.Load()
}

// beginCompiling waits for the running collectives, and holds further ones back until end is called. The caller must call end even
// after an error.
func (c *client) beginCompiling() (end func(), err error) {
	f := &c.firstRuns
	f.gate.RLock()
	f.compilationsBegun.Add(1)
	end = func() {
		f.compilationsEnded.Add(1)
		f.gate.RUnlock()
	}
	return end, c.awaitCollective()
}

// launchGuarded calls start, which launches a program and returns its results by device. It keeps first runs and collectives apart, as
// firstRuns describes.
func (c *client) launchGuarded(l launch, start func() ([][]handle, error)) ([][]handle, error) {
	f, isCollective := &c.firstRuns, l.device == nil
	switch {
	case !c.hasSeveralDevices() && !f.hasLink.Load(): // there are no collectives at all
		return start()
	case isCollective: // it takes the gate alone
		f.gate.Lock()
		defer f.gate.Unlock()
	case f.isWarm(l): // an ordinary program needs no guard after its first run
		return start()
	default: // a first run shares the gate with other first runs, and with compilations
		f.gate.RLock()
		defer f.gate.RUnlock()
	}
	// The count is read before the launch, so that a compilation which ends meanwhile makes the next launch a first run again.
	wasWarm, endedBeforeLaunch := f.isWarm(l), f.compilationsEnded.Load()
	if !wasWarm {
		if err := c.awaitCollective(); err != nil {
			return nil, err
		}
	}
	results, err := start()
	if err != nil {
		return nil, err
	}
	// Only a collective gets here warm, or a program that another goroutine has just warmed. It is not waited for.
	// Its end is recorded for the next first run, which must wait for it.
	if wasWarm {
		return results, c.noteCollective(results)
	}
	// A first run holds the gate until it has ended on all devices. c.wait returns when a device has computed its first result.
	for _, ofDevice := range results {
		err = errors.Join(err, c.awaitBuffer(ofDevice[0]))
	}
	f.compilationsBefore.Store(l, endedBeforeLaunch)
	return results, err
}

// noteCollective records the end events of a collective. They replace the events of the collective before, since a device runs
// collectives in order.
func (c *client) noteCollective(results [][]handle) error {
	f := &c.firstRuns
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, end := range f.collectiveEnds {
		c.destroy(eventDestroy, end.event) // eventDestroy and bufferReady, below, name functions of the plugin.
	}
	f.collectiveEnds = f.collectiveEnds[:0]
	for _, ofDevice := range results {
		// The plugin's answer, ready.first, is the event at which the device's first result is complete.
		ready, err := c.ask(bufferReady, ofDevice[0])
		if err != nil {
			return err
		}
		// ownerOf is the client of the device that has the result.
		f.collectiveEnds = append(f.collectiveEnds, deviceEvent{c.ownerOf(ofDevice[0]), ready.first})
	}
	return nil
}

// awaitCollective waits until all collectives that have been launched have ended. await destroys each event, so the list is emptied.
func (c *client) awaitCollective() (err error) {
	f := &c.firstRuns
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, end := range f.collectiveEnds {
		err = errors.Join(err, end.await(end.event))
	}
	f.collectiveEnds = f.collectiveEnds[:0]
	return err
}
