package coordinator

import (
	"sync"
	"time"

	"github.com/metrixml/metrix/run"
)

// paces is the leader's record of the progress of each run. It learns of steps from beats, and of broken generations from
// regroup requests. The zero value is ready.
type paces struct {
	mu   sync.Mutex
	runs map[run.ID]*pace
}

// pace describes a run's current series of generations that broke before their first step.
type pace struct {
	broken run.Generation // the last generation of the series
	failed int            // number of generations in the series
	since  time.Time      // when the first generation of the series broke
	blame  map[string]int // how often each worker waited or was waited for in the series
}

const (
	enoughBroken = 3               // consecutive broken generations before a worker is excluded
	enoughTime   = 8 * time.Second // least duration of such a series, so that a network can recover

)

// of returns the pace of a run. The caller holds mu.
func (p *paces) of(id run.ID) *pace {
	if p.runs[id] == nil {
		if p.runs == nil || len(p.runs) >= maxRuns { // the map may have runs that the state has forgotten
			p.runs = map[run.ID]*pace{}
		}
		p.runs[id] = &pace{}
	}
	return p.runs[id]
}

// step notes that a member has done a step.
func (p *paces) step(id run.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.of(id)
	r.failed = 0
	r.blame = nil
}

// breaks records that a generation has broken. waits maps each waiting worker to the worker that it waited for. breaks returns
// how many consecutive generations have broken before a step, and whether it is time to exclude a worker.
func (p *paces) breaks(id run.ID, gen run.Generation, waits map[string]string, now time.Time) (failed int, enough bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.of(id)
	if gen == r.broken && r.failed > 0 { // every member reports the same generation
		return 0, false
	}
	r.broken = gen
	if r.failed++; r.failed == 1 {
		r.since, r.blame = now, map[string]int{}
	}
	for waiting, awaited := range waits { // either awaited sends nothing, or waiting receives nothing
		r.blame[waiting]++
		r.blame[awaited]++
	}
	return r.failed, r.failed >= enoughBroken && now.Sub(r.since) >= enoughTime
}

// worst returns the worker with the most blame, and the last such worker in a tie.
func (p *paces) worst(id run.ID, workers []string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	worst, blame := "", -1
	for _, w := range workers {
		if b := p.of(id).blame[w]; b >= blame {
			worst, blame = w, b
		}
	}
	return worst
}
