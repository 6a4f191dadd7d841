package xla

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/engine"
)

func TestRowsArriveAlikeFromAPeerAndThroughTheHost(t *testing.T) {
	available(t, engine.F32) // skips the test where there is no plugin, and sets its place
	found, err := Look()
	require.NoError(t, err)
	if found.Accelerates() {
		t.Skip("needs the plugin for the CPU")
	}
	clients, err := openClients(found, []int{0, 1})
	require.NoError(t, err)
	from, to := clients[0], clients[1]
	defer from.Close()
	require.NoError(t, from.checkPeers(clients))
	require.True(t, to.peersIntact)

	values := append(pattern(5, 1), math.SmallestNonzeroFloat32)
	sent, err := upload(from, values)
	require.NoError(t, err)
	defer from.free(sent)
	for _, throughHost := range []bool{false, true} {
		to.peersIntact = !throughHost
		moved, err := to.receive(from, sent, len(values))
		require.NoError(t, err)
		q, err := to.ask(bufferDevice, moved)
		require.NoError(t, err)
		require.Equal(t, to.device, q.first)
		arrived := make([]float32, len(values))
		require.NoError(t, download(to, arrived, moved))
		to.free(moved)
		require.Equal(t, values, arrived)
	}
}
