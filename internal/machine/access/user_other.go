//go:build !linux

package access

import "net/netip"

// userOf knows the users of sockets only on Linux.
func userOf(_, _ netip.AddrPort) (user int, known bool) { return 0, false }
