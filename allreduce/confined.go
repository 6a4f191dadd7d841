package allreduce

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"

	"github.com/nats-io/nats.go"
)

// ErrUnencrypted is the error with which a ConfinedNATS transport refuses a peer on another machine.
var ErrUnencrypted = errors.New("a worker of this run is on another machine, and gradients and images would reach it unencrypted")

// machineHeader is the NATS header of a hello that identifies the sender's machine.
const machineHeader = "Metrix-Machine"

// ConfinedNATS is like NATS, for a rank whose frames must not leave its machine unencrypted. Even a NATS server on this machine
// forwards frames to its other clients, and to the other servers of its cluster. So unless nc has TLS, the hello of a rank on
// another machine fails the transport before any chunk is sent to that rank, and refused is called with ErrUnencrypted.
func ConfinedNATS(nc *nats.Conn, cfg Config, refused func(error)) (Transport, error) {
	t, err := NATS(nc, cfg)
	if err != nil {
		return nil, err
	}
	t.(*natsTransport).refused = refused
	return t, nil
}

// thisMachine returns an ID that is the same for all processes that share a loopback interface. On Linux, these are the processes
// with the same kernel and network namespace.
func thisMachine() string {
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // Other systems than Linux have neither file.
	network, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		network, _ = os.Hostname() // An empty name only tells fewer machines apart.
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(append(boot, network...)))
}

// publish sends a frame. A hello also carries the ID of this machine.
func (t *natsTransport) publish(subject string, frame []byte) error {
	if !isHello(frame) || !t.nc.HeadersSupported() {
		return t.nc.Publish(subject, frame)
	}
	return t.nc.PublishMsg(&nats.Msg{Subject: subject, Data: frame, Header: nats.Header{machineHeader: {t.machine}}})
}

// admit returns the frame of a message, unless this rank may not answer its sender. That is so if the transport is confined
// (t.refused is set), the sender is on another machine, and the connection has no TLS. The transport then fails.
func (t *natsTransport) admit(m *nats.Msg) ([]byte, error) {
	sender := m.Header.Get(machineHeader) // empty for every frame but a hello
	if t.refused == nil || sender == "" || sender == t.machine {
		return m.Data, nil
	}
	_, err := t.nc.TLSConnectionState()
	if err == nil { // The connection has TLS.
		return m.Data, nil
	}
	if errors.Is(err, nats.ErrConnectionNotTLS) {
		err = ErrUnencrypted
		t.refused(err)
	}
	return nil, t.fail(err)
}
