package buckettest

import (
	"encoding/pem"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// latency is the delay of every request to a Strict store.
const latency = 5 * time.Millisecond

// strictVariable is set while a test has a Strict store, so that all the test's folders lie in that store.
const strictVariable = "METRIX_TEST_STRICT_STORE"

// Strict is an in-process S3 server that is as demanding as real ones. Its certificate comes from a private authority, it answers
// late, and it accepts one write per second to a name, as Google Cloud Storage and R2 do. Signatures are not checked.
type Strict struct {
	objects   *objects
	mu        sync.Mutex
	delay     func(*http.Request) time.Duration
	written   map[string]time.Time
	throttled map[string]int
}

// StrictStore starts the server, which has the bucket s3://runs, and points clients to it.
func StrictStore(t *testing.T) *Strict {
	t.Helper()
	s := &Strict{objects: newObjects(t), written: map[string]time.Time{}, throttled: map[string]int{}}
	server := httptest.NewUnstartedServer(s)
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // Clients that give up a TLS handshake would be logged.
	server.StartTLS()
	t.Cleanup(server.Close)
	authority := filepath.Join(t.TempDir(), "authority.pem")
	require.NoError(t, os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	for variable, value := range map[string]string{
		"AWS_ENDPOINT_URL": server.URL, "AWS_CA_BUNDLE": authority, "AWS_REGION": "us-east-1", "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret",
		"XDG_CACHE_HOME": t.TempDir(), strictVariable: "yes",
	} {
		t.Setenv(variable, value)
	}
	return s
}

// Delay makes requests take longer from now on.
func (s *Strict) Delay(by func(*http.Request) time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay = by
}

// Throttled counts the refused writes by their object's name.
func (s *Strict) Throttled() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.throttled)
}

// ServeHTTP implements http.Handler.
func (s *Strict) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	delay, admitted := s.admit(r)
	if !admitted {
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusTooManyRequests)
		_, _ = io.WriteString(w, "<Error><Code>SlowDown</Code><Message>one write per second to an object</Message></Error>")
		return
	}
	select {
	case <-time.After(delay):
		s.objects.ServeHTTP(w, r)
	case <-r.Context().Done():
	}
}

// admit returns how long a request takes, unless it is throttled.
func (s *Strict) admit(r *http.Request) (delay time.Duration, admitted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// An object is written by a plain PUT, or by the POST that completes a multipart upload. Its parts are not throttled.
	inParts := r.URL.Query().Has("uploadId")
	if r.Method == http.MethodPut && !inParts || r.Method == http.MethodPost && inParts {
		name := nameOf(r)
		if time.Since(s.written[name]) < time.Second {
			s.throttled[name]++
			return 0, false
		}
		s.written[name] = time.Now()
	}
	if s.delay == nil {
		return latency, true
	}
	return latency + s.delay(r), true
}
