package access

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/metrixml/metrix/internal/testenv"
)

func listen(t *testing.T, address string) *net.TCPListener {
	if !IdentifiesCallers() {
		t.Skip("this kernel does not tell the users of sockets")
	}
	listener, err := net.Listen("tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	return listener.(*net.TCPListener)
}

func dial(t *testing.T, listener net.Listener) net.Conn {
	conn, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// accept returns both ends of the next connection, as its server sees them.
func accept(t *testing.T, listener net.Listener) (client, server netip.AddrPort) {
	conn, err := listener.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn.RemoteAddr().(*net.TCPAddr).AddrPort(), conn.LocalAddr().(*net.TCPAddr).AddrPort()
}

// loopbacks has the IPv6 loopback where the machine has it.
func loopbacks() []string {
	addresses := []string{"127.0.0.1:0", "127.0.0.2:0"}
	listener, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		return addresses
	}
	defer listener.Close()
	return append(addresses, "[::1]:0")
}

func TestOnlyAnOpenConnectionHasAnOwner(t *testing.T) {
	for _, address := range loopbacks() {
		listener := listen(t, address)
		conn := dial(t, listener)
		client, server := accept(t, listener)
		require.Equal(t, Owner, callerAt(client, server), address)
		require.Equal(t, Unidentified, callerAt(server, netip.AddrPortFrom(server.Addr(), 1)), "a listener is no client")
		require.NoError(t, conn.(*net.TCPConn).CloseWrite())
		require.Equal(t, Owner, callerAt(client, server), "it can still read the response")
		require.NoError(t, conn.Close())
		require.Equal(t, Unidentified, callerAt(client, server), "a closed socket is not root's")
	}
	require.Equal(t, Remote, callerAt(netip.MustParseAddrPort("192.0.2.1:5000"), netip.MustParseAddrPort("192.0.2.2:80")))
}

// Java's clients reach 127.0.0.1 from IPv6 sockets.
func TestAnIPv4MappedClientHasAnOwner(t *testing.T) {
	listener := listen(t, "127.0.0.1:0")
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Skipf("this kernel has no IPv6: %v", err)
	}
	defer unix.Close(fd)
	address := listener.Addr().(*net.TCPAddr).AddrPort()
	require.NoError(t, unix.Connect(fd, &unix.SockaddrInet6{Port: int(address.Port()), Addr: address.Addr().As16()}))
	require.Equal(t, Owner, callerAt(accept(t, listener)))
}

func TestUsersAreToldApart(t *testing.T) {
	for _, address := range loopbacks() {
		listener := listen(t, address)
		testenv.AsColleague(t, func() { dial(t, listener) })
		colleague, server := accept(t, listener)
		dial(t, listener)
		root, _ := accept(t, listener)
		require.Equal(t, OtherUser, callerAt(colleague, server), address)
		testenv.AsColleague(t, func() {
			require.Equal(t, Owner, callerAt(colleague, server), address)
			require.Equal(t, Owner, callerAt(root, server), address)
		})
	}
}
