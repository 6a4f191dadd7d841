package parts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/message/usererror"
	"github.com/metrixml/metrix/internal/numeric/random"
	"github.com/metrixml/metrix/internal/storage/bucket"
	"github.com/metrixml/metrix/internal/storage/disk"
	"github.com/metrixml/metrix/internal/storage/simstore"
	"github.com/metrixml/metrix/internal/testenv"
)

// Updates overlap, their tasks see three versions of the data, and faults strike mostly where results are published or deleted.
func TestSimulatedUpdatesLeaveAWholeResult(t *testing.T) {
	testenv.Seeds(t, 100, func(t *testing.T, seed uint64) {
		simulate(t, simstore.AnyService(seed), seed, func(w *world) {
			w.partTime = time.Second
			w.finishTime = time.Second
			calm := w.store.Disturb(w.Trace, seed, 40*time.Second, oddsOfFault)
			dice := random.Of(seed, 0, 2)
			for update := range 6 {
				w.startUpdate(dice, update)
				<-time.After(time.Duration(dice.IntN(20_000)) * time.Millisecond)
				w.read()
			}
			w.tasks.Wait()
			calm()

			w.failures = nil
			w.notes = nil
			last := w.job("a", 2)
			last.Anew = true
			took := w.run(last, 2, 0)
			require.Empty(w.t, w.failures)
			require.Less(w.t, took, 30*time.Second, "the marks of dead tasks cost 20 s")
			require.Equal(w.t, last.hash(), w.manifest.Job)
			if w.store.Conditions == simstore.Enforced || len(w.notes) == 0 {
				w.requireOnly(last)
			}
		})
	})
}

func oddsOfFault(r simstore.Request) int {
	e, _ := parseEntry(r.Name)
	switch {
	case r.Client == "reader":
		return 1 << 30
	case r.Changes() && r.Name == ManifestName:
		return 3
	case r.Verb == simstore.Delete && e.kind != markFile:
		return 8
	}
	return 150
}

func (w *world) startUpdate(dice *random.Rand, update int) {
	data, tasks, anew := dice.IntN(3), 1+dice.IntN(3), dice.IntN(4) == 0
	count := []int{tasks, tasks, Unknown}[dice.IntN(3)]
	for rank := range tasks {
		if dice.IntN(4) == 0 {
			data = dice.IntN(3)
		}
		j := w.job("abc"[data:data+1], 2+data/2)
		j.Anew = anew
		c := w.store.Client(fmt.Sprintf("task %d.%d", update, rank))
		terminate := w.start(c, j, Task{rank, count}, time.Duration(dice.IntN(2000))*time.Millisecond)
		if dice.IntN(10) == 0 {
			time.AfterFunc(time.Duration(dice.IntN(8000))*time.Millisecond, terminate)
		}
	}
}

// read checks that a reader finds a result once there is one.
func (w *world) read() {
	var exists bool
	w.locked(func() { exists = w.manifest != nil })
	w.tasks.Go(func() {
		folder, _ := Open(w.store.Client("reader").Context(w.t.Context()), simulatedAddress)
		_, err := folder.Manifest(w.t.Context())
		assert.True(w.t, !exists || err == nil || errors.Is(err, bucket.ErrAway), "a reader fails: %v", err)
	})
}

func onBothServices(t *testing.T, run func(*world)) {
	t.Run("Amazon", func(t *testing.T) { simulate(t, simstore.Amazon(), 1, run) })
	t.Run("Google", func(t *testing.T) { simulate(t, simstore.Google(), 1, run) })
}

func TestSimulatedJobsOf256Tasks(t *testing.T) {
	type size struct {
		parts  int
		spread time.Duration // the time over which the tasks' starts are spread
	}
	sizes := []size{{64, time.Second}}
	if os.Getenv("METRIX_CHAOS_SEEDS") != "" {
		sizes = append(sizes, size{64, 0}, size{64, 20 * time.Second}, size{1, 0}, size{2442, time.Second})
	}
	for _, s := range sizes {
		onBothServices(t, func(w *world) {
			w.partTime = 30 * time.Second
			w.finishTime = 15 * time.Second
			j := w.job("a", s.parts)
			lost := w.run(j, 256, s.spread) - time.Duration((s.parts+255)/256)*w.partTime - w.finishTime - s.spread
			w.t.Logf("%d parts written for %d, %v lost, %d throttled of %v", w.begun, s.parts, lost.Round(time.Second), w.throttled, w.requests)
			require.Empty(w.t, w.failures)
			require.LessOrEqual(w.t, w.begun, s.parts+6)
			require.Equal(w.t, 1, w.finishes)
			require.Less(w.t, lost, 20*time.Second)
			require.Less(w.t, w.requests[simstore.Delete], s.parts+2*256)
			w.requireOnly(j)
		})
	}
}

// One of the idle tasks takes over, 20 s after the last sign of life.
func TestSimulatedKillCostsOneStep(t *testing.T) {
	for _, at := range []time.Duration{10 * time.Second, 70 * time.Second} { // during the part, and during the finish
		onBothServices(t, func(w *world) {
			w.partTime = time.Minute
			w.finishTime = time.Minute
			j, start, victim := w.job("a", 1), time.Now(), w.store.Client("victim")
			w.start(victim, j, Task{0, 6}, 0)
			time.AfterFunc(at, victim.Kill)
			for rank := 1; rank < 6; rank++ {
				w.start(w.store.Client(fmt.Sprint(rank)), j, Task{rank, 6}, at-5*time.Second)
			}
			w.tasks.Wait()
			require.Len(w.t, w.failures, 1)
			require.Equal(w.t, 3, w.begun+w.finishes)
			require.Less(w.t, time.Since(start), 2*time.Minute+(10+30)*time.Second)
			w.requireOnly(j)
		})
	}
}

