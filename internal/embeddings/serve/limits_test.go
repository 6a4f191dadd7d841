package serve

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// pipes is a listener in memory, whose deadlines follow the clock of synctest.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }
func (p pipes) Close() error   { close(p.closed); return nil }
func (p pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// limited runs a test against a server that reads a request, computes for a minute and answers with a MiB. post announces a body
// and sends a part of it.
func limited(t *testing.T, test func(t *testing.T, s *Server, post func(announced, sent int) net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		s, listener := &Server{}, pipes{make(chan net.Conn), make(chan struct{})}
		web := &http.Server{Handler: s.limit(jsonHandler(nil, func(r *http.Request, _ *question) (any, error) {
			time.Sleep(time.Minute)
			return make([]byte, 1<<20), r.Context().Err()
		}))}
		go func() { _ = web.Serve(listener) }()
		var clients []net.Conn
		test(t, s, func(announced, sent int) net.Conn {
			client, server := net.Pipe()
			listener.conns <- server
			clients = append(clients, client)
			_, err := fmt.Fprintf(client, "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n", announced)
			require.NoError(t, err)
			if sent > 0 {
				_, err = client.Write(make([]byte, sent))
				require.NoError(t, err)
			}
			synctest.Wait()
			return client
		})
		time.Sleep(2 * time.Minute)
		require.Zero(t, s.inFlight.Load(), "clients that neither send nor read hold nothing in the end")
		for _, c := range clients {
			require.NoError(t, c.Close())
		}
		require.NoError(t, web.Shutdown(context.Background()))
	})
}

func status(t *testing.T, c net.Conn) int {
	t.Helper()
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	require.NoError(t, err)
	return r.StatusCode
}

func TestTooLargeARequestIsRefusedAtOnce(t *testing.T) {
	limited(t, func(t *testing.T, _ *Server, post func(int, int) net.Conn) {
		began := time.Now()
		require.Equal(t, http.StatusRequestEntityTooLarge, status(t, post(5<<30, 0)))
		require.Zero(t, time.Since(began))
	})
}

func TestStalledUploadsAreBoundedAndLeaveRoomForSmallOnes(t *testing.T) {
	limited(t, func(t *testing.T, s *Server, post func(int, int) net.Conn) {
		var stalled net.Conn
		for range 3 {
			stalled = post(MaxBody, 60<<20)
		}
		require.Equal(t, http.StatusServiceUnavailable, status(t, post(MaxBody, 0)))
		small := post(4<<20, 4<<20)
		require.Equal(t, http.StatusRequestTimeout, status(t, stalled))
		require.Equal(t, http.StatusOK, status(t, small), "the deadline of its upload does not end its computation")
		require.Greater(t, s.inFlight.Load(), int64(5<<20), "its response is not read")
	})
}

func TestAnUploadNeedsAMinimumRate(t *testing.T) {
	for perSecond, want := range map[int]int{minimumRate: http.StatusOK, 1: http.StatusRequestTimeout} {
		limited(t, func(t *testing.T, _ *Server, post func(int, int) net.Conn) {
			c := post(30*perSecond, 0)
			go func() {
				for range 30 {
					time.Sleep(time.Second)
					_, _ = c.Write(make([]byte, perSecond))
				}
			}()
			require.Equal(t, want, status(t, c))
		})
	}
}

func TestTheEarlyRefusalCountsWhatARequestIsCharged(t *testing.T) {
	limited(t, func(t *testing.T, s *Server, post func(int, int) net.Conn) {
		const others = maxInFlight - 1<<20 - requestBytes + 1
		s.inFlight.Add(others)
		defer s.inFlight.Add(-others)
		require.Equal(t, http.StatusServiceUnavailable, status(t, post(1<<20, 0)))
	})
}

func TestALargeUploadMayEndOnABusyServer(t *testing.T) {
	w := httptest.NewRecorder()
	x := &exchange{ResponseWriter: w, control: http.NewResponseController(w), body: http.NoBody, inFlight: new(atomic.Int64)}
	require.True(t, x.reserve(2*largeBytes))
	x.inFlight.Store(maxInFlight) // Small requests have taken the rest.
	_, err := x.Read(make([]byte, 1))
	require.Equal(t, io.EOF, err)
}

func TestOnlyAResponseThatCanFitIsWorthARetry(t *testing.T) {
	const held = maxInFlight/4*3 - 10
	for size, want := range map[int]int{10: http.StatusServiceUnavailable, 11: http.StatusBadRequest} {
		w := httptest.NewRecorder()
		x := &exchange{ResponseWriter: w, control: http.NewResponseController(w), inFlight: new(atomic.Int64)}
		require.True(t, x.reserve(held))
		x.inFlight.Add(1) // another request
		send(x, "application/json", make([]byte, size))
		require.Equal(t, want, w.Code)
		require.Equal(t, want == http.StatusServiceUnavailable, w.Header().Get("Retry-After") != "")
	}
}
