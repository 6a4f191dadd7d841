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
	group      *api.Client
	id         string
	number     int   // identifies the run in the URLs of its images
	receivedAt int64 // Board.clock at the run's last message
	history    history.Run
	samples    []sample     // the newest first
	members    []api.Member // the workers of the last plan
	// losses has the workers that have left the run before its end.
	losses   []Loss
	finished bool // the last plan says that the run is finished
}

// sample has the sample neighbours of one evaluation.
type sample struct {
	*history.Neighbours
	receivedAt int64 // Board.clock when it came
	bytes      int   // the size of its message
}

// receive handles a message that a group has published. It ignores one that cannot be decoded, which comes from another version of
// the program.
func (b *Board) receive(group *api.Client, news string, data []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch news {
	// The course is the run's whole history so far.
	case api.NewsCourse:
		var c history.Run
		if json.Unmarshal(data, &c) == nil {
			b.touch(group, c.Run).history = c
		}
	case api.NewsPlan:
		if plan, err := api.Decode[api.Plan](data); err == nil {
			b.touch(group, string(plan.Run)).takePlan(plan)
		}
	case api.NewsNeighbours:
		var n struct {
			Run string
			history.Neighbours
		}
		if json.Unmarshal(data, &n) == nil {
			e := b.touch(group, n.Run)
			// A sample replaces those of its own and of later steps, which the run has lost and is repeating.
			e.samples = slices.DeleteFunc(e.samples, func(s sample) bool { return s.Step >= n.Step })
			e.samples = slices.Insert(e.samples, 0, sample{&n.Neighbours, e.receivedAt, len(data)})
			e.samples = slices.Delete(e.samples, min(len(e.samples), samplesKept), len(e.samples))
			b.forgetOldSamples()
		}
	}
}

// The callers of touch, find and forgetOldSamples hold mu.

// touch is like find, and also records that the run has just published a message.
func (b *Board) touch(group *api.Client, id string) *entry {
	e := b.find(group, id)
	b.clock++
	e.receivedAt = b.clock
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
		oldest := slices.MinFunc(b.runs, func(x, y *entry) int { return cmp.Compare(x.receivedAt, y.receivedAt) })
		b.runs = slices.DeleteFunc(b.runs, func(e *entry) bool { return e == oldest })
	}
	b.clock++
	e := &entry{group: group, id: id, number: b.runsSeen, receivedAt: b.clock}
	b.runsSeen++
	b.runs = append(b.runs, e)
	return e
}

// forgetOldSamples keeps the samples within sampleBytes.
func (b *Board) forgetOldSamples() {
	for {
		var oldest *entry
		var receivedAt int64
		bytes := 0
		for _, e := range b.runs {
			for _, s := range e.samples {
				bytes += s.bytes
				if oldest == nil || s.receivedAt < receivedAt {
					oldest, receivedAt = e, s.receivedAt
				}
			}
		}
		if bytes <= sampleBytes {
			return
		}
		oldest.samples = slices.DeleteFunc(oldest.samples, func(s sample) bool { return s.receivedAt == receivedAt })
	}
}

// forgetRemoved drops the runs that their coordinators no longer have. askedAt is the value of Board.clock before the coordinators
// were asked: a run with a later message may be newer than their answer.
func (b *Board) forgetRemoved(statuses map[*api.Client]api.Status, askedAt int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runs = slices.DeleteFunc(b.runs, func(e *entry) bool {
		s, answered := statuses[e.group]
		return answered && e.receivedAt <= askedAt && !slices.ContainsFunc(s.Runs, func(r api.RunStatus) bool { return string(r.Run) == e.id })
	})
}
