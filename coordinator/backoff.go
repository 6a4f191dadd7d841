package coordinator

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

// backoffs is the leader's record of the hosts that have to wait before they join a run again, because their workers were
// excluded or died soon after joining. The wait doubles each time that happens again. The zero value is ready.
//
// The leader excludes a worker if the ring breaks again and again because of it (admission.go). The record is not replicated.
type backoffs struct {
	mu    sync.Mutex
	hosts map[runHost]*backoff
}

// runHost is the key of a backoff: one host in one run. A restarted worker has another name, but the same host.
type runHost struct {
	run  run.ID
	host string
}

// runHostOf returns the key of a member's host. A member that names no host counts as a host of its own.
func runHostOf(id run.ID, m api.Member) runHost { return runHost{id, cmp.Or(m.Host, m.Worker)} }

// backoff is the record of one host.
type backoff struct {
	worker, reason string    // the worker that has caused the latest wait, and the reason, for the run's status
	excluded       bool      // the host was excluded for breaking the ring, before this wait or an earlier one
	waitCount      int       // waits so far
	began, until   time.Time // the latest wait
}

const (
	firstWaitAfterExclusion = 30 * time.Second // first wait after an exclusion
	firstWaitAfterDeath     = time.Second      // first wait after an early death
	longestWait             = 10 * time.Minute
	grace                   = time.Minute // a death later than this after joining is not early; forgiven also waits this much longer
)

// leaveOut starts the backoff of a host that broke the ring, and returns its length. If a host that was excluded is still
// waiting, leaveOut returns the time that is left instead, so that several workers of the host count as one.
func (b *backoffs) leaveOut(host runHost, worker, reason string, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.recordOf(host, now)
	if h.excluded && h.until.After(now) {
		return h.until.Sub(now).Round(time.Second)
	}
	h.excluded = true
	return h.begin(worker, reason, firstWaitAfterExclusion, now)
}

// recordEarlyDeath starts the backoff of a host whose worker died soon after joining. It does nothing while the host is waiting, so
// that workers that die together count as one.
func (b *backoffs) recordEarlyDeath(host runHost, worker string, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if h := b.recordOf(host, now); !h.until.After(now) {
		h.begin(worker, "its workers end soon after they have joined; see their logs", firstWaitAfterDeath, now)
	}
}

// recordOf returns the backoff of a host, creating it if needed, and deletes all backoffs that are forgiven. The caller holds mu.
func (b *backoffs) recordOf(host runHost, now time.Time) *backoff {
	for key, h := range b.hosts {
		if h.forgiven(now) {
			delete(b.hosts, key)
		}
	}
	if b.hosts == nil {
		b.hosts = map[runHost]*backoff{}
	}
	if b.hosts[host] == nil {
		b.hosts[host] = &backoff{}
	}
	return b.hosts[host]
}

// begin starts the next wait, which is base doubled for each earlier wait, and returns its length.
func (h *backoff) begin(worker, reason string, base time.Duration, now time.Time) time.Duration {
	const maxDoublings = 20 // More could overflow, and longestWait is reached before.
	wait := min(base<<min(h.waitCount, maxDoublings), longestWait)
	h.waitCount++
	h.worker, h.reason = worker, reason
	h.began, h.until = now, now.Add(wait)
	return wait
}

// forgiven reports whether a host's last wait ended longer ago than that wait's length plus grace. Its record is then
// deleted, so that its next wait is the shortest again.
func (h *backoff) forgiven(now time.Time) bool { return now.Sub(h.until) > h.until.Sub(h.began)+grace }

// remainingWait returns how long a host still has to wait.
func (b *backoffs) remainingWait(host runHost, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if h := b.hosts[host]; h != nil {
		return max(0, h.until.Sub(now))
	}
	return 0
}

// onTrial reports whether a host was excluded and is not forgiven yet. One further break of the ring then excludes its worker again.
func (b *backoffs) onTrial(host runHost, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.hosts[host]
	return h != nil && h.excluded && !h.forgiven(now)
}

// absencesOf lists the hosts that still have to wait before they join a run, for its status.
func (b *backoffs) absencesOf(id run.ID, now time.Time) (all []api.Absence) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for host, h := range b.hosts {
		if host.run == id && h.until.After(now) {
			all = append(all, api.Absence{Worker: h.worker, Host: host.host, Reason: h.reason, Seconds: h.until.Sub(now).Seconds()})
		}
	}
	slices.SortFunc(all, func(x, y api.Absence) int { return cmp.Compare(x.Host, y.Host) })
	return all
}
