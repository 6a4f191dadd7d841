package watch

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/history"
)

// A coordinator's board lives for months, so beyond these bounds it forgets its oldest data.
const (
	runsKept    = 300      // a few more than the coordinators keep; a history has at most about 50 kB
	samplesKept = 10       // evaluations of one run whose sample neighbours are kept
	sampleBytes = 16 << 20 // total size of the samples of all runs, as they were sent
)

// entry is what the board knows of one run. Runs of different groups may share an id.
type entry struct {
	group   *api.Client
	id      string
	number  int   // identifies the run in the URLs of its images
	heard   int64 // Board.heard at the run's last message
	history history.Run
	samples []sample     // the newest first
	members []api.Member // the workers of the last plan
	// losses has the workers that have left the run before its end.
	losses   []Loss
	finished bool // the last plan says that the run is finished
}

type sample struct {
	*history.Neighbours
	heard int64
	bytes int
}

// hear handles a message that a group has published. It ignores one that cannot be decoded, which comes from another version of
// the program.
func (b *Board) hear(group *api.Client, news string, data []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch news {
	// The course is the run's whole history so far.
	case api.NewsCourse:
		var c history.Run
		if json.Unmarshal(data, &c) == nil {
			b.hearOf(group, c.Run).history = c
		}
	case api.NewsPlan:
		if plan, err := api.Decode[api.Plan](data); err == nil {
			b.hearOf(group, string(plan.Run)).takePlan(plan)
		}
	case api.NewsNeighbours:
		var n struct {
			Run string
			history.Neighbours
		}
		if json.Unmarshal(data, &n) == nil {
			e := b.hearOf(group, n.Run)
			// A sample replaces those of its own and of later steps, which the run has lost and is repeating.
			e.samples = slices.DeleteFunc(e.samples, func(s sample) bool { return s.Step >= n.Step })
			e.samples = slices.Insert(e.samples, 0, sample{&n.Neighbours, e.heard, len(data)})
			e.samples = slices.Delete(e.samples, min(len(e.samples), samplesKept), len(e.samples))
			b.forgetOldSamples()
		}
	}
}

// The callers of hearOf, find and forgetOldSamples hold mu.

// hearOf is like find, and also records that the run has just published a message.
func (b *Board) hearOf(group *api.Client, id string) *entry {
	e := b.find(group, id)
	b.heard++
	e.heard = b.heard
	return e
}

// find returns the entry of a run, and creates it if there is none.
func (b *Board) find(group *api.Client, id string) *entry {
	for _, e := range b.runs {
		if e.group == group && e.id == id {
			return e
		}
	}
	if len(b.runs) >= runsKept {
		oldest := slices.MinFunc(b.runs, func(x, y *entry) int { return cmp.Compare(x.heard, y.heard) })
		b.runs = slices.DeleteFunc(b.runs, func(e *entry) bool { return e == oldest })
	}
	b.heard++
	e := &entry{group: group, id: id, number: b.runsSeen, heard: b.heard}
	b.runsSeen++
	b.runs = append(b.runs, e)
	return e
}

// forgetOldSamples keeps the samples within sampleBytes.
func (b *Board) forgetOldSamples() {
	for {
		var oldest *entry
		var heard int64
		bytes := 0
		for _, e := range b.runs {
			for _, s := range e.samples {
				bytes += s.bytes
				if oldest == nil || s.heard < heard {
					oldest, heard = e, s.heard
				}
			}
		}
		if bytes <= sampleBytes {
			return
		}
		oldest.samples = slices.DeleteFunc(oldest.samples, func(s sample) bool { return s.heard == heard })
	}
}

// forgetRemoved drops the runs that their coordinators no longer have. asked is the value of Board.heard before the coordinators
// were asked: a run with a later message may be newer than their answer.
func (b *Board) forgetRemoved(known map[*api.Client]api.Status, asked int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runs = slices.DeleteFunc(b.runs, func(e *entry) bool {
		s, answered := known[e.group]
		return answered && e.heard <= asked && !slices.ContainsFunc(s.Runs, func(r api.RunStatus) bool { return string(r.Run) == e.id })
	})
}
