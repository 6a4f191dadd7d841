package access

import (
	"net"
	"net/http"
	"net/netip"
	"os"
	"time"
)

// Caller says who has sent a request.
type Caller int

// The kinds of callers.
const (
	Remote       Caller = iota // The request has not come through the loopback.
	Unidentified               // The request has come through the loopback, but the system does not name its user.
	OtherUser
	Owner // The caller is this process's user, or root.
)

// CallerOf tells who holds the other end of a request's connection.
func CallerOf(r *http.Request) Caller {
	server, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	client, err := netip.ParseAddrPort(r.RemoteAddr)
	if !ok || err != nil {
		return Remote
	}
	return callerAt(client, server.AddrPort())
}

// callerAt tells who holds the client's end of a TCP connection.
func callerAt(client, server netip.AddrPort) Caller {
	if !client.Addr().IsLoopback() {
		return Remote
	}
	user, known := userOf(client, server)
	switch {
	case !known:
		return Unidentified
	case user == 0 || user == os.Geteuid():
		return Owner
	}
	return OtherUser
}

// IdentifiesCallers reports whether the system tells who calls, by trying it with a connection of this process to itself.
func IdentifiesCallers() bool {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return false
	}
	defer listener.Close()
	conn, err := net.DialTimeout("tcp", listener.Addr().String(), 5*time.Second)
	if err != nil {
		return false
	}
	defer conn.Close()
	return callerAt(conn.LocalAddr().(*net.TCPAddr).AddrPort(), conn.RemoteAddr().(*net.TCPAddr).AddrPort()) == Owner
}
