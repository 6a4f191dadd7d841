package allreduce

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/run"
)

// metered counts the bytes that each dialled connection writes.
type metered struct {
	mu    sync.Mutex
	conns []*meteredConn
}

type meteredConn struct {
	net.Conn
	written atomic.Int64
}

func (c *meteredConn) Write(b []byte) (int, error) {
	c.written.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func (m *metered) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.conns = append(m.conns, &meteredConn{Conn: conn})
	return m.conns[len(m.conns)-1], nil
}

func TestLongChunksAreSpreadOverSeveralConnections(t *testing.T) {
	var m metered
	all := rings(t, 2, linked(startServer(t), func(l *Links) { l.Dial = m.dial }), defaultChunks)
	linkUp(t, all)
	const floats = 3 << 20
	checkAllGather(t, all, evenParts(floats, len(all)))
	require.Len(t, m.conns, 4)
	for _, conn := range m.conns {
		require.InEpsilon(t, 4*floats/len(all)/len(m.conns), conn.written.Load(), 0.1)
	}
}

// earlier sends the notes of version 0.2, which say nothing of a number of connections, and reads none from those of others.
type earlier struct{ Transport }

func withoutCounts(frame []byte) []byte {
	n, ok := decodeNote(frame)
	switch {
	case ok && n.Kind == noteOffer:
		n.Port = 0
	case ok && n.Kind == noteListening:
		n.Slot = 0
	default:
		return frame
	}
	return n.encode()
}

func (e earlier) Send(ctx context.Context, to run.Rank, frame []byte) error {
	return e.Transport.Send(ctx, to, withoutCounts(frame))
}

func (e earlier) Receive(ctx context.Context, from run.Rank) ([]byte, error) {
	frame, err := e.Transport.Receive(ctx, from)
	return withoutCounts(frame), err
}

func TestAnEarlierWorkerGetsOneConnection(t *testing.T) {
	for old := range 2 {
		var m metered
		all := rings(t, 2, func(t testing.TB, cfgs []Config) []Transport {
			all := linked(startServer(t), func(l *Links) { l.Dial = m.dial })(t, cfgs)
			direct := all[old].(*directTransport)
			direct.Transport = earlier{direct.Transport}
			return all
		}, defaultChunks)
		linkUp(t, all)
		checkAllGather(t, all, evenParts(3<<20, len(all)))
		require.Len(t, m.conns, 1)
	}
}

func TestIntegersArePackedForSeveralConnections(t *testing.T) {
	all := rings(t, 3, linked(startServer(t)), defaultChunks, func(c *Config) { c.Apart = true })
	linkUp(t, all)
	const n = 5<<20 + 3
	parts, x := evenParts(n, len(all)), make([][]int64, len(all))
	requireNone(t, together(all, func(rank int, r *Ring) error {
		x[rank] = make([]int64, n)
		for i := range x[rank] {
			x[rank][i] = int64(i * (rank + 1))
		}
		return r.ReduceScatterInt64(t.Context(), 1, "sums", x[rank], parts)
	}))
	lo := 0
	for rank, part := range parts {
		for i := lo; i < lo+part; i++ {
			if x[rank][i] != int64(6*i) {
				t.Fatalf("rank %d has %d at %d", rank, x[rank][i], i)
			}
		}
		lo += part
	}
	checkAllGather(t, all, parts)
}
