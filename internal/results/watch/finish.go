package watch

import (
	"maps"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"
)

// This file ends a Board, which serves the dashboard of a command. A viewer is a browser tab in which the dashboard is open. It
// asks for the page again and again, until it gets the last page.

const (
	// refreshInterval is the time between two requests of an open dashboard.
	refreshInterval = 2 * time.Second
	// refreshPatience is the longest time between two such requests, including the request itself.
	refreshPatience = refreshInterval + askPatience + time.Second/2
	// viewersKept bounds the number of open dashboards that a board waits for.
	viewersKept = 100
)

// Continuation says how to continue the command that serves a board. An open dashboard shows it once that command no longer answers.
type Continuation struct {
	Advice  string // in sentences
	Command string // for a shell; may be empty
}

// ContinueWith says that the board's runs end with this process, and how to continue them if it is killed.
func (b *Board) ContinueWith(c Continuation) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.continuation = &c
}

// Finish is like End, and makes the board serve the report in reportFile from now on. If that file is missing, the board keeps
// its page.
func (b *Board) Finish(reportFile string) {
	report, _ := os.ReadFile(reportFile) // The command has already said why there is no report.
	b.ending.end(report)
}

// End says that the command ends normally. It waits briefly until the open dashboards know that, or they would report a crash.
func (b *Board) End() { b.ending.end(nil) }

// ending tells the open dashboards that their command has ended.
type ending struct {
	mu        sync.Mutex
	viewers   map[string]time.Time // time of the last request of each open dashboard, by its random name
	allServed chan struct{}        // nil before the end; closed once every viewer has got the last page
	report    []byte               // the run's report; nil before the end, and if there is none
}

// end marks the end, and waits until all viewers have got the last page, or for refreshPatience. Further calls do nothing.
func (e *ending) end(report []byte) {
	e.mu.Lock()
	if e.allServed != nil {
		e.mu.Unlock()
		return
	}
	e.report = report
	e.allServed = make(chan struct{})
	e.forgetClosed()
	watched := len(e.viewers) > 0
	e.mu.Unlock()
	if !watched {
		return
	}
	select {
	case <-e.allServed:
	case <-time.After(refreshPatience):
	}
}

// forgetClosed drops the viewers that have stopped asking. The caller holds mu.
func (e *ending) forgetClosed() {
	maps.DeleteFunc(e.viewers, func(_ string, asked time.Time) bool { return time.Since(asked) >= refreshPatience })
}

// visit notes the request of a viewer. It returns whether the command has ended, and its report if it has one.
func (e *ending) visit(r *http.Request) (ended bool, report []byte) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.allServed != nil {
		return true, e.report
	}
	e.forgetClosed()
	// An open dashboard sends its random name in the parameter refresh.
	if r.URL.Query().Has("refresh") && len(e.viewers) < viewersKept {
		if e.viewers == nil {
			e.viewers = map[string]time.Time{}
		}
		e.viewers[r.URL.Query().Get("refresh")] = time.Now()
	}
	return false, nil
}

// serveLast answers with the final page, after which a viewer sends no more requests. It may be called only after visit has
// reported the end.
func (e *ending) serveLast(w http.ResponseWriter, r *http.Request, page []byte) {
	w.Header().Set("Metrix-Report", "1")                      // This tells the viewer's script that the page is the last.
	w.Header().Set("Content-Length", strconv.Itoa(len(page))) // The answer is then whole even if the server closes now.
	if _, err := w.Write(page); err != nil || http.NewResponseController(w).Flush() != nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	// Only the request that removes the last viewer closes the channel, so it is closed once.
	hadViewers := len(e.viewers) > 0
	delete(e.viewers, r.URL.Query().Get("refresh"))
	if hadViewers && len(e.viewers) == 0 {
		close(e.allServed)
	}
}

// hold delays the answer to a hidden tab, which asks again at once. Such a tab cannot wait by itself: browsers slow its timers
// down, so it would miss the end of the command.
func hold(r *http.Request) {
	if !r.URL.Query().Has("hidden") {
		return
	}
	select {
	case <-r.Context().Done():
	case <-time.After(refreshInterval):
	}
}
