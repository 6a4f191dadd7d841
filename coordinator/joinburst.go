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

// news is which plans the leader holds back. The zero value is ready.
type news struct {
	mu     sync.Mutex
	bursts map[run.ID]burst
}

// burst is the time of the first and the last join since the last plan.
type burst struct{ first, last time.Time }

// hold keeps the plan of a run back, as a worker has just joined.
func (w *news) hold(id run.ID, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	b, known := w.bursts[id]
	if !known {
		b.first = now
	}
	b.last = now
	if w.bursts == nil {
		w.bursts = map[run.ID]burst{}
	}
	w.bursts[id] = b
}

// held reports whether the plan of a run is held back.
func (w *news) held(id run.ID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, held := w.bursts[id]
	return held
}

// release ends that.
func (w *news) release(id run.ID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.bursts, id)
}

// due returns the runs whose plans have waited long enough. rests says whether a run may be disturbed.
func (w *news) due(now time.Time, rests func(id run.ID, since, now time.Time) bool) (ids []run.ID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, b := range w.bursts {
		if (now.Sub(b.last) >= joinQuiet || now.Sub(b.first) >= joinPatience) && rests(id, b.first, now) {
			ids = append(ids, id)
		}
	}
	return ids
}
