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
type backoffs struct {
	mu    sync.Mutex
	hosts map[runHost]*absence
}

// runHost is the key of a backoff: one host in one run. A restarted worker has another name, but the same host.
type runHost struct {
	run  run.ID
	host string
}

func runHostOf(id run.ID, m api.Member) runHost { return runHost{id, cmp.Or(m.Host, m.Worker)} }

// absence is the backoff of one host. The latest wait began at last and ends at until, and times counts the waits so far.
type absence struct {
	worker, reason string
	silent         bool // the host was excluded for breaking the ring
	times          int
	last, until    time.Time
}

const (
	leftOutFor  = 30 * time.Second // first wait after an exclusion
	diedFor     = time.Second      // first wait after an early death
	longestWait = 10 * time.Minute
	grace       = time.Minute // a worker that lives longer does not count as an early death
)

// leaveOut starts the backoff of a host that broke the ring, and returns its length. Several workers of the host count as one.
func (b *backoffs) leaveOut(at runHost, worker, reason string, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.at(at, now)
	if h.silent && h.until.After(now) {
		return h.until.Sub(now).Round(time.Second)
	}
	h.silent = true
	return h.begin(worker, reason, leftOutFor, now)
}

// died starts the backoff of a host whose worker died soon after joining. Workers that die together count as one.
func (b *backoffs) died(at runHost, worker string, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if h := b.at(at, now); !h.until.After(now) {
		h.begin(worker, "its workers end soon after they have joined; see their logs", diedFor, now)
	}
}

// at returns the backoff of a host, creating it if needed, and deletes all backoffs that are forgiven. The caller holds mu.
func (b *backoffs) at(at runHost, now time.Time) *absence {
	for p, h := range b.hosts {
		if h.forgiven(now) {
			delete(b.hosts, p)
		}
	}
	if b.hosts == nil {
		b.hosts = map[runHost]*absence{}
	}
	if b.hosts[at] == nil {
		b.hosts[at] = &absence{}
	}
	return b.hosts[at]
}

// begin starts the next wait, which is base doubled for each earlier wait, and returns its length.
func (h *absence) begin(worker, reason string, base time.Duration, now time.Time) time.Duration {
	wait := min(base<<min(h.times, 20), longestWait)
	h.times++
	h.worker, h.reason, h.last, h.until = worker, reason, now, now.Add(wait)
	return wait
}

// forgiven reports whether a host's last wait ended longer ago than that wait's length plus grace. Its record is then
// deleted, so that its next wait is the shortest again.
func (h *absence) forgiven(now time.Time) bool { return now.Sub(h.until) > h.until.Sub(h.last)+grace }

// wait returns how long a host still has to wait.
func (b *backoffs) wait(at runHost, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if h := b.hosts[at]; h != nil {
		return max(0, h.until.Sub(now))
	}
	return 0
}

// onTrial reports whether a host was excluded and is not forgiven yet.
func (b *backoffs) onTrial(at runHost, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.hosts[at]
	return h != nil && h.silent && !h.forgiven(now)
}

// of lists the hosts that still have to wait before they join a run, for its status.
func (b *backoffs) of(id run.ID, now time.Time) (all []api.Absence) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for p, h := range b.hosts {
		if p.run == id && h.until.After(now) {
			all = append(all, api.Absence{Worker: h.worker, Host: p.host, Reason: h.reason, Seconds: h.until.Sub(now).Seconds()})
		}
	}
	slices.SortFunc(all, func(x, y api.Absence) int { return cmp.Compare(x.Host, y.Host) })
	return all
}
