package quorum

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/cluster/natsd"
)

// group has nodes c0, c1, ..., of which the first leads and the last ones are lost.
func group(size, lost int) (nodes []api.Node) {
	for i := range size {
		nodes = append(nodes, api.Node{ID: fmt.Sprint("c", i), Leader: i == 0, Unreachable: i >= size-lost})
	}
	return nodes
}

func TestToleranceIsWhatAnswersBeyondTheMajority(t *testing.T) {
	for _, c := range []struct{ size, lost, want int }{{1, 0, 0}, {2, 0, 0}, {3, 0, 1}, {3, 1, 0}, {3, 2, 0}, {4, 0, 1}, {5, 0, 2}, {5, 1, 1}, {5, 2, 0}} {
		nodes := group(c.size, c.lost)
		require.Equal(t, c.want, Tolerance(nodes), "%+v", c)
		require.Equal(t, c.lost == 0, Warning(nodes) == "", "%+v", c)
	}
	require.Contains(t, Warning(group(5, 1)), "coordinator c4 is unreachable, so 1 more may fail")
	require.Contains(t, Warning(group(5, 2)), "coordinators c3, c4 are unreachable, so 0 more may fail")
}

func TestTheStatusOfAnEarlierLeaderIsCompleted(t *testing.T) {
	server, err := natsd.Start(natsd.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Close()) })
	nc, err := nats.Connect(server.URL(), nats.Timeout(time.Minute))
	require.NoError(t, err)
	t.Cleanup(nc.Close)
	for _, id := range []string{"c0", "c1", "removed"} {
		_, err := nc.Subscribe(api.SubjectFind("g"), func(m *nats.Msg) { _ = m.Respond(fmt.Appendf(nil, `{"id":%q}`, id)) })
		require.NoError(t, err)
	}

	earlier := api.Status{Group: "g", Nodes: group(3, 0)}
	require.NoError(t, Complete(t.Context(), nc, &earlier))
	require.Equal(t, api.Status{Group: "g", Nodes: group(3, 1), FailureTolerance: new(0)}, earlier)

	current := api.Status{Group: "g", Nodes: group(3, 0), FailureTolerance: new(1)}
	require.NoError(t, Complete(t.Context(), nc, &current))
	require.Equal(t, group(3, 0), current.Nodes, "a leader that reports knows best")
}
