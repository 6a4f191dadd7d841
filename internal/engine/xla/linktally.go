package xla

import (
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/engine/gpulink"
)

// The host runs ahead of a link's sums, and may block anywhere in a step if a sum hangs. So a separate goroutine follows their events.

// mostFollowed is how many sums the host may be ahead before it waits.
const mostFollowed = 1024

// queuedSum is a sum that the host has queued. summands has the events at which the devices have computed what they add, bytes is what
// a device sends, and mode says whether the devices can compute meanwhile.
type queuedSum struct {
	summands pendingEvents
	ends     chan pendingEvents // receives the sum's end events, or nil if it could not be queued
	bytes    int64
	mode     sumMode
}

// tallyKeeper keeps the tally of a link.
type tallyKeeper struct {
	queue     chan queuedSum
	uncounted sync.WaitGroup // the sums that are not counted yet
	done      chan struct{}

	mu    sync.Mutex
	tally gpulink.Tally
}

// newTallyKeeper starts a goroutine, which ends some time after queue is closed.
func newTallyKeeper() *tallyKeeper {
	f := &tallyKeeper{queue: make(chan queuedSum, mostFollowed), done: make(chan struct{})}
	go func() {
		defer close(f.done)
		for x := range f.queue {
			f.countSum(x)
			f.uncounted.Done()
		}
	}()
	return f
}

// countSum counts one sum. It ignores the errors of the events, which the step reports.
func (f *tallyKeeper) countSum(x queuedSum) {
	_ = x.summands.await()
	f.update(func(t *gpulink.Tally) { t.Offered++ })
	began := time.Now()
	ends := <-x.ends
	_ = ends.await()
	took := time.Since(began)
	f.update(func(t *gpulink.Tally) {
		t.Ended++
		t.Bytes += x.bytes
		t.Busy += took
		if x.mode == blocking {
			t.Blocked += took
		}
	})
}

func (f *tallyKeeper) update(change func(*gpulink.Tally)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.tally)
}

// Tally implements gpulink.Link. It returns the counts so far, and does not wait.
func (l *link) Tally() (now gpulink.Tally) {
	l.tallyKeeper.update(func(t *gpulink.Tally) { now = *t })
	return now
}

// Total implements gpulink.Link. It is Tally once all queued sums have been counted.
func (l *link) Total() gpulink.Tally {
	l.tallyKeeper.uncounted.Wait()
	return l.Tally()
}

// addToTally adds a sum of the given size to the tally. The caller must call reportResults with the sum's results, or with nil after an error.
func (l *link) addToTally(summands []handle, bytes int64, r sumMode) (reportResults func(results []handle) error, err error) {
	// In a ring all-reduce, each of n devices sends 2 (n-1)/n times the size of the vector.
	x := queuedSum{ends: make(chan pendingEvents, 1), bytes: 2 * bytes * int64(l.ranks-1) / int64(l.ranks), mode: r}
	x.summands, err = l.readyEvents(summands)
	if err != nil {
		return nil, err
	}
	l.tallyKeeper.update(func(t *gpulink.Tally) { t.Queued++ })
	l.tallyKeeper.uncounted.Add(1)
	l.tallyKeeper.queue <- x
	return func(results []handle) error {
		ends, err := l.readyEvents(results)
		x.ends <- ends
		return err
	}, nil
}

// readyEvents returns the events at which buffers are computed, by device.
func (l *link) readyEvents(buffers []handle) (all []deviceEvent, err error) {
	for d, buffer := range buffers {
		s := l.streams[d]
		q, err := s.ask(bufferReady, buffer)
		if err != nil {
			for _, a := range all {
				a.destroy(eventDestroy, a.event)
			}
			return nil, s.annotate(err)
		}
		all = append(all, deviceEvent{s.client, q.first})
	}
	return all, nil
}
