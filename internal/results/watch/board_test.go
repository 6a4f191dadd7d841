package watch

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

func TestTheDashboardWarnsWhileACoordinatorIsUnreachable(t *testing.T) {
	group := new(api.Client)
	b := Board{groups: []*api.Client{group}}
	nodes := []api.Node{{ID: "c0", Leader: true}, {ID: "c1"}, {ID: "c2", Unreachable: true}}
	statuses := map[*api.Client]api.Status{group: {Nodes: nodes}}
	require.Len(t, b.buildPage(statuses).Warnings, 1)
	nodes[2].Unreachable = false
	require.Empty(t, b.buildPage(statuses).Warnings)
}

func TestTheBoardIsBounded(t *testing.T) {
	const runs, withSheets = 1000, 40
	b := new(Board)
	sheet := bytes.Repeat([]byte("x"), maxSampleBytes/withSheets)
	for i := range runs {
		b.receive(nil, api.NewsCourse, fmt.Appendf(nil, `{"run": "run-%d"}`, i))
		b.receive(nil, api.NewsCourse, []byte(`{"run": "long"}`))
		if i >= runs-withSheets {
			text, err := json.Marshal(map[string]any{"run": fmt.Sprint("run-", i), "step": 1, "sheet": sheet})
			require.NoError(t, err)
			b.receive(nil, api.NewsNeighbours, text)
		}
	}
	require.Len(t, b.runs, runsKept)
	require.Equal(t, "long", b.runs[0].id, "a run that still publishes stays")
	last := b.runs[runsKept-1].number
	for number, want := range map[int]int{last: 200, last - withSheets/2: 200, last - withSheets + 1: 404} {
		code, _ := get(b, fmt.Sprintf("/neighbours/%d/1", number))
		require.Equal(t, want, code, number)
	}

	p := b.buildPage(map[*api.Client]api.Status{nil: {Runs: []api.RunStatus{{Run: "long", Phase: api.Running}}}})
	require.Len(t, p.Runs, inactiveShown+1)
	require.Equal(t, "long", p.Runs[0].Name)
	_, text := get(b, "/")
	require.Contains(t, text, "<h2>run-999</h2>")
	require.Contains(t, text, ">run-900</td>")
}

// lockProbe records whether the board was locked during a write, which a slow browser can hold up.
type lockProbe struct {
	http.ResponseWriter
	board     *Board
	wasLocked bool
}

func (p *lockProbe) Write(content []byte) (int, error) {
	p.wasLocked = !p.board.mu.TryLock()
	if !p.wasLocked {
		p.board.mu.Unlock()
	}
	return p.ResponseWriter.Write(content)
}

func TestASlowBrowserDoesNotLockTheBoard(t *testing.T) {
	b := new(Board)
	b.receive(nil, api.NewsCourse, []byte(`{"run": "demo"}`))
	b.receive(nil, api.NewsNeighbours, []byte(`{"run": "demo", "step": 1, "sheet": "eHg="}`))
	answer := httptest.NewRecorder()
	probe := &lockProbe{ResponseWriter: answer, board: b}
	b.ServeHTTP(probe, httptest.NewRequest(http.MethodGet, fmt.Sprintf("/neighbours/%d/1", b.runs[0].number), nil))
	require.Equal(t, "xx", answer.Body.String())
	require.False(t, probe.wasLocked)
}

func TestARemovedRunLeavesTheBoard(t *testing.T) {
	b := new(Board)
	group, silent := new(api.Client), new(api.Client)
	b.receive(group, api.NewsCourse, []byte(`{"run": "kept"}`))
	b.receive(group, api.NewsCourse, []byte(`{"run": "removed"}`))
	b.receive(silent, api.NewsCourse, []byte(`{"run": "unknown"}`))
	askedAt := b.clock
	b.receive(group, api.NewsCourse, []byte(`{"run": "new"}`))
	b.forgetRemoved(map[*api.Client]api.Status{group: {Runs: []api.RunStatus{{Run: run.ID("kept")}}}}, askedAt)
	var ids []string
	for _, e := range b.runs {
		ids = append(ids, e.id)
	}
	require.Equal(t, []string{"kept", "unknown", "new"}, ids)
}

func TestLostWorkersAreNamedUntilTheRunFinishes(t *testing.T) {
	group := new(api.Client)
	b := Board{groups: []*api.Client{group}}
	show := func(phase api.Phase, workers ...string) *Page {
		plan := api.Plan{Run: "a", Phase: phase, Reason: "why"}
		status := api.RunStatus{Run: "a", Phase: phase}
		for _, name := range workers {
			plan.Members = append(plan.Members, api.Member{Worker: name, Host: "h"})
			status.Members = append(status.Members, api.MemberStatus{})
		}
		text, err := api.Encode(plan)
		require.NoError(t, err)
		b.receive(group, api.NewsPlan, text)
		return b.buildPage(map[*api.Client]api.Status{group: {Runs: []api.RunStatus{status}}})
	}
	require.Equal(t, "Starting workers", show(api.Waiting).Current()[0].Title)
	require.Empty(t, show(api.Running, "w0", "w1").Runs[0].Lost())
	require.Equal(t, []Loss{{"w1", "h", 0, "why"}}, show(api.Running, "w0", "w2").Runs[0].Lost(), "also if another has taken its place")

	p := show(api.Waiting)
	require.Len(t, p.Runs[0].Lost(), 3)
	require.Equal(t, "Cut off", p.Current()[0].Title)
	b.ContinueWith(Continuation{})
	require.Equal(t, "Waiting for workers", show(api.Waiting).Current()[0].Title, "a command restarts them")

	for i := range 2 * lossesKept {
		p = show(api.Running, fmt.Sprint("new-", i))
	}
	require.Len(t, p.Runs[0].Lost(), lossesKept)
	require.Empty(t, show(api.Finished).Runs[0].Lost())
}

func TestTheEndWaitsForEveryOpenDashboard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := new(Board)
		get(b, "/?refresh=closed")
		time.Sleep(refreshPatience)
		get(b, "/?refresh=first")
		get(b, "/?refresh=second")
		var ended atomic.Bool
		go func() {
			b.End()
			ended.Store(true)
		}()
		for _, viewer := range []string{"first", "first", "second"} {
			synctest.Wait()
			require.False(t, ended.Load())
			_, page := get(b, "/?refresh="+viewer)
			require.Contains(t, page, "The command has ended.")
			require.NotContains(t, page, "fetch(")
		}
		synctest.Wait()
		require.True(t, ended.Load())
	})
}
