package browsertest

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

//go:embed layout.js
var layoutScript string

// View is a page at one width.
type View struct {
	Path    string
	Width   int
	Clipped []string // what is cut off, needs scrolling sideways, or runs out of its box
	Errors  []string // errors of the script
	Text    string   // visible text of the page
}

// Inspect opens pages of a site at 1280 and at 390 pixels, unfolds their details, and runs a script in each.
func (b Browser) Inspect(t *testing.T, site http.Handler, script string, paths ...string) (views []View) {
	t.Helper()
	arguments, err := json.Marshal([]any{paths, script})
	require.NoError(t, err)
	mux := http.NewServeMux()
	mux.Handle("/", site)
	mux.HandleFunc("/inspect", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "<!doctype html><body><script>%s\ninspect(...%s)</script>", layoutScript, arguments)
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	dom := b.Open(t, server.URL+"/inspect", time.Minute)
	_, found, _ := strings.Cut(dom, "<body>")
	found, _, _ = strings.Cut(found, "</body>")
	require.NoError(t, json.Unmarshal([]byte(html.UnescapeString(found)), &views), dom)
	require.Len(t, views, 2*len(paths))
	return views
}

// RequireWhole is Inspect, and fails the test if anything is clipped.
func (b Browser) RequireWhole(t *testing.T, site http.Handler, script string, paths ...string) []View {
	t.Helper()
	views := b.Inspect(t, site, script, paths...)
	for _, v := range views {
		require.Empty(t, append(v.Errors, v.Clipped...), "%s at %d pixels", v.Path, v.Width)
	}
	return views
}
