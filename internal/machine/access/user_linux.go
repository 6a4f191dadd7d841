package access

import (
	"encoding/binary"
	"math"
	"net/netip"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// socketID is the kernel's inet_diag_sockid. Its ports and addresses are in network byte order.
type socketID struct {
	SourcePort, DestinationPort [2]byte
	Source, Destination         [16]byte
	Interface                   uint32
	Cookie                      uint64
}

// diagRequest is a netlink message with an inet_diag_req_v2.
type diagRequest struct {
	Header                          unix.NlMsghdr
	Family, Protocol, Extensions, _ uint8
	States                          uint32
	ID                              socketID
}

// diagResponse is a netlink message with an inet_diag_msg.
type diagResponse struct {
	Header                                unix.NlMsghdr
	Family, State, Timer, Retransmissions uint8
	ID                                    socketID
	Expires, Unread, Unsent, User, Inode  uint32
}

const (
	loopbackIndex = 1 // The loopback has this index in every network namespace.
	anyCookie     = math.MaxUint64
	// overflowUser stands for all users that have no id in this process's user namespace.
	overflowUser = 65534
)

// userOf asks the kernel who holds the client's end of a TCP connection on the loopback (sock_diag(7)). That is one look-up in a hash
// table, whereas /proc/net/tcp lists all sockets, and can skip some while others come and go.
func userOf(client, server netip.AddrPort) (user int, known bool) {
	request := diagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, States: math.MaxUint32}
	request.Header = unix.NlMsghdr{Len: uint32(binary.Size(request)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	if client.Addr().Unmap().Is4() { // This also finds an IPv6 socket with an IPv4-mapped address.
		request.Family = unix.AF_INET
	}
	id := &request.ID
	id.Interface = loopbackIndex
	id.Cookie = anyCookie
	binary.BigEndian.PutUint16(id.SourcePort[:], client.Port())
	binary.BigEndian.PutUint16(id.DestinationPort[:], server.Port())
	copy(id.Source[:], client.Addr().Unmap().AsSlice())
	copy(id.Destination[:], server.Addr().Unmap().AsSlice())

	found, err := askKernel(request)
	switch {
	case err != nil || found.Header.Type != unix.SOCK_DIAG_BY_FAMILY:
		return 0, false
	case found.ID.DestinationPort != id.DestinationPort: // Without such a connection, the kernel describes a listener on that port.
		return 0, false
	case found.Inode == 0: // The socket has been closed, and the kernel may then report root.
		return 0, false
	}
	return int(found.User), found.User != overflowUser || mapsAllUsers()
}

// askKernel sends a sock_diag request and returns the response. It never blocks, since the kernel responds while it takes the request.
func askKernel(request diagRequest) (response diagResponse, err error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return response, err
	}
	socket := os.NewFile(uintptr(fd), "sock_diag")
	defer socket.Close()
	if err := binary.Write(socket, binary.NativeEndian, request); err != nil {
		return response, err
	}
	message := make([]byte, 1024)
	n, err := unix.Read(fd, message)
	if err != nil {
		return response, err
	}
	_, err = binary.Decode(message[:n], binary.NativeEndian, &response)
	return response, err
}

// mapsAllUsers reports whether every user of the machine has an id in this process's user namespace.
func mapsAllUsers() bool {
	ranges, _ := os.ReadFile("/proc/self/uid_map") // Without the file, the answer is false.
	return strings.Join(strings.Fields(string(ranges)), " ") == "0 0 4294967295"
}
