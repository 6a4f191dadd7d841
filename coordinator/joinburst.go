package coordinator

import (
	"sync"
	"time"

	"github.com/metrixml/metrix/run"
)

// A plan that only adds members is held back until no worker has joined for joinQuiet and the step in progress has ended, but
// steps that take longer than joinPatience not for ever (paces.rests): workers that join in a burst make one new ring, and
// the ring before goes on meanwhile and loses nothing.
const (
	joinQuiet    = 150 * time.Millisecond
	joinPatience = time.Second
)

// heldPlans is the set of plans that the leader holds back. The zero value is ready.
type heldPlans struct {
	mu     sync.Mutex
	bursts map[run.ID]burst
}

// burst is the time of the first and the last join since the last plan.
type burst struct{ first, last time.Time }

// hold keeps the plan of a run back, as a worker has just joined.
func (h *heldPlans) hold(id run.ID, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	b, known := h.bursts[id]
	if !known {
		b.first = now
	}
	b.last = now
	if h.bursts == nil {
		h.bursts = map[run.ID]burst{}
	}
	h.bursts[id] = b
}

// contains reports whether the plan of a run is held back.
func (h *heldPlans) contains(id run.ID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, held := h.bursts[id]
	return held
}

// release ends that.
func (h *heldPlans) release(id run.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.bursts, id)
}

// due returns the runs whose plans have waited long enough. rests says whether a run may be disturbed.
func (h *heldPlans) due(now time.Time, rests func(id run.ID, since, now time.Time) bool) (ids []run.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id, b := range h.bursts {
		if (now.Sub(b.last) >= joinQuiet || now.Sub(b.first) >= joinPatience) && rests(id, b.first, now) {
			ids = append(ids, id)
		}
	}
	return ids
}
