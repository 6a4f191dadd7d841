package coordinator

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/credentials"
)

// forge sends a node a message of a leader that there is not, which would make it give up its own term.
func forge(t *testing.T, to raft.ServerAddress, certs *tls.Config) error {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	network := raft.NewNetworkTransport(&stream{Listener: l, advertised: "127.0.0.1:1", tls: certs}, 1, patience, io.Discard)
	defer network.Close()
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("x"), Addr: []byte("127.0.0.1:1")}
	return network.AppendEntries("n0", to, &raft.AppendEntriesRequest{RPCHeader: header, Term: 1000}, new(raft.AppendEntriesResponse))
}

// Who has no certificate of a coordinator of this group cannot speak to its raft port, whatever else he has.
func TestForgedRaftMessages(t *testing.T) {
	t.Parallel()
	ours, theirs := filepath.Join(t.TempDir(), "certs"), filepath.Join(t.TempDir(), "strangers")
	require.NoError(t, credentials.Issue(ours))
	require.NoError(t, credentials.Issue(theirs))
	load := func(dir string, role credentials.Role) *tls.Config {
		c, err := credentials.Load(filepath.Join(dir, string(role)), role)
		require.NoError(t, err)
		return c.With(credentials.Coordinator)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	peers := map[string]string{"n0": fmt.Sprint("localhost:", listener.Addr().(*net.TCPAddr).Port)}
	node, _ := startReal(t, Config{Peers: peers, Listener: listener, TLS: load(ours, credentials.Coordinator)})

	for name, certs := range map[string]*tls.Config{
		"no certificate": nil, "a worker": load(ours, credentials.Worker), "a watcher": load(ours, credentials.Watcher),
		"a NATS server": load(ours, credentials.NATS), "a coordinator of another authority": load(theirs, credentials.Coordinator),
	} {
		require.Error(t, forge(t, node.consensus.address, certs), name)
		require.Less(t, node.consensus.raft.CurrentTerm(), uint64(1000), name)
		require.True(t, node.Leading(), name)
	}
	require.NoError(t, forge(t, node.consensus.address, load(ours, credentials.Coordinator)))
	require.GreaterOrEqual(t, node.consensus.raft.CurrentTerm(), uint64(1000), "the message does what it must not do from outside")
}
