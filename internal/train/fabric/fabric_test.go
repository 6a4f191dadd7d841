package fabric

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/engine/gpulink"
	"github.com/metrixml/metrix/internal/testenv"
	"github.com/metrixml/metrix/run"
)

func TestMain(m *testing.M) { os.Exit(testenv.RunWithoutLeaks(m)) }

// scripted is a link whose sums the test advances.
type scripted struct {
	gpulink.Link
	failed context.Context
	fail   context.CancelCauseFunc

	mu    sync.Mutex
	tally gpulink.Tally
}

func (l *scripted) Begin()            {}
func (l *scripted) Wait(func()) error { return l.Err() }
func (l *scripted) Abort(cause error) { l.fail(cause) }
func (l *scripted) Err() error        { return context.Cause(l.failed) }

func (l *scripted) Tally() gpulink.Tally {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tally
}

// reach sets the tally, and keeps it for a time or until the link is aborted.
func (l *scripted) reach(queued, offered, ended int64, d time.Duration) {
	l.mu.Lock()
	l.tally = gpulink.Tally{Queued: queued, Offered: offered, Ended: ended}
	l.mu.Unlock()
	select {
	case <-time.After(d):
	case <-l.failed.Done():
	}
}

// stepOnThree makes a step on three ranks, whose hosts call work before they use the ring. It returns the errors of the steps.
func stepOnThree(t *testing.T, work func(r *Ring, l *scripted)) (rings []*Ring, errs []error) {
	const world = 3
	errs = make([]error, world)
	ctx, regroup := context.WithCancel(t.Context())
	defer regroup()
	var ranks sync.WaitGroup
	for rank, transport := range allreduce.Memory(world) {
		c := allreduce.DefaultConfig()
		c.Run, c.Generation, c.Rank, c.World = "run", 1, run.Rank(rank), world
		ring, err := allreduce.New(c, transport)
		require.NoError(t, err)
		defer ring.Close()
		l := new(scripted)
		l.failed, l.fail = context.WithCancelCause(context.Background())
		r := New(ring, Config{Rank: c.Rank, World: world, Checks: UsualChecks(), Hangs: func(error) {}})
		r.triedToConnect, r.link = true, l
		rings = append(rings, r)
		ranks.Go(func() {
			_, err := r.Begin(ctx, 0, nil, nil)
			work(r, l)
			if err == nil {
				err = r.Lend(ctx, 0, func() error { return r.Barrier(ctx, 0, "figures") })
			}
			if err == nil {
				err = r.Commit(true, nil)
			}
			errs[rank] = r.End(err)
			if r.hang == nil && errs[rank] != nil {
				regroup()
			}
		})
	}
	ranks.Wait()
	return rings, errs
}

// Whether the sum hangs on one rank or on all, all ranks give the fabric up, and an abort of 30 seconds would still end in time.
func TestAllRanksFindAHangWithinTwoMinutes(t *testing.T) {
	for _, ended := range [][]int64{{0, 0, 0}, {1, 1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			rings, errs := stepOnThree(t, func(r *Ring, l *scripted) {
				own := ended[r.cfg.Rank]
				l.reach(1, 1, own, time.Duration(1-own)*time.Hour)
			})
			require.InDelta(t, 80, time.Since(began).Seconds(), 5)
			for rank, r := range rings {
				require.ErrorIs(t, errs[rank], ErrBroken)
				var h History
				h.Ended(r, 0)
				require.Equal(t, hasHung, h.Obstacle())
			}
		})
	}
}

func TestALateOrSlowStepIsNoHang(t *testing.T) {
	for name, work := range map[string]func(r *Ring, l *scripted){
		"a host is late": func(r *Ring, l *scripted) {
			begun := int64(min(r.cfg.Rank, 1))
			l.reach(begun, begun, 0, 4*time.Minute)
		},
		"a GPU is late": func(r *Ring, l *scripted) { l.reach(2, 1+int64(min(r.cfg.Rank, 1)), 1, 4*time.Minute) },
		"all compile":   func(_ *Ring, l *scripted) { l.reach(1, 1, 1, 4*time.Minute) },
		"each of many sums takes a minute": func(_ *Ring, l *scripted) {
			for ended := range int64(5) {
				l.reach(5, 5, ended, time.Minute)
			}
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, errs := stepOnThree(t, func(r *Ring, l *scripted) {
				work(r, l)
				l.reach(5, 5, 5, 0)
			})
			require.NoError(t, errors.Join(errs...), name)
		})
	}
}

