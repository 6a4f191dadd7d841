package simulation

import (
	"fmt"
	"os"
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/storage/simstore"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/worker"
)

// sharded is a recipe with so many shards, which never ends unless further settings say so.
func sharded(shards int, set ...string) []string {
	return append([]string{"train.steps=100000", "mix.level=none", fmt.Sprint("batch.classes=", shards), fmt.Sprint("batch.shards=", shards)}, set...)
}

// begin starts the workers that the run waits for, and waits for a step.
func (c *cluster) begin(step int) {
	for range c.minWorkers {
		c.hire()
	}
	c.await("the first steps", func() bool { return c.reached() >= step })
}

// awaitStep waits for a new step of all living workers.
func (c *cluster) awaitStep() {
	from := c.reached()
	c.await("a step of all workers", func() bool { return c.reached() > from && c.course().world == len(c.alive()) })
}

// longestPause is the most time between two steps.
func (c *cluster) longestPause() (longest time.Duration) {
	steps := c.course().steps
	for i := 1; i < len(steps); i++ {
		longest = max(longest, steps[i].Sub(steps[i-1]))
	}
	return longest
}

// skipIfShort leaves the long scenarios to the pass without the race detector.
func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates many minutes or many workers")
	}
}

// Checkpoints are due throughout an outage of five minutes, and a spare has to replace rank 0.
func TestTrainingContinuesWithoutTheStore(t *testing.T) {
	skipIfShort(t)
	const outage = 5 * time.Minute
	s := setup{set: sharded(4), minWorkers: 4, service: simstore.Amazon(), shard: 2 * time.Second, checkpointEvery: 30 * time.Second}
	for _, fault := range []simstore.Fault{simstore.Unavailable, simstore.Silent} {
		simulate(t, images(t, 4, 2), s, func(c *cluster) {
			c.begin(20)
			c.hire()
			elapse(5 * time.Second)
			before := c.course()
			c.store.Fail(fault, outage)
			elapse(outage / 2)
			c.ofRank(0).kill()
			elapse(outage / 2)
			reached := c.reached()
			percent := 100 * (reached - len(before.steps)) / int(outage/s.shard)
			t.Logf("%d %% of the usual steps", percent)
			require.GreaterOrEqual(c.t, percent, 95)
			elapse(time.Minute)
			require.Equal(c.t, before.rings+1, c.course().rings, "no rank 0 yields")
			require.GreaterOrEqual(c.t, c.saved(), reached)
		})
	}
}

func TestRank0YieldsToAWorkerThatCanWrite(t *testing.T) {
	s := setup{set: sharded(4), minWorkers: 4, service: simstore.Amazon(), shard: 2 * time.Second, checkpointEvery: 10 * time.Second}
	simulate(t, images(t, 4, 2), s, func(c *cluster) {
		c.begin(1)
		first, heir := c.ofRank(0), c.ofRank(2)
		first.store.Fail(simstore.Unavailable, forever)
		c.ofRank(1).store.Fail(simstore.Unavailable, forever)
		c.await("another rank 0", func() bool { return first.rank.Load() != 0 })
		require.Same(c.t, heir, c.ofRank(0))
		elapse(15 * time.Second)
		require.Positive(c.t, c.saved())
	})
}

// Steps and evaluations take up to 16 seconds, and a worker joins every 7. The engines do no more work than without joins.
func TestJoinsAndTimedCheckpointsDiscardNoWork(t *testing.T) {
	skipIfShort(t)
	data := images(t, 16, 8)
	s := setup{set: sharded(16, "train.steps=16", "train.eval_every_steps=3"), minWorkers: 2, direct: true}
	var shards, evaluated int64
	simulate(t, data, s, func(c *cluster) {
		c.begin(0)
		c.await("the end of the run", c.allEnded)
		shards, evaluated = c.work.shards.Load(), c.work.evaluated.Load()
	})
	s.shard = 2 * time.Second
	s.image = time.Second
	s.checkpointEvery = 5 * time.Second
	simulate(t, data, s, func(c *cluster) {
		c.begin(0)
		for range 10 {
			elapse(7 * time.Second)
			c.hire()
		}
		elapse(time.Second) // the coordinator waits for further joins
		reached := c.reached()
		c.awaitStep()
		require.LessOrEqual(c.t, c.reached(), reached+2, "the last one takes part in the step after the current one")
		c.await("the end of the run", c.allEnded)
		require.Equal(c.t, shards, c.work.shards.Load())
		require.Equal(c.t, evaluated, c.work.evaluated.Load())
	})
}

