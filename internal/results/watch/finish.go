package watch

import (
	"net/http"
	"os"
	"strconv"
	"time"
)

// refreshPatience is a little more than the time between two requests of an open dashboard.
const refreshPatience = 3 * time.Second

// Finish makes the board serve the report in a file from now on. If a dashboard is open, it waits a moment for that to fetch the report.
// Without the file, the board stays as it is.
func (b *Board) Finish(reportFile string) {
	report, err := os.ReadFile(reportFile)
	if err != nil {
		return
	}
	fetched := make(chan struct{}, 1)
	b.mu.Lock()
	b.report, b.fetched = report, fetched
	watched := time.Since(b.refreshed) < refreshPatience
	b.mu.Unlock()
	if !watched {
		return
	}
	select {
	case <-fetched:
	case <-time.After(refreshPatience):
	}
}

// serveReport answers with the report, and says so, once there is one.
func (b *Board) serveReport(w http.ResponseWriter, r *http.Request) bool {
	b.mu.Lock()
	report, fetched := b.report, b.fetched
	if r.URL.Query().Has("refresh") {
		b.refreshed = time.Now()
	}
	b.mu.Unlock()
	if report == nil {
		return false
	}
	w.Header().Set("Metrix-Report", "1")
	w.Header().Set("Content-Length", strconv.Itoa(len(report))) // so the answer is whole even if the server closes now
	if _, err := w.Write(report); err == nil && http.NewResponseController(w).Flush() == nil {
		select {
		case fetched <- struct{}{}:
		default:
		}
	}
	return true
}
