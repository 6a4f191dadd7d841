package proxytest

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// Reserve returns an address on which nothing listens, and on which a server can listen again and again. Until the test ends, an open
// connection keeps the system from giving the port to a program that asks for any free port.
func Reserve(t testing.TB) *net.TCPAddr {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	server, err := l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	return l.Addr().(*net.TCPAddr)
}
