package watch

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/results/history"
)

// This file has the memory of a Board (board.go), which serves the dashboard: an entry for each run, made from the messages that the
// run's group of coordinators has published. Board.clock is a counter, and no time. It rises with each message and each new entry.
// Sample neighbours are a few queries of an evaluation, with their nearest neighbours.

// A coordinator's board lives for months, so beyond these bounds it forgets its oldest data.
const (
	runsKept       = 300      // a few more than the coordinators keep; a history has at most about 50 kB
	samplesKept    = 10       // evaluations of one run whose sample neighbours are kept
	maxSampleBytes = 16 << 20 // total size of the samples of all runs, as they were sent
)

// entry is what the board knows of one run. Runs of different groups may share an id.
type entry struct {
	group      *api.Client  // the client of the run's group, which also identifies that group
	id         string       // the run's id
	number     int          // identifies the run in the URLs of its images
	receivedAt int64        // Board.clock at the run's last message
	history    history.Run  // the curves and scores, from the last message that had them
	samples    []sample     // the newest first
	members    []api.Member // the workers of the last plan
	// lostWorkers has the workers that have left the run before its end.
	lostWorkers []Loss
	finished    bool // the last plan says that the run is finished
}

// sample has the sample neighbours of one evaluation.
type sample struct {
	*history.Neighbours
	receivedAt int64 // Board.clock when it came
	bytes      int   // the size of its message
}

// receive handles a message that a group has published, whose kind is one of the constants api.News. It ignores a message that cannot
// be decoded, which comes from another version of the program.
func (b *Board) receive(group *api.Client, newsKind string, data []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch newsKind {
	// The course is the run's whole history so far.
	case api.NewsCourse:
		var course history.Run
		if json.Unmarshal(data, &course) == nil {
			b.touch(group, course.Run).history = course
		}
	case api.NewsPlan:
		if plan, err := api.Decode[api.Plan](data); err == nil {
			b.touch(group, string(plan.Run)).takePlan(plan) // This notes the workers that the plan no longer has.
		}
	case api.NewsNeighbours:
		var published struct {
			Run string
			history.Neighbours
		}
		if json.Unmarshal(data, &published) == nil {
			e := b.touch(group, published.Run)
			// A sample replaces those of its own and of later steps, which the run has lost and is repeating.
			e.samples = slices.DeleteFunc(e.samples, func(s sample) bool { return s.Step >= published.Step })
			e.samples = slices.Insert(e.samples, 0, sample{&published.Neighbours, e.receivedAt, len(data)})
			e.samples = slices.Delete(e.samples, min(len(e.samples), samplesKept), len(e.samples))
			b.forgetOldSamples()
		}
	}
}

// The callers of touch, findOrCreate and forgetOldSamples hold Board.mu.

// touch is like findOrCreate, and also records that the run has just published a message.
func (b *Board) touch(group *api.Client, id string) *entry {
	e := b.findOrCreate(group, id)
	b.clock++
	e.receivedAt = b.clock
	return e
}

// findOrCreate returns the entry of a run, and creates it if there is none. At the limit of runs, it first forgets the one that has
// been silent longest.
func (b *Board) findOrCreate(group *api.Client, id string) *entry {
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

// forgetOldSamples drops the oldest sample of any run, again and again, until all samples fit into maxSampleBytes.
func (b *Board) forgetOldSamples() {
	for {
		var ownerOfOldest *entry
		var oldestAt int64
		totalBytes := 0
		for _, e := range b.runs {
			for _, s := range e.samples {
				totalBytes += s.bytes
				if ownerOfOldest == nil || s.receivedAt < oldestAt {
					ownerOfOldest, oldestAt = e, s.receivedAt
				}
			}
		}
		if totalBytes <= maxSampleBytes {
			return
		}
		ownerOfOldest.samples = slices.DeleteFunc(ownerOfOldest.samples, func(s sample) bool { return s.receivedAt == oldestAt })
	}
}

// forgetRemoved drops the runs that their coordinators no longer have. statuses has the answer of each group that has given
// one. askedAt is the value of Board.clock before the coordinators were asked: a run with a later message may be newer than
// their answer.
func (b *Board) forgetRemoved(statuses map[*api.Client]api.Status, askedAt int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runs = slices.DeleteFunc(b.runs, func(e *entry) bool {
		s, answered := statuses[e.group]
		return answered && e.receivedAt <= askedAt && !slices.ContainsFunc(s.Runs, func(r api.RunStatus) bool { return string(r.Run) == e.id })
	})
}
