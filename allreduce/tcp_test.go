package allreduce

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/cluster/natsd"
	"github.com/metrixml/metrix/internal/numeric/dtype"
)

// linked puts links over connections to srv, between ranks that are as on different machines.
func linked(srv *natsd.Server, change ...func(*Links)) opener {
	return func(t testing.TB, cfgs []Config) []Transport {
		all := openNATS(srv, false)(t, cfgs)
		for i, tr := range all {
			links := &Links{NATS: tr.(*natsTransport).nc, connectTimeout: time.Minute, connectionsPerPeer: 4}
			for _, f := range change {
				f(links)
			}
			all[i] = Direct(&elsewhere{tr}, cfgs[i], links)
			t.Cleanup(func() { assert.NoError(t, all[i].Close()) })
		}
		return all
	}
}

// linkUp runs barriers until every rank has links to all that it has met.
func linkUp(t testing.TB, all []*Ring) {
	for begin, up := time.Now(), false; !up; {
		require.Less(t, time.Since(begin), 2*time.Minute, "no link came up")
		requireNone(t, together(all, func(_ int, r *Ring) error { return r.Barrier(t.Context(), 1, "meet") }))
		up = true
		for _, r := range all {
			for _, p := range r.links.peers {
				l := r.links.direct.peers[p.rank].link.Load()
				up = up && l != nil && l.isUp.Load()
			}
		}
	}
}

// Once ranks are connected, what they send no longer goes through the server.
func TestLinksCarryEverything(t *testing.T) {
	srv := startServer(t)
	for _, world := range []int{2, 4} {
		all := rings(t, world, linked(srv), defaultChunks)
		linkUp(t, all)
		requireNone(t, together(all, func(_ int, r *Ring) error { return r.Barrier(t.Context(), 1, "follow") }))
		checkAllGather(t, all, evenParts(world, world)) // which sends the other way
		before := make([]uint64, world)
		for i, r := range all {
			before[i] = r.links.direct.links.NATS.Stats().OutMsgs
		}
		checkAllGather(t, all, evenParts(3<<20, world))
		for i, r := range all {
			require.Equal(t, before[i], r.links.direct.links.NATS.Stats().OutMsgs, "rank %d", i)
		}
	}
}

// certificates issues test certificates, and returns a function that loads the TLS configuration of a role.
func certificates(t *testing.T) func(credentials.Role) *tls.Config {
	folder := filepath.Join(t.TempDir(), "certs")
	require.NoError(t, credentials.Issue(folder))
	return func(role credentials.Role) *tls.Config {
		c, err := credentials.Load(filepath.Join(folder, string(role)), role)
		require.NoError(t, err)
		return c.With(credentials.Worker)
	}
}

// With certificates of a worker everything is encrypted, and who has others is not connected.
func TestLinksWithCertificates(t *testing.T) {
	load := certificates(t)
	all := rings(t, 2, linked(startServer(t), func(l *Links) { l.TLS = load(credentials.Worker) }), defaultChunks)
	linkUp(t, all)
	checkAllGather(t, all, evenParts(3<<20, len(all)))

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	for _, plaintext := range []bool{false, true} {
		b, err := net.Dial("tcp", listener.Addr().String())
		require.NoError(t, err)
		a, err := listener.Accept()
		require.NoError(t, err)
		done := make(chan error, 1)
		go func() {
			_, err := (&Links{TLS: load(credentials.Watcher), Plaintext: plaintext}).greet(t.Context(), b, token{1}, true)
			done <- err
		}()
		_, err = (&Links{TLS: load(credentials.Worker), Plaintext: plaintext}).greet(t.Context(), a, token{1}, false)
		require.ErrorContains(t, err, "watcher.metrix, not worker.metrix")
		require.Error(t, <-done)
	}
}

// tapped is a connection that notes whether some bytes were written to it.
type tapped struct {
	net.Conn
	secret []byte
	seen   *atomic.Bool
}

func (c tapped) Write(b []byte) (int, error) {
	if bytes.Contains(b, c.secret) {
		c.seen.Store(true)
	}
	return c.Conn.Write(b)
}

