package command

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/message/output"
	"github.com/metrixml/metrix/run"
)

// timed is what a worker owns, and its shares of waiting: in all collectives, and for the rank before it.
type timed struct {
	shards        int
	waiting, late float64
}

// timedRun has workers w0, w1, ... that have trained for some seconds.
func timedRun(seconds float64, workers ...timed) (r api.RunStatus) {
	for i, w := range workers {
		r.Members = append(r.Members, api.MemberStatus{
			Member:   api.Member{Worker: fmt.Sprint("w", i), Rank: run.Rank(i), Shards: run.Shards{Count: w.shards}},
			Progress: api.Progress{Phases: map[string]float64{"forward": seconds * (1 - w.waiting), "reduce": seconds * w.waiting}, Late: w.late},
		})
	}
	return r
}

func TestStatusNamesTheSlowestWorker(t *testing.T) {
	workers := []timed{{3, 0.6, 0.1}, {3, 0.1, 0}, {2, 0.7, 0.7}}
	r := timedRun(60, workers...)
	r.Members = append(r.Members, api.MemberStatus{Member: api.Member{Worker: "spare", Rank: api.NoRank}})
	var out strings.Builder
	require.NoError(t, output.Pipe(&out).Show(statusReport(api.Status{Runs: []api.RunStatus{r}})...))
	require.Regexp(t, `w0 .* 60 % `, out.String())
	require.Contains(t, out.String(), "the others wait for w1;")
	require.Contains(t, out.String(), "the ring waits most between rank 1 (w1) and rank 2 (w2): 70 % of the time")

	begun := timedRun(2, workers...).Members
	require.Empty(t, slowest(begun)+slowLink(begun), "the first steps say little")
}

func TestStatusBlamesNoWorkerOfAHealthyRun(t *testing.T) {
	for name, workers := range map[string][]timed{
		"8 shards on 3 workers":       {{3, 0.1, 0.05}, {3, 0.08, 0.04}, {2, 0.4, 0.35}},
		"3 shards on 2 workers":       {{2, 0.04, 0}, {1, 0.52, 0.5}},
		"all wait for the network":    {{2, 0.5, 0.4}, {2, 0.5, 0.45}, {2, 0.55, 0.4}},
		"weights that fit the speeds": {{2, 0.05, 0.02}, {6, 0.1, 0.05}},
	} {
		members := timedRun(60, workers...).Members
		require.Empty(t, slowest(members)+slowLink(members), name)
	}
}

func TestAnUnreachableCoordinatorIsShown(t *testing.T) {
	s := api.Status{Nodes: []api.Node{{ID: "c0", Address: "a:1", Leader: true}, {ID: "c1", Address: "b:1"}, {ID: "c2", Address: "c:1"}}}
	var status, rows, notes strings.Builder
	require.NoError(t, output.Pipe(&status).Show(statusReport(s)...))
	require.Contains(t, status.String(), "3 node(s)\n3 of 3 coordinator(s) answer; 1 more may fail\nno runs")

	s.Nodes[2].Unreachable = true
	s.Nodes[1].Fault = "its disk has stalled"
	require.NoError(t, output.Pipe(&status).Show(statusReport(s)...))
	require.Contains(t, status.String(), "0 more may fail\nWarning: coordinator c2 is unreachable")
	require.Contains(t, status.String(), "Warning: coordinator c1 says that its disk has stalled")
	require.NoError(t, printNodes(&rows, &notes, s.Nodes))
	require.Equal(t, "c0  a:1  leads\nc1  b:1  follows\nc2  c:1  unreachable\n", rows.String())
	require.Equal(t, "2 of 3 coordinator(s) answer; 0 more may fail\n", notes.String())
}
