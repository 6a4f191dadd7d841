package watch

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/internal/browsertest"
	"github.com/metrixml/metrix/internal/results/history"
)

// In a real browser, the page that is open takes over what has changed, and says so when its server has ended.
func TestLivePageInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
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
	dom := browser.Open(t, server.URL, 7*time.Second)
	require.Contains(t, dom, `<span class="soft">step 9</span> evaluation`)
	require.NotContains(t, dom, `<span class="soft">step 5</span>`)
	require.Contains(t, dom, ">The program that serves this page has ended")
}

func TestTheDashboardBecomesTheReportInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	report := filepath.Join(t.TempDir(), "report.html")
	require.NoError(t, os.WriteFile(report, []byte("<body><script>document.body.append(6 * 7, ' points')</script>"), 0o644))
	b := new(Board)
	finish := sync.OnceFunc(func() { b.Finish(report) })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b.ServeHTTP(w, r)
		finish()
	}))
	defer server.Close()
	require.Contains(t, browser.Open(t, server.URL, 7*time.Second), "42 points")
}

func TestNothingIsClippedInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	long := strings.Repeat("Milk", 25)
	member := api.MemberStatus{Progress: api.Progress{
		Step: 3, Fault: long, Phases: map[string]float64{"load": 1},
		Stage: api.Stage{Name: "feature extraction", Unit: "images", Done: 120, Total: 3000, SecondsLeft: 62},
	}}
	member.Worker, member.Host = long, long
	sample := &history.Neighbours{Rows: []history.Query{{Class: long, Near: slices.Repeat([]history.Match{{Class: long}}, 6)}}}
	run := &Run{Name: long, History: *ran(long, 50), Neighbours: []Sample{{Neighbours: sample}}}
	run.Status = &api.RunStatus{Phase: api.Running, Members: []api.MemberStatus{member}}
	pages := map[string]*Page{
		"/live": {Title: long, Live: true, Runs: []*Run{run}, Warnings: []string{long}},
		"/compare": {
			Runs: []*Run{run, run}, Keys: [][]string{{"key", long, long}, {"seed", long, long}},
			Table: [][]string{slices.Repeat([]string{"MAP@R"}, 13), append([]string{long}, slices.Repeat([]string{"50.0 ± 1.0"}, 12)...)},
		},
	}
	site := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p := pages[r.URL.Path]; p != nil {
			assert.NoError(t, p.Write(w))
		}
	})
	views := browser.RequireWhole(t, site, "", "/live", "/compare")
	require.Regexp(t, `(?s)Feature extraction.*1m2s left.*120 of 3000 images.*Warning.*Learning rate.*Workers.*Nearest neighbours`, views[0].Text)
}
