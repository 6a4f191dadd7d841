package api

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// nodeGroup has nodes c0, c1, ..., of which the first leads and the last ones are lost.
func nodeGroup(size, lost int) (nodes []Node) {
	for i := range size {
		nodes = append(nodes, Node{ID: fmt.Sprint("c", i), Leader: i == 0, Unreachable: i >= size-lost})
	}
	return nodes
}

func TestToleranceIsWhatAnswersBeyondTheMajority(t *testing.T) {
	for _, c := range []struct{ size, lost, want int }{{1, 0, 0}, {2, 0, 0}, {3, 0, 1}, {3, 1, 0}, {3, 2, 0}, {4, 0, 1}, {5, 0, 2}, {5, 1, 1}, {5, 2, 0}} {
		nodes := nodeGroup(c.size, c.lost)
		require.Equal(t, c.want, FailureTolerance(nodes), "%+v", c)
		require.Equal(t, c.lost == 0, unreachableWarning(nodes) == "", "%+v", c)
	}
	require.Contains(t, unreachableWarning(nodeGroup(5, 1)), "coordinator c4 is unreachable, so 1 more may fail")
	require.Contains(t, unreachableWarning(nodeGroup(5, 2)), "coordinators c3, c4 are unreachable, so 0 more may fail")
}
