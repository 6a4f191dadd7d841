package coordinator

import (
	"sync"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
)

// leases is what the leader remembers of the members' beats. It is never replicated: a new leader
// begins every lease anew, which gives each member a whole lease to find it.
//
// Callers pass in the time. A leader that was not running for a while (a stopped process, a machine that slept) has missed the
// beats of that time, so it restarts all leases as well.
type leases struct {
	length time.Duration

	mu      sync.Mutex
	held    map[api.Lease]*pulse
	checked time.Time // last call of lapsed or restart
}

// pulse is the last sign of life of a member.
type pulse struct {
	began    time.Time // when the member was first seen
	at       time.Time
	progress api.Progress
}

func newLeases(length time.Duration) *leases {
	return &leases{length: length, held: make(map[api.Lease]*pulse)}
}

// restart begins every lease at now. Progress stays until the next beat replaces it.
func (l *leases) restart(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.begin(now)
}

func (l *leases) begin(now time.Time) {
	for _, p := range l.held {
		p.at = now
	}
	l.checked = now
}

// beat renews a lease, and reports whether the member has done a step since its last beat. The first step that a member reports
// does not count, because it may have taken over that state from other workers.
func (l *leases) beat(lease api.Lease, progress api.Progress, now time.Time) (stepped bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.held[lease]
	if p == nil {
		p = &pulse{began: now}
		l.held[lease] = p
	}
	stepped = p.progress.Step > 0 && progress.Step > p.progress.Step
	p.at, p.progress = now, progress
	return stepped
}

// age returns how long ago this leader first saw a membership, or 0 if it has not seen it.
func (l *leases) age(lease api.Lease, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := l.held[lease]; p != nil {
		return now.Sub(p.began)
	}
	return 0
}

// lapsed returns the leases in members that have expired, in the same order. It starts the leases that it sees for the first
// time, and forgets the leases that are no longer in members.
func (l *leases) lapsed(members []api.Lease, now time.Time) []api.Lease {
	l.mu.Lock()
	defer l.mu.Unlock()
	// The leader calls lapsed several times per lease, so such a gap means that it was not running, and has missed beats.
	if now.Sub(l.checked) > l.length/2 {
		l.begin(now)
	}
	l.checked = now
	held := make(map[api.Lease]*pulse, len(members))
	var lapsed []api.Lease
	for _, m := range members {
		p := l.held[m]
		if p == nil {
			p = &pulse{began: now, at: now}
		}
		held[m] = p
		if now.Sub(p.at) > l.length {
			lapsed = append(lapsed, m)
		}
	}
	l.held = held
	return lapsed
}

// pulse returns the last progress of a member and how long ago it came.
func (l *leases) pulse(lease api.Lease, now time.Time) (api.Progress, time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.held[lease]
	if p == nil {
		return api.Progress{}, 0
	}
	return p.progress, max(0, now.Sub(p.at))
}