// Frames are readable on the wire only if both ranks have asked for that.
func TestPlaintextNeedsBothEnds(t *testing.T) {
	config, srv := certificates(t)(credentials.Worker), startServer(t)
	for _, wishes := range [][]bool{{false, false}, {true, false}, {false, true}, {true, true}} {
		t.Run(fmt.Sprint(wishes), func(t *testing.T) {
			const floats = 1 << 18
			var seen atomic.Bool
			rank := 0
			all := rings(t, 2, linked(srv, func(l *Links) {
				l.TLS, l.Plaintext = config, wishes[rank]
				rank++
				l.Dial = func(ctx context.Context, address string) (net.Conn, error) {
					conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
					return tapped{conn, dtype.Bytes(input(99, floats)[:8]), &seen}, err
				}
			}), defaultChunks, apart)
			linkUp(t, all)
			checkAllGather(t, all, evenParts(floats, 2))
			checkBuckets(t, all, evenParts(floats, 2), evenParts(floats, 2), evenParts(100, 2))
			require.Equal(t, wishes[0] && wishes[1], seen.Load())
		})
	}
}

// A frame for an encrypted link has no checksum. If the link has broken meanwhile, it gets one for its way through the server.
func TestFramesGetTheirChecksumBack(t *testing.T) {
	frame := append(make([]byte, headerBytes), "payload"...)
	encodeHeader(frame, header{Kind: kindData, Form: formEncrypted | formReturned}, len(frame)-headerBytes)
	addChecksum(frame)
	h, _, err := decode(frame)
	require.NoError(t, err)
	require.Equal(t, formReturned, h.Form)
	frame[headerBytes]++
	_, _, err = decode(frame)
	require.ErrorContains(t, err, "corrupt")
}

// Without certificates nobody listens where other machines could connect, unless told to.
func TestLinksDoNotListenUnprotected(t *testing.T) {
	everywhere := netip.IPv4Unspecified()
	_, err := new(Links).listen(everywhere)
	require.ErrorContains(t, err, "--tls")
	l, err := (&Links{Insecure: true}).listen(everywhere)
	require.NoError(t, err)
	require.NoError(t, l.Close())
}

var errForbidden = errors.New("the network forbids it")

// Where no connection can be made everything goes through the server, and the log says so once.
func TestLinksThatCannotBe(t *testing.T) {
	all := rings(t, 3, linked(startServer(t), func(l *Links) {
		l.Dial = func(context.Context, string) (net.Conn, error) { return nil, errForbidden }
	}), defaultChunks)
	checkAllGather(t, all, evenParts(3<<20, len(all)))
}

// deaf is a connection through which nothing arrives.
type deaf struct{ net.Conn }

func (d deaf) Read(b []byte) (int, error) {
	for {
		if _, err := d.Conn.Read(b); err != nil {
			return 0, err
		}
	}
}

// A connection that carries messages one way only is not used.
func TestLinksThatCarryOneWay(t *testing.T) {
	all := rings(t, 3, linked(startServer(t), func(l *Links) {
		l.connectTimeout = 100 * time.Millisecond
		l.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			return deaf{conn}, err
		}
	}), defaultChunks)
	for range 3 {
		checkAllGather(t, all, evenParts(3<<20, len(all)))
	}
}

// cutter dials connections that a test can cut.
type cutter struct {
	mu    sync.Mutex
	conns []net.Conn
}

func (c *cutter) dial(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", address)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns = append(c.conns, conn)
	return conn, err
}

// A connection that breaks between collectives costs nothing: the next one goes through the server.
func TestLinkThatBreaks(t *testing.T) {
	var cut cutter
	all := rings(t, 3, linked(startServer(t), func(l *Links) { l.Dial = cut.dial }), defaultChunks)
	linkUp(t, all)
	cut.mu.Lock()
	for _, conn := range cut.conns {
		_ = conn.Close() // the first of a link closes the others
	}
	cut.mu.Unlock()
	for _, r := range all { // else what is sent before a rank notices is lost, and the generation with it
		for l := r.links.direct.peers[r.links.next.rank].link.Load(); l.isUp.Load(); {
			runtime.Gosched()
		}
	}
	checkAllGather(t, all, evenParts(3<<20, len(all)))
}

// Only who knows the token of an offer is connected; strangers do not keep the port.
func TestStrangersAreNotConnected(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	call := func(token token) error {
		conn, err := net.Dial("tcp", listener.Addr().String())
		require.NoError(t, err)
		if conn, err = new(Links).greet(ctx, conn, token, true); err == nil {
			err = conn.Close()
		}
		return err
	}
	done := make(chan error, 1)
	go func() {
		conn, err := new(Links).accept(ctx, listener, token{1})
		if err == nil {
			err = conn.Close()
		}
		done <- err
	}()
	require.Error(t, call(token{2}))
	require.NoError(t, call(token{1}))
	require.NoError(t, <-done)
}
