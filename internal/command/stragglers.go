package command

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/metrixml/metrix/coordinator/api"
)

// The workers of a run exchange their data in a ring, in the order of their ranks. Each computes some shards, the equal parts of a batch.
// Workers of equal speed wait too: for the network and, if the shards do not divide evenly, for workers with more shards.
// The functions here therefore report only a wait that is longer than these causes explain.
const (
	longWait     = 0.2 // share of a step from which an unexplained wait is reported
	leastSeconds = 10  // seconds of steps that a worker must have timed; the first steps also compile and connect
)

// timedRing returns the members that have a rank, in rank order. It returns nil unless there are several such members, and all
// have timed enough steps.
func timedRing(members []api.MemberStatus) []api.MemberStatus {
	ring := slices.DeleteFunc(slices.Clone(members), func(m api.MemberStatus) bool { return m.Rank == api.NoRank })
	untimed := func(m api.MemberStatus) bool { return stepSeconds(m) < leastSeconds }
	if len(ring) < 2 || slices.ContainsFunc(ring, untimed) {
		return nil
	}
	return ring
}

// slowest returns the name of a straggler, or "". The straggler is the worker that waits least. It is named only if the others wait
// long for it, and would not if it computed a shard as fast as they do.
func slowest(members []api.MemberStatus) string {
	ring := timedRing(members)
	if ring == nil {
		return ""
	}
	slices.SortStableFunc(ring, func(a, b api.MemberStatus) int { return cmp.Compare(waiting(a), waiting(b)) })
	slow, others := ring[0], ring[1:]
	var computingPerShard []float64
	for _, m := range others {
		computingPerShard = append(computingPerShard, (1-waiting(m))/float64(m.Shards.Count))
	}
	// 1-waiting is the share of a step in which a worker computes. expected is that share for slow's shards at the others' usual speed.
	expected := median(computingPerShard) * float64(slow.Shards.Count)
	longestWait := waiting(others[len(others)-1])
	computesSlowly := 1-waiting(slow)-expected > longWait
	othersWait := longestWait-waiting(slow) > longWait
	if computesSlowly && othersWait {
		return slow.Worker
	}
	return ""
}

// slowLink describes the link between two ranks at which the ring waits much longer than elsewhere, or returns "". Each rank waits for
// the rank before it.
func slowLink(members []api.MemberStatus) string {
	ring := timedRing(members)
	if ring == nil {
		return ""
	}
	mostShards := 0
	for _, m := range ring {
		mostShards = max(mostShards, m.Shards.Count)
	}
	// Late is the share of its time that a rank waits for the rank before it. excessWaits has what remains without the wait that follows from
	// having fewer shards than others.
	var excessWaits, waits []float64
	for _, m := range ring {
		idle := 1 - float64(m.Shards.Count)/float64(mostShards)
		excessWaits = append(excessWaits, m.Progress.Late-idle)
		waits = append(waits, m.Progress.Late)
	}
	at := slices.Index(excessWaits, slices.Max(excessWaits))
	if excessWaits[at]-median(slices.Delete(waits, at, at+1)) <= longWait {
		return ""
	}
	before := ring[(at+len(ring)-1)%len(ring)]
	return fmt.Sprintf("the ring waits most between rank %d (%s) and rank %d (%s): %.0f %% of the time", before.Rank, before.Worker, ring[at].Rank, ring[at].Worker, 100*ring[at].Progress.Late)
}

// median returns the upper median of at least one value.
func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// waiting returns the share of a worker's step time that goes into communication. Most of that is waiting for slower workers.
func waiting(m api.MemberStatus) float64 {
	phases := m.Progress.Phases
	return (phases["gather"] + phases["scatter"] + phases["reduce"]) / max(stepSeconds(m), 1e-9)
}

// stepSeconds is the time of a worker's steps in this generation, that is, since the ranks and shards were last assigned.
func stepSeconds(m api.MemberStatus) (total float64) {
	for _, seconds := range m.Progress.Phases {
		total += seconds
	}
	return total
}
