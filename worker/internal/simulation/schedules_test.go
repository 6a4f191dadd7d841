package simulation

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/storage/simstore"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/worker"
)

// incident is the worker that a fault meets, and how long it lasts.
type incident struct {
	*schedule
	worker *member
	lasts  time.Duration
}

// cost is for how long a fault may keep the workers from their steps.
type cost int

const (
	free       cost = iota
	recovering      // for the time of recovery
	lasting         // until it ends, and then for the time of recovery
)

// recovery covers a lease, a reconnection, the watchdog and the backoff of a host.
const recovery = 10 * time.Second

var faults = []struct {
	name   string
	cost   cost
	happen func(incident)
}{
	{"join", free, func(i incident) { i.hire() }},
	{"store down", free, func(i incident) { i.store.Fail(simstore.Unavailable, 3*i.lasts) }},
	{"store silent", free, func(i incident) { i.store.Fail(simstore.Silent, 2*i.lasts) }},
	{"store slow", free, func(i incident) { i.store.Fail(simstore.Slow, 2*i.lasts) }},
	{"answers of the store lost", free, func(i incident) { i.worker.store.Fail(simstore.Unanswered, i.lasts) }},
	{"store down for one", free, func(i incident) { i.worker.store.Fail(simstore.Unavailable, 3*i.lasts) }},
	{"share full", free, func(i incident) { i.share.full.extend(i.lasts) }},
	{"share full for one", free, func(i incident) { i.worker.mount.full.extend(3 * i.lasts) }},
	{"share slow", lasting, func(i incident) { i.share.slow.extend(i.lasts) }}, // a checkpoint of the recipe waits for the last
	{"share stalled", lasting, func(i incident) { i.share.stalled.extend(i.lasts) }},
	{"share stalled for one", lasting, func(i incident) { i.worker.mount.stalled.extend(i.lasts) }},
	{"kill", recovering, func(i incident) { i.worker.kill() }},
	{"vanish", recovering, func(i incident) { i.worker.vanish() }},
	{"terminate", recovering, func(i incident) { i.worker.terminate() }},
	{"reset", recovering, func(i incident) { i.worker.reset() }},
	{"kill all", recovering, func(i incident) { i.toAll((*member).kill) }},
	{"terminate all", recovering, func(i incident) { i.toAll((*member).terminate) }},
	{"NATS restart", recovering, func(i incident) { i.broker.reset() }},
	{"partition", lasting, func(i incident) { i.worker.cut.extend(i.lasts) }},
	{"freeze", lasting, func(i incident) { i.worker.freeze(i.lasts) }},
	{"partition, then terminate", lasting, func(i incident) {
		i.worker.cut.extend(i.lasts + time.Second)
		time.AfterFunc(i.lasts, i.worker.terminate)
	}},
	{"NATS silent", lasting, func(i incident) { i.broker.cut.extend(i.lasts) }},
	{"leader partition", lasting, func(i incident) { i.nodes[i.leader()].cut.extend(i.lasts) }},
	{"Raft disks slow", lasting, incident.slowRaftDisks},
	{"leader's disk stalled", lasting, func(i incident) { i.nodes[i.leader()].raftDisk.Stall(i.lasts) }},
	{"leader's disk full", lasting, func(i incident) { i.nodes[i.leader()].raftDisk.Fill(i.lasts) }},
	{"leader kill", lasting, func(i incident) {
		i.killNode(i.leader())
		i.noRestart.extend(i.lasts)
	}},
}

func (c *cluster) toAll(do func(*member)) {
	for _, w := range c.alive() {
		do(w)
	}
}

// schedule injects overlapping faults at any time, and replaces lost processes as Kubernetes would.
type schedule struct {
	*cluster
	wanted    int   // workers
	lastStep  int   // which early stopping may bring forward
	noRestart until // dead coordinators are not restarted before this time
	noHire    until
	excused   until // the workers need not make steps before this time
}

func (s *schedule) leader() int {
	return max(0, slices.IndexFunc(s.nodes, func(n *node) bool { return !n.dead.Load() && n.Leading() }))
}

// over reports whether a worker has seen the end of the run.
func (s *schedule) over() bool {
	return slices.ContainsFunc(s.all(), func(w *member) bool { return w.ended.Load() && (w.err == nil || errors.Is(w.err, api.ErrRunOver)) })
}

// supervise restarts what is missing, and reports whether all workers are done.
func (s *schedule) supervise() bool {
	for i, n := range s.nodes {
		if n.dead.Load() && s.noRestart.left() == 0 && s.broker.cut.left() == 0 {
			s.startNode(i)
		}
	}
	if !s.over() && len(s.alive()) < s.wanted && s.noHire.left() == 0 {
		s.hire()
		s.noHire.extend(time.Second)
	}
	s.requireProgress()
	return s.over() && s.allEnded()
}

