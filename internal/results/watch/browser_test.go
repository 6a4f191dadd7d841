package watch

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
)

// In a real browser, the page that is open takes over what has changed, and says so when its server has ended.
func TestLivePageInABrowser(t *testing.T) {
	browser := os.Getenv("METRIX_BROWSER")
	if browser == "" {
		t.Skip("set METRIX_BROWSER to a chromium to open the live page in it")
	}
	b, requests := new(Board), atomic.Int32{}
	tell := func(steps int64) {
		text, err := json.Marshal(ran("demo", steps))
		require.NoError(t, err)
		b.hear(nil, api.NewsCourse, text)
	}
	tell(5)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch requests.Add(1) {
		case 1:
		case 2:
			tell(9)
		default:
			panic(http.ErrAbortHandler) // as a server that is gone
		}
		b.ServeHTTP(w, r)
	}))
	defer server.Close()
	dom, err := exec.Command(browser, "--headless=new", "--no-sandbox", "--disable-gpu", "--user-data-dir="+t.TempDir(),
		"--virtual-time-budget=7000", "--dump-dom", server.URL).Output()
	require.NoError(t, err)
	require.Contains(t, string(dom), `<span class="soft">step 9</span> evaluation`)
	require.NotContains(t, string(dom), `<span class="soft">step 5</span>`)
	require.Contains(t, string(dom), "The program that serves this page has ended")
}