func TestSimulatedTaskThatHangsIsOvertaken(t *testing.T) {
	onBothServices(t, func(w *world) {
		w.padding = 8 << 20
		w.store.Delay = func(r simstore.Request) time.Duration {
			if r.Client == "a0" && r.Verb == simstore.Part {
				return time.Hour
			}
			return 0
		}
		j := w.job("a", 2)
		require.Less(w.t, w.run(j, 2, 0), hungTime+10*time.Second)
		require.Empty(w.t, w.failures)
		w.requireOnly(j)
	})
}

func TestSimulatedTasksLearnOfAFailedFinish(t *testing.T) {
	onBothServices(t, func(w *world) {
		j := w.job("a", 4)
		failing := j
		failing.Finish = func(ctx context.Context, f *Folder, m *Manifest) error {
			return cmp.Or(j.Finish(ctx, f, m), usererror.Mark(errors.New("no labels")))
		}
		w.run(failing, 4, 0)
		require.Equal(w.t, 1, w.finishes)
		for _, err := range w.failures {
			require.ErrorContains(w.t, err, "no labels")
			require.True(w.t, usererror.Is(err))
		}
		w.run(j, 3, 0)
		require.Len(w.t, w.failures, 4, "the next job tries again")
		w.requireOnly(j)
	})
}

func TestSimulatedCleanupFailsNoJob(t *testing.T) {
	simulate(t, simstore.Amazon(), 1, func(w *world) {
		c := w.store.Client("")
		c.MayNotDelete = true
		for _, data := range []string{"a", "b"} {
			w.start(c, w.job(data, 2), Task{0, 2}, 0)
			w.tasks.Wait()
		}
		require.Empty(w.t, w.failures)
		require.Contains(w.t, w.notes[len(w.notes)-1], "remain, such as sim://bucket/part-")
		w.run(w.job("b", 2), 1, 0)
		require.Equal(w.t, 4, w.begun)
		w.requireOnly(w.job("b", 2))
	})
}

// Without conditional writes, a late manifest arrives between another task's commit and its cleanup.
func TestSimulatedLateCommitKeepsItsParts(t *testing.T) {
	simulate(t, simstore.Google(), 1, func(w *world) {
		w.store.Delay = func(r simstore.Request) time.Duration {
			switch {
			case r.Client == "late" && r.Changes() && r.Name == ManifestName:
				return time.Minute
			case r.Client == "early" && r.Verb == simstore.Delete:
				return 2 * time.Minute
			}
			return 0
		}
		w.start(w.store.Client("late"), w.job("a", 1), Task{}, 0)
		w.start(w.store.Client("early"), w.job("b", 1), Task{}, 10*time.Second)
		w.tasks.Wait()
		require.Len(w.t, w.published, 2)
	})
}

// A repair publishes the same parts again. Its cleanup must not hit the repetition of an update that it has beaten.
func TestSimulatedRepairIsACommitOfItsOwn(t *testing.T) {
	simulate(t, simstore.Amazon(), 1, func(w *world) {
		w.run(w.job("a", 1), 1, 0)
		w.run(killedAt(w.job("b", 2), 1), 1, 0)
		removed := w.manifest.Parts
		w.manifest = nil
		folder, err := Open(w.store.Client("user").Context(w.t.Context()), simulatedAddress)
		require.NoError(w.t, err)
		require.NoError(w.t, folder.Remove(w.t.Context(), removed...))
		w.store.Delay = func(r simstore.Request) time.Duration {
			if r.Client == "repair" && r.Verb == simstore.Delete && !isIntent(r.Name) {
				return time.Minute
			}
			return 0
		}
		w.start(w.store.Client("repair"), w.job("a", 1), Task{}, 0)
		w.start(w.store.Client("update"), w.job("b", 2), Task{}, 10*time.Second)
		w.tasks.Wait()
		w.requireOnly(w.job("b", 2))
	})
}

func TestARivalThatStoppedBeforeItsRenameCannotCommit(t *testing.T) {
	folder := tempFolder(t)
	intent := folder.Address(plan{hashOf("rival"), 1}.newIntentName())
	require.NoError(t, os.WriteFile(intent, nil, 0o666))
	require.NoError(t, folder.commit(t.Context(), nil, &Manifest{ID: hashOf("winner")}))
	require.ErrorIs(t, disk.Replace(intent, folder.Address(ManifestName)), fs.ErrNotExist)
}

// A disk cannot be simulated, so these commits race in real time.
func TestOfRivalCommitsOnADiskOneWins(t *testing.T) {
	folder := tempFolder(t)
	require.NoError(t, os.WriteFile(folder.Address("_SUCCESS"), nil, 0o666))
	for round := range 20 {
		base, err := folder.Current(t.Context())
		require.NoError(t, err)
		var tasks, ready sync.WaitGroup
		var winners atomic.Int32
		ready.Add(4)
		for rival := range 4 {
			j := jobAt(folder.address, fmt.Sprint(round, rival), 1)
			j.Replaces = base
			j.Supersede = true
			j.Finish = func(context.Context, *Folder, *Manifest) error {
				ready.Done()
				ready.Wait()
				return nil
			}
			tasks.Go(func() {
				_, err := j.Do(t.Context(), Task{})
				if !errors.Is(err, ErrOvertaken) && assert.NoError(t, err) {
					winners.Add(1)
				}
			})
		}
		tasks.Wait()
		require.EqualValues(t, 1, winners.Load())
		_, err = contents(t, folder.address)
		require.NoError(t, err)
	}
}
