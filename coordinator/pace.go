package coordinator

import (
	"sync"
	"time"

	"github.com/metrixml/metrix/run"
)

// breakdowns is the leader's record of the runs whose generations keep breaking before their first step. It learns of steps from
// beats, and of broken generations from regroup requests. The zero value is ready.
type breakdowns struct {
	mu   sync.Mutex
	runs map[run.ID]*breakSeries
}

// breakSeries describes a run's current series of generations that broke before their first step.
type breakSeries struct {
	lastGeneration run.Generation
	length         int            // number of generations in the series
	since          time.Time      // when the first generation of the series broke
	blame          map[string]int // how often each worker waited or was waited for in the series
}

const (
	enoughBroken = 3               // consecutive broken generations before a worker is excluded
	enoughTime   = 8 * time.Second // least duration of such a series, so that a network can recover
)

// seriesOf returns the series of a run, which may be empty. The caller holds mu.
func (b *breakdowns) seriesOf(id run.ID) *breakSeries {
	if b.runs[id] == nil {
		if b.runs == nil || len(b.runs) >= maxRuns { // the map may have runs that the state has forgotten
			b.runs = map[run.ID]*breakSeries{}
		}
		b.runs[id] = &breakSeries{}
	}
	return b.runs[id]
}

// recordStep notes that a member has done a step, which ends the series.
func (b *breakdowns) recordStep(id run.ID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.seriesOf(id)
	s.length = 0
	s.blame = nil
}

// recordBreak notes that a generation has broken. waitsFor maps each waiting worker to the worker that it waited for. recordBreak
// returns the length of the series, or 0 if this generation has been reported before.
func (b *breakdowns) recordBreak(id run.ID, gen run.Generation, waitsFor map[string]string, now time.Time) (length int, timeToExclude bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.seriesOf(id)
	if gen == s.lastGeneration && s.length > 0 { // every member reports the same generation
		return 0, false
	}
	if s.length == 0 {
		s.since = now
		s.blame = map[string]int{}
	}
	s.lastGeneration = gen
	s.length++
	for waiting, awaited := range waitsFor { // either awaited sends nothing, or waiting receives nothing
		s.blame[waiting]++
		s.blame[awaited]++
	}
	return s.length, s.length >= enoughBroken && now.Sub(s.since) >= enoughTime
}

// mostBlamed returns the worker with the most blame, and the last such worker in a tie.
func (b *breakdowns) mostBlamed(id run.ID, workers []string) (worst string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	blame := b.seriesOf(id).blame
	for _, w := range workers {
		if blame[w] >= blame[worst] {
			worst = w
		}
	}
	return worst
}
