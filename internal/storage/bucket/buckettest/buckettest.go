// Package buckettest gives tests a folder in an object store. The folder is in a Strict store, or in a bucket of the server that
// scripts/store-check.sh has started.
package buckettest

import (
	"cmp"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Variable is the environment variable that names the bucket of a real server, such as s3://tests.
const Variable = "METRIX_TEST_BUCKET"

// Folder returns the address of an empty folder, and gives the test an empty cache. Without a real server, it starts a Strict store,
// unless the test has one already.
func Folder(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	if os.Getenv(Variable) == "" && os.Getenv(strictVariable) == "" {
		StrictStore(t)
	}
	// The path of a temporary folder is unique, and so gives a unique name.
	name := strings.ReplaceAll(strings.Trim(filepath.ToSlash(dir), "/"), "/", "-")
	return cmp.Or(os.Getenv(Variable), "s3://runs") + "/" + name
}

// File returns the file:// address of a local folder, which it creates if it is missing.
func File(t *testing.T, dir string) string {
	t.Helper()
	require.NoError(t, os.MkdirAll(dir, 0o755))
	return "file://" + filepath.ToSlash(dir)
}

// Between puts a proxy between the clients and the S3 server. The proxy passes every request to spoil, which may break it or
// forward it to the server. Without a real server, Between starts a Strict one.
func Between(t *testing.T, spoil func(w http.ResponseWriter, r *http.Request, server http.Handler)) {
	t.Helper()
	server := serverOf(t)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { spoil(w, r, server) }))
	t.Cleanup(proxy.Close)
	t.Setenv("AWS_ENDPOINT_URL", proxy.URL)
}

func serverOf(t *testing.T) http.Handler {
	t.Helper()
	if os.Getenv(Variable) == "" {
		return StrictStore(t)
	}
	server, err := url.Parse(os.Getenv("AWS_ENDPOINT_URL"))
	require.NoError(t, err)
	return &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(server)
		r.Out.Host = r.In.Host // The Host header is part of the signature.
	}}
}
