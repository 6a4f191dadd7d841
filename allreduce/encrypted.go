package allreduce

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"net"
	"sync"
)

// batchBytes is how much of a TLS connection is read or written with one system call. A record has only 16 KiB.
const batchBytes = 256 << 10

// encrypted is a TLS connection that batches its records.
type encrypted struct {
	*tls.Conn
	below *batched
}

// encrypt wraps conn in TLS: as the client if this end dials, and as the server otherwise.
func encrypt(conn net.Conn, config *tls.Config, dials bool) *encrypted {
	below := &batched{Conn: conn, in: bufio.NewReaderSize(conn, batchBytes), out: bufio.NewWriterSize(conn, batchBytes)}
	if dials {
		return &encrypted{tls.Client(below, config), below}
	}
	return &encrypted{tls.Server(below, config), below}
}

// writeAll writes the records of several parts together. The handshake must be complete.
func (e *encrypted) writeAll(parts net.Buffers) error {
	_ = e.below.hold(true) // nothing is buffered yet
	_, err := parts.WriteTo(e.Conn)
	return cmp.Or(err, e.below.hold(false))
}

// Close closes the connection at once. tls.Conn.Close would first send an alert, and wait 5 seconds if the other end is silent.
func (e *encrypted) Close() error { return e.below.Close() }

// batched is the buffered connection below TLS.
type batched struct {
	net.Conn
	in *bufio.Reader

	mu      sync.Mutex // guards the writes: TLS also writes while it reads, to send an alert
	out     *bufio.Writer
	holding bool
}

func (b *batched) Read(p []byte) (int, error) { return b.in.Read(p) }

func (b *batched) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.holding {
		return b.out.Write(p)
	}
	return b.Conn.Write(p)
}

// hold flushes the buffer, and sets whether further writes are buffered.
func (b *batched) hold(on bool) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.holding = on
	return b.out.Flush()
}
