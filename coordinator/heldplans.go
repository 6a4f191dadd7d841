package coordinator

import (
	"maps"
	"sync"
	"time"

	"github.com/metrixml/metrix/run"
)

// A plan that only adds members is held back until no worker has joined for joinQuiet, but at most for joinPatience. So workers
// that join in a burst cause only one new ring. The old ring keeps training meanwhile, and changes at its next step boundary.
const (
	joinQuiet    = 150 * time.Millisecond
	joinPatience = time.Second
)

// leaveGap returns the least time from a plan with the given number of members to the next plan that a leave causes. Every member
// receives the list of all members, so the gap limits plans to about 5 MB a second when all stop together.
func leaveGap(members int) time.Duration {
	return min(time.Duration(members*members)*20*time.Microsecond, time.Second)
}

// heldPlans is the set of plans that the leader holds back. The zero value is ready.
type heldPlans struct {
	mu     sync.Mutex
	bursts map[run.ID]burst
	gaps   map[run.ID]time.Time // the end of the leaveGap after the last plan
}

// burst stands for the unpublished changes of a run. Their plan is published at due, which each change moves, or at latest.
type burst struct{ due, latest time.Time }

// hold keeps the plan of a run back, as a worker has just joined.
func (h *heldPlans) hold(id run.ID, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.postpone(id, burst{due: now.Add(joinQuiet), latest: now.Add(joinPatience)})
}

// holdLeave keeps the plan of a run back if the last one is too recent, and reports whether it does.
func (h *heldPlans) holdLeave(id run.ID, now time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	end := h.gaps[id]
	if !now.Before(end) {
		return false
	}
	h.postpone(id, burst{due: end, latest: end})
	return true
}

// postpone sets when a plan is due, but keeps the deadline of an earlier change if that is sooner. The caller holds mu.
func (h *heldPlans) postpone(id run.ID, b burst) {
	if earlier, held := h.bursts[id]; held && earlier.latest.Before(b.latest) {
		b.latest = earlier.latest
	}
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

// release stops holding back the plan of a run.
func (h *heldPlans) release(id run.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.bursts, id)
}

// published begins the leaveGap after a plan.
func (h *heldPlans) published(id run.ID, members int, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.gaps == nil {
		h.gaps = map[run.ID]time.Time{}
	}
	maps.DeleteFunc(h.gaps, func(_ run.ID, end time.Time) bool { return end.Before(now) })
	h.gaps[id] = now.Add(leaveGap(members))
}

// due returns the runs whose plans have waited long enough.
func (h *heldPlans) due(now time.Time) (ids []run.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id, b := range h.bursts {
		if !now.Before(b.due) || !now.Before(b.latest) {
			ids = append(ids, id)
		}
	}
	return ids
}
