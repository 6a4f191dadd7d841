package coordinator

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

// backoffs is who has to wait before joining a run again, as the leader remembers it: hosts whose workers were left out or
// died soon after they joined. The wait doubles each time that happens again. The zero value is ready.
type backoffs struct {
	mu    sync.Mutex
	hosts map[place]*absence
}

// place is a host as a run sees it. A worker that is started again has another name, but the same host.
type place struct {
	run  run.ID
	host string
}

func placeOf(id run.ID, m api.Member) place { return place{id, cmp.Or(m.Host, m.Worker)} }

type absence struct {
	worker, reason string
	silent         bool // the ring broke with it
	times          int
	last, until    time.Time
}

const (
	leftOutFor  = 30 * time.Second // the first time
	diedFor     = time.Second      // likewise
	longestWait = 10 * time.Minute
	grace       = time.Minute // a worker that lives longer did not die soon
)

// leaveOut begins a wait of a host with which the ring broke, and returns how long it is. Its workers count once together.
func (b *backoffs) leaveOut(at place, worker, reason string, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.at(at, now)
	if h.silent && h.until.After(now) {
		return h.until.Sub(now).Round(time.Second)
	}
	h.silent = true
	return h.begin(worker, reason, leftOutFor, now)
}

// died begins a wait of a host whose worker died soon. Those that die together count once.
func (b *backoffs) died(at place, worker string, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if h := b.at(at, now); !h.until.After(now) {
		h.begin(worker, "its workers end soon after they have joined; see their logs", diedFor, now)
	}
}

// at returns the absence of a host, and forgets those that are forgiven. The caller holds mu.
func (b *backoffs) at(at place, now time.Time) *absence {
	for p, h := range b.hosts {
		if h.forgiven(now) {
			delete(b.hosts, p)
		}
	}
	if b.hosts == nil {
		b.hosts = map[place]*absence{}
	}
	if b.hosts[at] == nil {
		b.hosts[at] = &absence{}
	}
	return b.hosts[at]
}

func (h *absence) begin(worker, reason string, base time.Duration, now time.Time) time.Duration {
	wait := min(base<<min(h.times, 20), longestWait)
	h.times++
	h.worker, h.reason, h.last, h.until = worker, reason, now, now.Add(wait)
	return wait
}

// forgiven reports whether a host has been in the run for as long as it had to wait, and a while more.
func (h *absence) forgiven(now time.Time) bool { return now.Sub(h.until) > h.until.Sub(h.last)+grace }

// wait returns how long a host still has to wait.
func (b *backoffs) wait(at place, now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if h := b.hosts[at]; h != nil {
		return max(0, h.until.Sub(now))
	}
	return 0
}

// onTrial reports whether a host was left out and is back.
func (b *backoffs) onTrial(at place, now time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.hosts[at]
	return h != nil && h.silent && !h.forgiven(now)
}

// of lists who has to wait, for a status.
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
