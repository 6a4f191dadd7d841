package allreduce

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFewAndManyPeersGetAsManyConnectionsAsThree(t *testing.T) {
	for _, c := range []struct{ world, cores, want int }{
		{2, 48, 12}, {3, 48, 6}, {4, 48, 4}, {8, 48, 4}, {9, 48, 2}, {12, 48, 2}, {13, 48, 1}, {64, 48, 1},
		{2, 16, 8}, {2, 8, 4}, {2, 2, 1}, {2, 1, 1}, {4, 4, 2}, {9, 4, 1}, {9, 8, 2},
	} {
		require.Equal(t, c.want, ConnectionsPerPeer(c.world, c.cores), "%+v", c)
	}
}
