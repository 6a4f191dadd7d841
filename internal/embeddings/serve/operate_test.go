package serve

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// unloaded is a server that has no model yet. Its only route that answers is /metrics.
func unloaded(t *testing.T, c Config) *Server {
	if c.Metrics == nil {
		c.Metrics = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	s, err := NewServer(c)
	require.NoError(t, err)
	return s
}

// respond answers a request with headers, given as names and values.
func respond(s *Server, method, url string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, url, nil)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, r)
	return w
}

func TestProbesNeedNoTokenAndNoRoom(t *testing.T) {
	s := unloaded(t, Config{Token: "T\n", Hosts: []string{"shop"}, PathPrefix: "search/"})
	require.Equal(t, http.StatusUnauthorized, respond(s, "GET", "http://shop/metrics").Code)
	for path, want := range map[string]int{"/metrics": http.StatusOK, "/search/metrics": http.StatusOK, "/searchmetrics": http.StatusNotFound} {
		require.Equal(t, want, respond(s, "GET", "http://shop"+path, "Authorization", "Bearer T").Code, path)
	}
	s.inFlight.Store(maxInFlight)
	require.Equal(t, "ok\n", respond(s, "GET", "http://balancer/healthz").Body.String())
	require.Equal(t, http.StatusServiceUnavailable, respond(s, "GET", "http://balancer/readyz").Code)
	close(s.loaded)
	require.Equal(t, "ok\n", respond(s, "GET", "http://balancer/search/readyz").Body.String())
}

func TestOnlyNamedHostsAndOriginsAreAllowed(t *testing.T) {
	for _, token := range []string{"", "T"} {
		s := unloaded(t, Config{Token: token, Public: token == "", Hosts: []string{"Search.Example"}, Origins: []string{"https://Shop.Example:443/"}})
		for host, want := range map[string]int{"search.example:8080": http.StatusOK, "[::1]:80": http.StatusOK, "other.example": http.StatusForbidden} {
			require.Equal(t, want, respond(s, "GET", "http://"+host+"/metrics", "Authorization", "Bearer T").Code, host)
		}
		for origin, allowed := range map[string]bool{"https://shop.example": true, "http://shop.example": false, "null": false} {
			w := respond(s, "OPTIONS", "http://localhost/v1/search", "Origin", origin, "Access-Control-Request-Method", "POST", "Access-Control-Request-Headers", "authorization")
			require.Equal(t, allowed, w.Code == http.StatusNoContent && w.Header().Get("Access-Control-Allow-Headers") == "authorization", origin)
			w = respond(s, "GET", "http://localhost/metrics", "Origin", origin)
			require.Equal(t, allowed, w.Header().Get("Access-Control-Allow-Origin") != "", origin)
		}
	}
	for want, c := range map[string]Config{
		"--token is blank": {Token: "\n"}, "control character": {Token: "a\nb"}, "--path-prefix": {PathPrefix: "https://shop/search"},
		"leave out one": {Token: "T", Public: true}, "--allow-host": {Hosts: []string{"*.example"}}, "--allow-origin": {Origins: []string{"shop.example"}},
	} {
		_, err := NewServer(c)
		require.ErrorContains(t, err, want)
	}
}

func TestRefusalsAreLoggedAtABoundedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s := unloaded(t, Config{Token: "T", Log: slog.New(slog.NewTextHandler(&log, nil))})
		for range linesPerMinute + 90 {
			respond(s, "GET", "http://localhost/a%0Ab", "Authorization", "Bearer nearly-right")
		}
		respond(s, "GET", "http://localhost/nowhere", "Authorization", "Bearer T")
		require.Equal(t, linesPerMinute+1, strings.Count(log.String(), "\n"))
		require.Contains(t, log.String(), "the token is missing or wrong")
		require.Contains(t, log.String(), "status=404")
		require.NotContains(t, log.String(), "nearly-right")
		time.Sleep(time.Minute)
		respond(s, "GET", "http://localhost/")
		require.Contains(t, log.String(), "omitted=90")
	})
}

func TestAServerThatStopsAnswersWhatItHasAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := unloaded(t, Config{Public: true, Metrics: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(time.Minute)
			fmt.Fprint(w, "done")
		})})
		listener, stop := pipes{make(chan net.Conn), make(chan struct{})}, make(chan struct{})
		var serving sync.WaitGroup
		serving.Go(func() { assert.NoError(t, s.Serve(t.Context(), &closedOnce{Listener: listener}, stop)) })
		get := func(c net.Conn, path string) {
			_, err := fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n", path)
			require.NoError(t, err)
		}
		read := func(c net.Conn) *http.Response {
			r, err := http.ReadResponse(bufio.NewReader(c), nil)
			require.NoError(t, err)
			_, err = io.Copy(io.Discard, r.Body)
			require.NoError(t, err)
			return r
		}
		var clients [3]net.Conn
		for i := range clients {
			var server net.Conn
			clients[i], server = net.Pipe()
			listener.conns <- server
			get(clients[i], livenessPath)
			require.False(t, read(clients[i]).Close)
		}
		get(clients[0], "/metrics")
		close(stop)
		time.Sleep(lingerTime / 2)
		get(clients[1], livenessPath) // it was idle when the server was stopped
		require.True(t, read(clients[1]).Close)
		require.Equal(t, http.StatusOK, read(clients[0]).StatusCode)
		serving.Wait()
	})
}

// closedOnce may be closed again, as a listener of the network may.
type closedOnce struct {
	net.Listener
	once sync.Once
}

func (c *closedOnce) Close() (err error) {
	c.once.Do(func() { err = c.Listener.Close() })
	return err
}

func TestARenewedCertificateIsLoaded(t *testing.T) {
	cert, key := filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	issue := func(serial int64) (writeKey func()) {
		public, private, err := ed25519.GenerateKey(nil)
		require.NoError(t, err)
		template := &x509.Certificate{SerialNumber: big.NewInt(serial)}
		signed, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
		require.NoError(t, err)
		secret, err := x509.MarshalPKCS8PrivateKey(private)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), 0o600))
		return func() {
			require.NoError(t, os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), 0o600))
		}
	}
	synctest.Test(t, func(t *testing.T) {
		issue(1)()
		config, err := TLSConfig(cert, key)
		require.NoError(t, err)
		shown := func() int64 {
			time.Sleep(pollInterval)
			pair, err := config.GetCertificate(nil)
			require.NoError(t, err)
			return pair.Leaf.SerialNumber.Int64()
		}
		writeKey := issue(2)
		require.EqualValues(t, 1, shown(), "its key is not there yet")
		writeKey()
		require.EqualValues(t, 2, shown())
	})
}

func TestThumbnailsAreCachedWithinABoundAndWaitForQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache := newThumbnails(2 * (100 + entryOverheadBytes))
		var queries activity
		made := ""
		get := func(tag string) time.Duration {
			began := time.Now()
			_, err := cache.get(context.Background(), tag, &queries, func() ([]byte, error) {
				made += tag
				return make([]byte, 100), nil
			})
			require.NoError(t, err)
			return time.Since(began)
		}
		for _, tag := range "abacab" {
			require.Zero(t, get(string(tag)))
		}
		require.Equal(t, "abcb", made)

		time.AfterFunc(time.Second, queries.begin())
		require.Zero(t, get("a"))
		require.Equal(t, time.Second, get("d"))
		queries.begin()
		require.Equal(t, thumbnailPatience, get("e"))
	})
}
