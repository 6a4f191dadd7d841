package coordinator

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func openStream(t *testing.T) (*stream, raft.ServerAddress) {
	t.Helper()
	admitted := new(atomic.Bool)
	admitted.Store(true)
	s, err := listen(Config{RaftAddr: "127.0.0.1:0"}, admitted)
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s, raft.ServerAddress(s.Listener.Addr().String())
}

// Raft reads from a connection until it ends. If a closed stream left one open, that goroutine would live as long as the peer.
func TestAClosedStreamLeavesNoConnectionOpen(t *testing.T) {
	t.Parallel()
	for _, side := range []string{"accepted", "dialled"} {
		t.Run(side, func(t *testing.T) {
			server, address := openStream(t)
			client, _ := openStream(t)
			dialled, err := client.Dial(address, time.Minute)
			require.NoError(t, err)
			accepted, err := server.Accept()
			require.NoError(t, err)

			closing, own, peer := server, accepted, dialled
			if side == "dialled" {
				closing, own, peer = client, dialled, accepted
			}
			require.NoError(t, own.SetReadDeadline(time.Now().Add(time.Minute)))
			require.NoError(t, peer.SetReadDeadline(time.Now().Add(time.Minute)))
			require.NoError(t, closing.Close())
			_, err = own.Read(make([]byte, 1))
			require.ErrorIs(t, err, net.ErrClosed)
			_, err = peer.Read(make([]byte, 1))
			require.ErrorIs(t, err, io.EOF)
		})
	}
}

func TestAClosedStreamDialsNobody(t *testing.T) {
	t.Parallel()
	_, address := openStream(t)
	client, _ := openStream(t)
	conn, err := client.Dial(address, time.Minute)
	require.NoError(t, err)
	require.NoError(t, conn.Close())
	require.Empty(t, client.conns.open, "a closed connection is forgotten")

	require.NoError(t, client.Close())
	_, err = client.Dial(address, time.Minute)
	require.ErrorIs(t, err, net.ErrClosed)
}