// requireProgress fails if a living worker has the latest state, and yet no step ends.
func (s *schedule) requireProgress() {
	reached := int64(s.reached())
	hasState := func(w *member) bool { return w.step.Load() == reached }
	if reached == 0 || reached == int64(s.lastStep) || !slices.ContainsFunc(s.alive(), hasState) {
		return
	}
	// One worker may have to do a step and an evaluation alone, and to repeat them if rank 0 yields.
	usual := time.Duration(s.recipe.Batch.Shards)*s.shard + time.Duration(len(s.data.Test.Images))*s.image
	if stalled := min(time.Since(s.course().stepped), s.excused.since()); stalled > 2*usual+2*time.Second {
		s.t.Fatalf("no step has ended for %v after step %d, and no fault explains it", stalled, reached)
	}
}

// between draws a time whose logarithm is uniform.
func between(r *random.Rand, lo, hi time.Duration) time.Duration {
	return time.Duration(float64(lo) * math.Pow(float64(hi)/float64(lo), r.Float64())).Round(time.Millisecond)
}

// inject draws from a few kinds of faults, so that rare combinations of them are frequent in some schedules. Half of them meet rank 0.
func (s *schedule) inject(r *random.Rand, most int) (injected int) {
	kinds := r.Perm(len(faults))[:2+r.IntN(5)]
	for range most {
		fault := faults[kinds[r.IntN(len(kinds))]]
		i := incident{schedule: s, lasts: between(r, 500*time.Millisecond, 20*time.Second)}
		pick, first := r.IntN(1<<20), r.IntN(2) == 0
		if within(between(r, s.shard/2, 30*s.shard), s.supervise) || s.over() {
			break
		}
		alive := s.alive()
		if len(alive) == 0 {
			continue
		}
		i.worker = s.ofRank(0)
		if !first || i.worker == nil {
			i.worker = alive[pick%len(alive)]
		}
		s.trace("FAULT %s, %s, %v", fault.name, i.worker.name, i.lasts)
		fault.happen(i)
		injected++
		switch fault.cost {
		case recovering:
			s.excused.extend(recovery)
		case lasting:
			s.excused.extend(i.lasts + recovery)
		}
	}
	return injected
}

// requireCleanExits fails if a worker has ended with an error. One that starts may refuse a store that is down.
func (s *schedule) requireCleanExits() {
	for _, w := range s.all() {
		if w.rank.Load() >= 0 && !w.dead.Load() && !errors.Is(w.err, worker.ErrStopped) && !errors.Is(w.err, api.ErrRunOver) {
			require.NoError(s.t, w.err, w.name)
		}
	}
}

func randomSetup(r *random.Rand, set []string) setup {
	return setup{
		seed: r.Uint64(), set: set, replicated: r.IntN(3) == 0, direct: r.IntN(2) == 0,
		service: []simstore.Service{{}, simstore.Amazon(), simstore.Google()}[r.IntN(3)],
		shard:   between(r, 100*time.Millisecond, 500*time.Millisecond), image: 20 * time.Millisecond,
		transfer: between(r, 20*time.Millisecond, 2*time.Second), checkpointEvery: time.Duration(r.IntN(2)) * 5 * time.Second,
		shareLatency: between(r, time.Millisecond, 50*time.Millisecond), earlierLog: r.IntN(2) * 130 << 10,
	}
}

func TestSchedules(t *testing.T) {
	seeds := 50
	switch {
	case testing.Short():
		seeds = 3
	case os.Getenv("METRIX_CHAOS_SEEDS") != "":
		seeds = 100 // percent of those
	}
	data, injected := images(t, 8, 4), 0
	wanted := map[uint64][]string{} // outcomes, by the kind of recipe
	testenv.Seeds(t, seeds, func(t *testing.T, seed uint64) {
		r, kind := random.Of(seed, random.Test), seed%5
		set := []string{fmt.Sprint("seed=", kind), "train.eval_every_steps=6", fmt.Sprint("train.checkpoint_every_steps=", kind%2*4)}
		if kind == 4 {
			set = append(set, "train.patience=2", "optimizer.lr=1e-12", "optimizer.ema_decay=0.9")
		}
		if wanted[kind] == nil {
			wanted[kind] = undisturbed(t, data, set)
		}
		simulate(t, data, randomSetup(r, set), func(c *cluster) {
			s := &schedule{cluster: c, lastStep: stepsIn(wanted[kind]), wanted: 1 + r.IntN(4)}
			for range s.wanted {
				s.hire()
			}
			injected += s.inject(r, 12)
			s.await("the end of the run", s.supervise)
			s.requireCleanExits()
			require.Equal(c.t, wanted[kind], c.outcome())
		})
	})
	t.Logf("%d faults", injected)
}
