package bucket

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"
)

// A store that falls silent, before an answer or in the middle of it, costs time alone if it answers again, and is otherwise an
// error in one sentence. A slow one is neither, however long it takes.
func TestSilentAndSlowServers(t *testing.T) {
	content := []byte("0123456789")
	for _, c := range []struct {
		name   string
		silent func(request int64, sent int) bool
		want   string
	}{
		{"always", func(int64, int) bool { return true }, "cannot read s3://bucket/run/pack: the store does not answer"},
		{"at first", func(request int64, _ int) bool { return request == 1 }, ""},
		{"in the middle", func(request int64, sent int) bool { return request == 1 && sent == 5 }, ""},
		{"never", func(int64, int) bool { return false }, ""},
	} {
		test := func(t *testing.T) {
			var requests atomic.Int64
			f := overPipes(t, func(w http.ResponseWriter, r *http.Request) {
				var from, to int
				_, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &from, &to)
				require.NoError(t, err)
				request := requests.Add(1)
				for i, b := range content[from : to+1] {
					if c.silent(request, i) {
						<-r.Context().Done()
						return
					}
					if i == 0 {
						w.Header().Set("Content-Length", strconv.Itoa(to+1-from))
						w.WriteHeader(http.StatusPartialContent)
					}
					_, _ = w.Write([]byte{b})
					w.(http.Flusher).Flush()
					time.Sleep(Silence / 5) // all of them take twice as long as a silence may
				}
			})
			got := make([]byte, len(content))
			err := f.Range(t.Context(), "pack", AnyVersion, got, 0)
			if c.want != "" {
				require.EqualError(t, err, c.want)
				return
			}
			require.NoError(t, err)
			require.Equal(t, content, got)
		}
		t.Run(c.name, func(t *testing.T) { synctest.Test(t, test) })
	}
}

// The server never answers, so the length of the silence does not matter.
func TestRealConnectionsEndAfterASilence(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer server.Close()
	f := &Folder{"s3://bucket/run", "run/", storeAt(t, server.URL, patience{tries: 1, silence: time.Millisecond})}
	require.ErrorIs(t, f.Range(t.Context(), "pack", AnyVersion, make([]byte, 1), 0), ErrAway)
}

func storeAt(t *testing.T, endpoint string, p patience) *s3Store {
	t.Setenv("AWS_ENDPOINT_URL", endpoint)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	store, err := openS3(t.Context(), "bucket", p)
	require.NoError(t, err)
	return store
}

// overPipes returns a folder whose client reaches a handler without sockets, so that both can run in virtual time.
func overPipes(t *testing.T, handler http.HandlerFunc) *Folder {
	listener := make(pipes)
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(listener) }() // it ends with ErrServerClosed
	t.Cleanup(func() { require.NoError(t, server.Shutdown(context.Background())) })
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		listener <- far
		return &idleTimeoutConn{Conn: near, silence: Silence}, nil
	}}
	store := storeAt(t, "http://127.0.0.1:0", patience{tries: 2, silence: Silence})
	store.client = s3.New(store.client.Options(), func(o *s3.Options) { o.HTTPClient = &http.Client{Transport: transport} })
	return &Folder{"s3://bucket/run", "run/", store}
}

// pipes is a listener that accepts the connections which are sent to it.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	conn, open := <-p
	if !open {
		return nil, net.ErrClosed
	}
	return conn, nil
}

func (p pipes) Close() error {
	close(p)
	return nil
}

func (pipes) Addr() net.Addr { return new(net.TCPAddr) }
