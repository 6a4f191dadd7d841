package onednn

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// teamExecution has one worker of its own and three spare ones, and is the only forward pass in progress.
func teamExecution() *execution {
	all := []*worker{{}, {}, {}, {}}
	net := &network{workers: all[:1], spare: all[1:], busy: new(atomic.Int32)}
	net.busy.Store(1)
	return &execution{net: net, p: &program{net: net, workers: all}}
}

// repeating returns a section with so many equal tasks.
func repeating(tasks int, do func(*execution, *worker)) *section {
	return &section{extra: slices.Repeat([]func(*execution, *worker){do}, tasks)}
}

func TestATeamEndsASectionBeforeItBeginsTheNext(t *testing.T) {
	var done atomic.Int64
	var concluded, tasks int
	var sections []*section
	for i := range 500 {
		s := repeating(i%5, func(*execution, *worker) {
			assert.Equal(t, i, concluded)
			done.Add(1)
		})
		tasks += s.taskCount()
		want := tasks
		s.after = append(s.after, func(*execution) {
			assert.EqualValues(t, want, done.Load())
			concluded++
		})
		sections = append(sections, s)
	}
	require.NoError(t, teamExecution().runAsTeam(sections))
	require.Equal(t, len(sections), concluded)
}

func TestATeamStopsAtAnError(t *testing.T) {
	r, failure := teamExecution(), errors.New("the kernel fails")
	failing := repeating(8, func(_ *execution, w *worker) { w.err = failure })
	later := repeating(8, func(*execution, *worker) { t.Error("a section follows the error") })
	require.ErrorIs(t, r.runAsTeam([]*section{failing, later}), failure)
	require.NoError(t, takeError(r.p.workers), "no error is left for the next pass")
}

func TestSpareWorkersLeaveATeamWhenAnotherReplicaBegins(t *testing.T) {
	r := teamExecution()
	begins := repeating(1, func(*execution, *worker) { r.net.busy.Add(1) })
	later := repeating(10000, func(_ *execution, w *worker) { assert.Same(t, r.net.workers[0], w) })
	require.NoError(t, r.runAsTeam([]*section{begins, later}))
}
