package coordinator

import (
	"sync"
	"time"

	"github.com/metrixml/metrix/run"
)

// paces is what the leader remembers of how runs get on: it hears of steps from beats, and of broken generations from those
// who ask for a new one. The zero value is ready.
type paces struct {
	mu   sync.Mutex
	runs map[run.ID]*pace
}

type pace struct {
	broken run.Generation // the last that broke before a step
	failed int            // how many did in a row
	since  time.Time      // when the first of them broke
	blame  map[string]int // of workers, in these generations
}

const (
	enoughBroken = 3               // generations in a row that break before a worker is left out
	enoughTime   = 8 * time.Second // that they take at least, in which a network may recover

)

// of returns the pace of a run. The caller holds mu.
func (p *paces) of(id run.ID) *pace {
	if p.runs[id] == nil {
		if p.runs == nil || len(p.runs) >= maxRuns { // of runs that may be forgotten by now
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

// breaks notes that a generation has broken, in which some workers waited for others, by name, and returns how many have
// in a row before a step, and whether it is time to leave somebody out.
func (p *paces) breaks(id run.ID, gen run.Generation, waits map[string]string, now time.Time) (failed int, enough bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.of(id)
	if gen == r.broken && r.failed > 0 { // every member says so
		return 0, false
	}
	r.broken = gen
	if r.failed++; r.failed == 1 {
		r.since, r.blame = now, map[string]int{}
	}
	for waiting, awaited := range waits { // it sends nothing, or the other one hears nothing
		r.blame[waiting]++
		r.blame[awaited]++
	}
	return r.failed, r.failed >= enoughBroken && now.Sub(r.since) >= enoughTime
}

// worst returns the worker with most blame; of several the last.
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
