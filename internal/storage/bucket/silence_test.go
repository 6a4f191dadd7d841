package bucket

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A store that falls silent, before an answer or in the middle of it, costs time alone if it answers again, and is otherwise an
// error in one sentence. A slow one is neither, however long it takes.
func TestSilentAndSlowServers(t *testing.T) {
	const silence = 200 * time.Millisecond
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
		t.Run(c.name, func(t *testing.T) {
			var requests atomic.Int64
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
					<-time.After(silence / 5) // all of them take twice as long as a silence may
				}
			}))
			defer server.Close()
			t.Setenv("AWS_ENDPOINT_URL", server.URL)
			t.Setenv("AWS_ACCESS_KEY_ID", "key")
			t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
			b, err := openS3(t.Context(), "bucket", patience{tries: 2, silence: silence, completion: silence})
			require.NoError(t, err)
			f := &Folder{"s3://bucket/run", "run/", b}
			got := make([]byte, len(content))
			err = f.Range(t.Context(), "pack", got, 0)
			if c.want != "" {
				require.EqualError(t, err, c.want)
				return
			}
			require.NoError(t, err)
			require.Equal(t, content, got)
		})
	}
}
