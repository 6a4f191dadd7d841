package sweep

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/launch"
	"github.com/metrixml/metrix/internal/cluster/rendezvous"
	"github.com/metrixml/metrix/internal/results/claim"
	"github.com/metrixml/metrix/internal/results/report"
	"github.com/metrixml/metrix/internal/results/rundir"
	"github.com/metrixml/metrix/internal/results/scoring"
	"github.com/metrixml/metrix/recipe"
)

// queueOf is the queue of one of two tasks, for a sweep of three runs.
func queueOf(out string, rank int) *queue {
	var rows []*report.Row
	for i := range 3 {
		name := fmt.Sprint("row", i)
		rows = append(rows, &report.Row{Name: name, Runs: []*report.Run{{Recipe: recipe.Default(), Out: filepath.Join(out, name), State: report.Waiting}}})
	}
	o := Grid{Seeds: 1, Tasks: rendezvous.Job{Size: 2, Rank: rank}}
	o.Out = out
	return o.newQueue(rows, nil)
}

// A run is trained by one task. The others learn its result or its failure, and take it only if its lease is given up without either.
func TestTasksShareTheRuns(t *testing.T) {
	out := t.TempDir()
	a, b := queueOf(out, 0), queueOf(out, 1)
	next := func(q *queue, number int) *assignedRun {
		r, err := q.next(t.Context())
		require.NoError(t, err)
		require.Equal(t, number, r.number)
		return r
	}
	first, second, third := next(a, 1), next(b, 2), next(b, 3)
	r, left, err := a.take(t.Context())
	require.NoError(t, err)
	require.Nil(t, r)
	require.Equal(t, 2, left)

	require.NoError(t, b.end(t.Context(), second, nil, "it has diverged"))
	defer b.failedLeases[0].Release()
	third.release()
	third = next(a, 3)
	for _, r := range []*assignedRun{first, third} {
		require.NoError(t, os.Mkdir(r.Out, 0o777))
		require.NoError(t, os.WriteFile(rundir.ResultFile(r.Out), []byte(`{"finished": true}`), 0o666))
		require.NoError(t, a.end(t.Context(), r, &scoring.Result{Finished: true}, ""))
	}
	for _, q := range []*queue{a, b} {
		r, err := q.next(t.Context())
		require.NoError(t, err)
		require.Nil(t, r)
		require.Equal(t, report.Finished, q.rows[0].Runs[0].State)
		require.Equal(t, "it has diverged", q.rows[1].Runs[0].Failure)
	}
}

func TestTasksOfANodeShareNeitherGPUsNorCores(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	runs := queueOf("", 0).waiting
	for _, r := range runs {
		r.Recipe.Workers = 1
	}
	o := Grid{Parallel: 3, Tasks: rendezvous.Job{Size: 4, LocalSize: 2, LocalRank: 1}}
	require.Equal(t, []launch.Settings{{Beside: true, Cores: 2, FirstRank: 2, Cards: []int{2}}, {Beside: true, Cores: 2, FirstRank: 3, Cards: []int{3}}},
		o.slots(launch.Settings{}, runs, machineGPUs{count: 4}))
}

// A task without a working GPU leaves its run to another, and learns when that has trained all.
func TestATaskGivesItsRunBack(t *testing.T) {
	out := t.TempDir()
	a, b := queueOf(out, 0), queueOf(out, 1)
	r, err := a.next(t.Context())
	require.NoError(t, err)
	a.giveBack(r)
	for range 3 {
		r, err := b.next(t.Context())
		require.NoError(t, err)
		require.NoError(t, os.Mkdir(r.Out, 0o777))
		require.NoError(t, os.WriteFile(rundir.ResultFile(r.Out), []byte(`{"finished": true}`), 0o666))
		require.NoError(t, b.end(t.Context(), r, &scoring.Result{Finished: true}, ""))
	}
	require.Zero(t, a.awaitOthers(t.Context()))
}

// Another task trains the first run, and has lost the sweep's lease for it.
func TestATakenRunHasNotFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := queueOf(t.TempDir(), 0)
		out := q.waiting[0].Out
		require.NoError(t, os.Mkdir(out, 0o777))
		other, err := claim.Acquire(t.Context(), claim.OnDisk(out), claim.Holder{Owner: "other"}, nil)
		require.NoError(t, err)
		defer other.Release()
		time.AfterFunc(time.Minute, func() {
			assert.NoError(t, os.WriteFile(rundir.ResultFile(out), []byte(`{"finished": true}`), 0o666))
			other.Release()
		})
		var tried []int
		s := &schedule{queue: q, outageWaiter: new(outageWaiter)}
		s.train = func(r *assignedRun, _ launch.Settings) (_ *scoring.Result, err error) {
			tried = append(tried, r.number)
			if r.Out == out {
				_, err = rundir.Claim(t.Context(), claim.OnDisk(out), out, claim.Holder{}, nil)
			}
			return &scoring.Result{Finished: true}, err
		}
		require.NoError(t, s.trainAll(t.Context(), t.Context(), []launch.Settings{{}}))
		require.Equal(t, []int{1, 2, 3}, tried)
		require.Equal(t, report.Finished, q.rows[0].Runs[0].State)
	})
}