// The host of rank 0 has launched all its work, and only waits in the ring. Its GPU is the one that holds the others up.
func TestARankWithoutItsSummandsWaitsForNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		waits := make([]bool, 3)
		var looks sync.WaitGroup
		rings, _ := stepOnThree(t, func(r *Ring, l *scripted) {
			looks.Go(func() {
				time.Sleep(time.Minute + time.Millisecond)
				watched, waiting := r.Watched()
				waits[r.cfg.Rank] = waiting || !watched
			})
			others := int64(min(r.cfg.Rank, 1))
			l.reach(1, others, 0, time.Duration(others)*2*time.Minute)
		})
		looks.Wait()
		require.Equal(t, []bool{false, true, true}, waits)
		watched, _ := rings[0].Watched()
		require.False(t, watched, "after the step")
	})
}

// The link of rank 0 fails when its host has launched all. The others see no error, and wait for their sum.
func TestAnErrorDuringTheRoundsIsNoHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause := errors.New("the network")
		rings, errs := stepOnThree(t, func(r *Ring, l *scripted) {
			if r.cfg.Rank > 0 {
				l.reach(1, 1, 0, time.Hour)
				return
			}
			l.reach(1, 1, 1, 0)
			time.AfterFunc(10*time.Second, func() { l.Abort(cause) })
		})
		require.ErrorIs(t, errs[0], cause)
		for _, r := range rings {
			require.NoError(t, r.hang)
		}
	})
}

func TestOnlyTheLinksOwnErrorIsAFailure(t *testing.T) {
	cause := errors.New("the network")
	for given, want := range map[error]error{cause: cause, externalCause{cause}: nil} {
		rings, errs := stepOnThree(t, func(r *Ring, l *scripted) {
			if r.cfg.Rank == 0 {
				l.Abort(given)
			}
		})
		require.ErrorIs(t, errs[0], ErrBroken)
		require.Equal(t, want, rings[0].failure)
	}
}

// meet pools histories as the workers of a generation do.
func meet(histories map[string]*History, workers ...string) (news string) {
	var all []record
	for _, w := range workers {
		if histories[w] == nil {
			histories[w] = new(History)
		}
		histories[w].Meet(workers)
		all = append(all, histories[w].own)
	}
	merged, news := pool(all)
	for _, w := range workers {
		histories[w].own = merged
	}
	return news
}

func TestWhichFailuresCount(t *testing.T) {
	h, failed := map[string]*History{}, &Ring{failure: errors.New("remote error")}
	meet(h, "a", "b", "c")
	h["a"].Ended(failed, 6)
	require.Empty(t, meet(h, "a", "b", "d"), "a worker was lost")
	h["a"].Ended(failed, 6)
	h["d"].Excuse()
	require.Empty(t, meet(h, "a", "b", "d"), "a worker has left, and is back")

	for range 2 * MostFailures {
		h["a"].Trained(forgetAfter)
		h["a"].Ended(failed, 6)
		h["b"].Ended(failed, 6)
		require.Contains(t, meet(h, "a", "b", "d"), "step 7 (failure 1 of at most 3)")
	}
	h["b"].Trained(forgetAfter / 2)
	h["b"].Ended(failed, 7)
	require.Contains(t, meet(h, "a", "b", "d"), "(failure 2 of at most 3), and the workers repeat that step; on rank 1, remote error")
	require.Empty(t, meet(h, "e", "a"))
	require.Empty(t, h["e"].Obstacle())
	meet(h, "e", "f")
	h["f"].Ended(failed, 8)
	require.Contains(t, meet(h, "e", "f"), "the default transport from now on", "newcomers have learnt of the earlier failures")

	h["f"].Trained(2 * forgetAfter)
	meet(h, "g", "f")
	require.Contains(t, h["g"].Obstacle(), "NCCL has failed 3 times")
}

func TestFactorsDifferAndCannotOverflow(t *testing.T) {
	for _, devices := range []int{1, 2, 3, 16, 4096} {
		all := gpulink.Factors(devices)
		var total int64
		for _, f := range all {
			total += f
		}
		require.Positive(t, slices.Min(all))
		require.Less(t, total, int64(1)<<32, "times 31 bits and a sign")
		slices.Sort(all)
		require.Len(t, slices.Compact(all), devices)
	}
}
