package xla

import (
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/engine/gpulink"
)

// The host runs ahead of a link's sums, and may block anywhere in a step if a sum hangs. So a separate goroutine follows their events.

// mostFollowed is how many sums the host may be ahead before it waits.
const mostFollowed = 1024

// followed is a sum that the host has queued. summands has the events at which the devices have computed what they add, bytes is what
// a device sends, and role says whether the devices can compute meanwhile.
type followed struct {
	summands []arrival
	ends     chan []arrival // receives the sum's end events, or nil if it could not be queued
	bytes    int64
	role     role
}

// follower keeps the tally of a link.
type follower struct {
	queue chan followed
	open  sync.WaitGroup // the sums that are not counted yet
	over  chan struct{}

	mu    sync.Mutex
	tally gpulink.Tally
}

// newFollower starts a goroutine, which ends some time after queue is closed.
func newFollower() *follower {
	f := &follower{queue: make(chan followed, mostFollowed), over: make(chan struct{})}
	go func() {
		defer close(f.over)
		for x := range f.queue {
			f.follow(x)
			f.open.Done()
		}
	}()
	return f
}

// follow counts one sum. It ignores the errors of the events, which the step reports.
func (f *follower) follow(x followed) {
	// The method arrive of a sum waits for the events in copies. The sum is made only for that.
	_ = (&sum{copies: x.summands}).arrive()
	f.count(func(t *gpulink.Tally) { t.Offered++ })
	began := time.Now()
	_ = (&sum{copies: <-x.ends}).arrive()
	took := time.Since(began)
	f.count(func(t *gpulink.Tally) {
		t.Ended++
		t.Bytes += x.bytes
		t.Busy += took
		if x.role == blocking {
			t.Blocked += took
		}
	})
}

func (f *follower) count(change func(*gpulink.Tally)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.tally)
}

// Tally implements gpulink.Link. It returns the counts so far, and does not wait.
func (l *link) Tally() (now gpulink.Tally) {
	l.follower.count(func(t *gpulink.Tally) { now = *t })
	return now
}

// Total implements gpulink.Link. It is Tally once all queued sums have been counted.
func (l *link) Total() gpulink.Tally {
	l.follower.open.Wait()
	return l.Tally()
}

// follow adds a sum of the given size to the tally. The caller must call queued with the sum's results, or with nil after an error.
func (l *link) follow(summands []handle, bytes int64, r role) (queued func(results []handle) error, err error) {
	// In a ring all-reduce, each of n devices sends 2 (n-1)/n times the size of the vector.
	x := followed{ends: make(chan []arrival, 1), bytes: 2 * bytes * int64(l.ranks-1) / int64(l.ranks), role: r}
	x.summands, err = l.arrivals(summands)
	if err != nil {
		return nil, err
	}
	l.follower.count(func(t *gpulink.Tally) { t.Queued++ })
	l.follower.open.Add(1)
	l.follower.queue <- x
	return func(results []handle) error {
		ends, err := l.arrivals(results)
		x.ends <- ends
		return err
	}, nil
}

// arrivals returns the events at which buffers are computed, by device.
func (l *link) arrivals(buffers []handle) (all []arrival, err error) {
	for d, buffer := range buffers {
		s := l.streams[d]
		q, err := s.ask(bufferReady, buffer)
		if err != nil {
			for _, a := range all {
				a.destroy(eventDestroy, a.event)
			}
			return nil, s.blame(err)
		}
		all = append(all, arrival{s.client, q.first})
	}
	return all, nil
}