// Short steps have fewer votes, and still admit a newcomer, survive rank 0 and get timed checkpoints.
func TestShortStepsSkipVotes(t *testing.T) {
	testenv.Long(t)
	data, set := images(t, 4, 2), sharded(4, "train.steps=150", "train.eval_every_steps=67")
	want := undisturbed(t, data, set)
	simulate(t, data, setup{set: set, minWorkers: 2, shard: 10 * time.Millisecond, checkpointEvery: time.Second}, func(c *cluster) {
		c.begin(60)
		require.Positive(c.t, c.saved())
		records, err := rundir.ReadJournal(c.output())
		require.NoError(c.t, err)
		require.Less(c.t, records[31].SentFrames, records[10].SentFrames)
		c.hire()
		c.awaitStep()
		c.ofRank(0).kill()
		c.await("the end of the run", c.allEnded)
		require.Equal(c.t, want, c.outcome())
	})
}

// A step takes eight minutes, which is longer than any timeout of the worker that waits for its end.
func TestANewcomerWaitsForAVeryLongStep(t *testing.T) {
	skipIfShort(t)
	simulate(t, images(t, 8, 2), setup{set: sharded(8), minWorkers: 2, direct: true, shard: 2 * time.Minute}, func(c *cluster) {
		c.begin(0)
		elapse(10 * time.Second)
		newcomer := c.hire()
		elapse(8 * time.Minute)
		require.Equal(c.t, 1, c.reached())
		require.True(c.t, newcomer.runs())
		require.Equal(c.t, 2, c.course().rings)
	})
}

// A checkpoint takes 30 seconds each way, and one is nearly always on its way.
func TestReplacingRank0WaitsForNoCheckpoint(t *testing.T) {
	skipIfShort(t)
	s := setup{set: sharded(4), minWorkers: 4, service: simstore.Amazon(), shard: time.Second, transfer: 10 * time.Second, checkpointEvery: 20 * time.Second}
	simulate(t, images(t, 4, 2), s, func(c *cluster) {
		c.begin(3)
		for range 3 {
			c.ofRank(0).terminate()
			elapse(10 * time.Second)
			c.hire()
			elapse(30 * time.Second)
		}
		c.awaitStep()
		t.Logf("the longest time between two steps is %v", c.longestPause())
		require.Less(c.t, c.longestPause(), 5*time.Second)
		require.Zero(c.t, c.downloads.Load())

		c.toAll((*member).kill)
		elapse(time.Minute)
		c.begin(c.reached() + 1)
		require.EqualValues(c.t, 1, c.downloads.Load(), "one worker loads for all")
	})
}

// withSlowDownload runs a scenario from the time at which the only worker is cut off, and a newcomer has begun a download of a minute.
func withSlowDownload(t *testing.T, scenario func(c *cluster, former, newcomer *member)) {
	s := setup{
		set: sharded(8, "train.checkpoint_every_steps=2"), minWorkers: 1, service: simstore.Amazon(),
		shard: 250 * time.Millisecond, transfer: 20 * time.Second,
	}
	simulate(t, images(t, 8, 2), s, func(c *cluster) {
		c.begin(50)
		require.Positive(c.t, c.saved())
		former := c.ofRank(0)
		former.freeze(15 * time.Second)
		elapse(5 * time.Second)
		newcomer := c.hire()
		elapse(5 * time.Second)
		require.Same(c.t, newcomer, c.ofRank(0))
		scenario(c, former, newcomer)
	})
}

func TestAWorkerWithTheStateWaitsForNoDownload(t *testing.T) {
	withSlowDownload(t, func(c *cluster, _, newcomer *member) {
		elapse(5*time.Second + recovery)
		require.Greater(c.t, newcomer.step.Load(), int64(50))
	})
}

func TestJoinsAndLeavesRestartNoDownload(t *testing.T) {
	withSlowDownload(t, func(c *cluster, former, newcomer *member) {
		former.kill()
		for range 4 {
			w := c.hire()
			elapse(6 * time.Second)
			w.kill()
			elapse(6 * time.Second)
		}
		elapse(15 * time.Second)
		require.Positive(c.t, newcomer.step.Load())
	})
}

func TestAWorkerStopsAtOnceDuringADownload(t *testing.T) {
	withSlowDownload(t, func(c *cluster, _, newcomer *member) {
		newcomer.terminate()
		elapse(time.Second)
		require.True(c.t, newcomer.ended.Load())
		require.ErrorIs(c.t, newcomer.err, worker.ErrStopped)
	})
}

