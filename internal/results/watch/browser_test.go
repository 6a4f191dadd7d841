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
	"github.com/metrixml/metrix/internal/results/history"
	"github.com/metrixml/metrix/internal/testenv/browsertest"
)

// In a real browser, the page that is open takes over what has changed, and says so when its server has ended.
func TestLivePageInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	b, requests := new(Board), atomic.Int32{}
	tell := func(steps int64) {
		text, err := json.Marshal(ran("demo", steps))
		require.NoError(t, err)
		b.receive(nil, api.NewsCourse, text)
	}
	tell(5)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch requests.Add(1) {
		case 1:
		case 2:
			tell(9)
		default:
			panic(http.ErrAbortHandler) // behaves like a server that is gone
		}
		b.ServeHTTP(w, r)
	}))
	defer server.Close()
	dom := browser.Open(t, server.URL, 7*time.Second)
	require.Contains(t, dom, `<span class="soft">step 9</span> evaluation`)
	require.NotContains(t, dom, `<span class="soft">step 5</span>`)
	require.Contains(t, dom, `role="status"><div class="card">`)
	require.NotContains(t, dom, "Cut off", "the runs of a coordinator outlive it")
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

// livePage serves the page of a run with a worker, as long as answers is true.
func livePage(t *testing.T, p *Page, answers *atomic.Bool) string {
	member := api.MemberStatus{Progress: api.Progress{Step: 3, Stage: api.Stage{Name: "training", Done: 3, Total: 9, SecondsLeft: 558}}}
	member.Worker = "worker-0"
	p.Runs = []*Run{{Name: "a", History: *ran("a", 3), Status: &api.RunStatus{Phase: api.Running, Members: []api.MemberStatus{member}}}}
	p.Runs[0].Losses = []Loss{{"<i>worker-1", "h1", 2, "worker <i>worker-1 left"}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !answers.Load() {
			panic(http.ErrAbortHandler)
		}
		assert.NoError(t, p.Write(w))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestAKilledCommandIsShownAsCutOffInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	command := `cd '/a  b' && metrix train '</pre></template><b>&amp;"' --out ` + strings.Repeat("long", 30) + " --resume"
	var answers atomic.Bool
	answers.Store(true)
	tab := browser.NewTab(t, livePage(t, &Page{Continuation: &Continuation{"Continue:", command}}, &answers))
	requireRunning := func() {
		tab.AwaitText("body", "9m18s left")
		require.Regexp(t, `(?s)Workers\s+Lost <i>worker-1 on h1, near step 2 .*worker-0`, tab.Text("#workers0"))
		require.NotContains(t, tab.Text("body"), "Cut off")
		tab.RequireWhole()
	}
	requireRunning()

	answers.Store(false)
	tab.AwaitText("#gone", "Cut off")
	require.Equal(t, command+"\n", tab.Text(".command"))
	require.Contains(t, tab.Text("#gone"), "3 of 3")
	require.NotRegexp(t, "9m18s|worker-0|report.html", tab.Text("body"))
	tab.RequireWhole()

	answers.Store(true) // Only the connection was lost.
	requireRunning()
}

// Browsers may fire the timers of a hidden tab only once a minute.
func TestAHiddenTabHearsOfTheEndInABrowser(t *testing.T) {
	browser := browsertest.Find(t)
	b := new(Board)
	b.ContinueWith(Continuation{Command: "metrix sweep"})
	var held atomic.Int32
	again := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("hidden") && held.Add(1) == 2 {
			close(again)
		}
		b.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	tab := browser.NewTab(t, server.URL)
	tab.Eval(`Object.defineProperty(document, "hidden", {value: true})
		const fetchNow = fetch
		window.fetch = (url, options) => {
			if (url.includes("hidden")) window.setTimeout = () => {}
			return fetchNow(url, options)
		}`)
	select {
	case <-again:
	case <-time.After(time.Minute):
		t.Fatal("the hidden tab has stopped asking")
	}
	b.End()
	server.Close()
	tab.AwaitText("body", "The command has ended.")
	require.NotContains(t, tab.Text("body"), "Cut off")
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
		"/live": {Title: long, Runs: []*Run{run}, Warnings: []string{long}},
	}
	site := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p := pages[r.URL.Path]; p != nil {
			assert.NoError(t, p.Write(w))
		}
	})
	views := browser.RequireWhole(t, site, "", "/live")
	require.Regexp(t, `(?s)Feature extraction.*1m2s left.*120 of 3000 images.*Warning.*Learning rate.*Workers.*Nearest neighbours`, views[0].Text)
}
