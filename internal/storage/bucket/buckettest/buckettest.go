// Package buckettest gives tests a folder in an object store: in a Strict store, or, if scripts/store-check.sh has started a server,
// in a bucket of that.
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

// Variable names the bucket of a server, such as s3://tests.
const Variable = "METRIX_TEST_BUCKET"

// Folder returns the address of an empty folder.
func Folder(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	if os.Getenv(Variable) == "" && os.Getenv(strictVariable) == "" {
		StrictStore(t)
	}
	return cmp.Or(os.Getenv(Variable), "s3://runs") + "/" + strings.ReplaceAll(strings.Trim(filepath.ToSlash(dir), "/"), "/", "-")
}

// File returns the address of a folder of this machine, which is made if it is missing.
func File(t *testing.T, dir string) string {
	t.Helper()
	require.NoError(t, os.MkdirAll(dir, 0o755))
	return "file://" + filepath.ToSlash(dir)
}

// Between stands between clients and the server of S3 from now on, and spoils some requests. Without a server, it starts a Strict one.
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
		r.Out.Host = r.In.Host // which is signed
	}}
}