// Rank 0 is cut off, the other worker finishes the run, and then rank 0 gets SIGTERM. In a bucket, it also has an upload in flight.
func TestAFormerRank0LeavesAFinishedRunAlone(t *testing.T) {
	data, set := images(t, 8, 4), []string{"train.eval_every_steps=6"}
	want := undisturbed(t, data, set)
	for _, service := range []simstore.Service{{}, simstore.Amazon(), simstore.Google()} {
		simulate(t, data, setup{set: set, minWorkers: 2, service: service, shard: 200 * time.Millisecond}, func(c *cluster) {
			c.store.Delay = func(r simstore.Request) time.Duration {
				if r.Changes() && path.Base(r.Name) == "steps.jsonl" && c.reached() == 6 {
					return time.Minute
				}
				return 0
			}
			c.begin(8)
			former, other := c.ofRank(0), c.ofRank(1)
			former.cut.extend(forever)
			c.await("the end of the run", other.ended.Load)
			elapse(time.Minute)
			former.terminate()
			c.await("the end of rank 0", c.allEnded)
			require.Equal(c.t, want, c.outcome())
		})
	}
}

// Nothing that the first worker writes arrives. The first evaluation is the best.
func TestANewcomerStoresWhatItsPredecessorCouldNot(t *testing.T) {
	data, set := images(t, 8, 4), []string{"train.eval_every_steps=6", "optimizer.lr=1e-12"}
	want := undisturbed(t, data, set)
	simulate(t, data, setup{set: set, minWorkers: 1, service: simstore.Amazon(), shard: 100 * time.Millisecond}, func(c *cluster) {
		c.begin(1)
		first := c.ofRank(0)
		first.store.Fail(simstore.Silent, forever)
		c.await("an evaluation", func() bool { return c.reached() > 6 })
		c.hire()
		c.awaitStep()
		first.kill()
		c.await("the end of the run", c.allEnded)
		require.Equal(c.t, want, c.outcome())
	})
}

func TestACheckpointRestoresTheLogAndTheScores(t *testing.T) {
	data, set := images(t, 8, 4), []string{"train.eval_every_steps=6"}
	want := undisturbed(t, data, set)
	simulate(t, data, setup{set: set, minWorkers: 1, shard: 100 * time.Millisecond}, func(c *cluster) {
		c.begin(20)
		c.toAll((*member).kill)
		elapse(10 * time.Second)
		require.NoError(c.t, os.Remove(rundir.JournalFile(c.sharedFolder())))
		c.hire()
		c.await("the end of the run", c.allEnded)
		require.Equal(c.t, want, c.outcome())
	})
}

// All workers get SIGTERM within three seconds, and have as much time as they need.
func TestPreemptionLosesNoStep(t *testing.T) {
	skipIfShort(t)
	data := images(t, 8, 2)
	for seed := range uint64(5) {
		r := random.Of(seed, random.Test)
		s := setup{
			seed: seed, set: sharded(4, "train.checkpoint_every_steps=12"), minWorkers: 2 + r.IntN(3), service: simstore.Google(),
			shard: time.Second, transfer: between(r, time.Second, 5*time.Second), earlierLog: 1 << 20,
		}
		simulate(t, data, s, func(c *cluster) {
			c.begin(10 + r.IntN(12))
			reached := c.reached()
			c.toAll(func(w *member) { time.AfterFunc(time.Duration(r.IntN(3000))*time.Millisecond, w.terminate) })
			c.await("the end of all workers", c.allEnded)
			require.GreaterOrEqual(c.t, c.saved(), reached)
			require.GreaterOrEqual(c.t, c.logged(), reached)
		})
	}
}

func TestAStoppedWorkerWhoseEngineHangsExits(t *testing.T) {
	simulate(t, images(t, 4, 2), setup{set: sharded(4), minWorkers: 1, shard: time.Second}, func(c *cluster) {
		c.begin(1)
		w := c.ofRank(0)
		w.frozen.extend(forever)
		elapse(5 * time.Second)
		w.terminate()
		c.await("its end", c.allEnded)
		require.ErrorContains(c.t, w.err, "hangs")
	})
}

// The workers get SIGTERM 5 ms apart. Only make chaos takes the time for 256.
func TestStoppingAllWorkersTakesLittleControlTraffic(t *testing.T) {
	skipIfShort(t)
	n, budget := 64, 3.0
	if os.Getenv("METRIX_CHAOS_SEEDS") != "" {
		n, budget = 256, 30
	}
	s := setup{set: sharded(n), replicated: true, minWorkers: n, service: simstore.Amazon(), shard: 500 * time.Millisecond, transfer: time.Second}
	simulate(t, images(t, n, 2), s, func(c *cluster) {
		for i := range n {
			c.start(fmt.Sprint("node", i/8))
		}
		c.await("steps", func() bool { return c.reached() >= 3 }) // so that the first leave is published at once
		before := c.controlBytes()
		c.toAll(func(w *member) {
			w.terminate()
			elapse(5 * time.Millisecond)
		})
		c.await("the end of all workers", c.allEnded)
		megabytes := float64(c.controlBytes()-before) / 1e6
		t.Logf("%d workers receive %.1f MB", n, megabytes)
		require.Less(c.t, megabytes, budget)
		require.Equal(c.t, c.reached(), c.saved())
	})
}
