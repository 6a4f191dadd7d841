package xla

import (
	"sync"
	"time"

	"github.com/metrixml/metrix/internal/engine/gpulink"
)

// The host runs ahead of a link's sums, and may block anywhere in a step if a sum hangs. So a separate goroutine follows their events.
// A sum is one all-reduce with NCCL. The tally counts it three times: as Queued by the host, as Offered once this worker's devices have
// computed its summands, and as Ended. Package fabric compares these counts among the workers to find a hang.
//
// An event of the plugin marks the end of work on a device. pendingEvents is a list of them, for which its method await waits.

// mostUncountedSums is how many sums the host may be ahead of the tally before it waits.
const mostUncountedSums = 1024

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
	queue     chan queuedSum // addToTally sends to it, and link.Close closes it
	uncounted sync.WaitGroup // the sums that are not counted yet
	done      chan struct{}  // closed when the goroutine has ended

	mu    sync.Mutex // guards tally
	tally gpulink.Tally
}

// newTallyKeeper starts a goroutine, which counts the sums in the order of queue. Once queue is closed and empty, it closes done.
func newTallyKeeper() *tallyKeeper {
	k := &tallyKeeper{queue: make(chan queuedSum, mostUncountedSums), done: make(chan struct{})}
	go func() {
		defer close(k.done)
		for sum := range k.queue {
			k.countSum(sum)
			k.uncounted.Done()
		}
	}()
	return k
}

// countSum waits for one sum, and counts it. Its duration begins when its summands are ready, and the sum before it has ended.
// countSum ignores the errors of the events, which the step reports.
func (k *tallyKeeper) countSum(sum queuedSum) {
	_ = sum.summands.await()
	k.update(func(t *gpulink.Tally) { t.Offered++ })
	began := time.Now()
	ends := <-sum.ends
	_ = ends.await()
	took := time.Since(began)
	k.update(func(t *gpulink.Tally) {
		t.Ended++
		t.Bytes += sum.bytes
		t.Busy += took
		if sum.mode == blocking {
			t.Blocked += took
		}
	})
}

// update calls change with the tally locked.
func (k *tallyKeeper) update(change func(*gpulink.Tally)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	change(&k.tally)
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

// addToTally adds a sum of the given size to the tally; summands has a buffer for each device. The caller then launches the sum, and must
// call reportResults with its results, or with nil after an error. The keeper counts no later sum until then.
func (l *link) addToTally(summands []handle, bytes int64, mode sumMode) (reportResults func(results []handle) error, err error) {
	// In a ring all-reduce, each of n devices sends 2 (n-1)/n times the size of the vector.
	n := int64(l.ranks) // These are the devices of all workers.
	sum := queuedSum{ends: make(chan pendingEvents, 1), bytes: 2 * bytes * (n - 1) / n, mode: mode}
	sum.summands, err = l.readyEvents(summands)
	if err != nil {
		return nil, err
	}
	l.tallyKeeper.update(func(t *gpulink.Tally) { t.Queued++ })
	l.tallyKeeper.uncounted.Add(1)
	l.tallyKeeper.queue <- sum
	return func(results []handle) error {
		ends, err := l.readyEvents(results)
		sum.ends <- ends
		return err
	}, nil
}

// readyEvents returns the events at which buffers are computed, by device. buffers[d] lies on the device of l.streams[d].
func (l *link) readyEvents(buffers []handle) (all []deviceEvent, err error) {
	for d, buffer := range buffers {
		onDevice := l.streams[d]
		answer, err := onDevice.ask(bufferReady, buffer) // This calls the plugin's function bufferReady; answer.first is the event.
		if err != nil {
			for _, earlier := range all {
				earlier.destroy(eventDestroy, earlier.event)
			}
			return nil, onDevice.annotate(err) // This adds the name of the GPU.
		}
		all = append(all, deviceEvent{onDevice.client, answer.first})
	}
	return all, nil
}
