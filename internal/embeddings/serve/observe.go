package serve

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// outcome is a ResponseWriter that records the status of the response, and why the request was refused.
type outcome struct {
	http.ResponseWriter
	draining *atomic.Bool // whether the server is stopping
	status   int          // 0 until the header is written
	reason   string       // why the request was refused
}

// WriteHeader records the status. If the server is stopping, it tells the client to use another connection for its next request.
func (o *outcome) WriteHeader(status int) {
	if o.draining.Load() {
		o.Header().Set("Connection", "close")
	}
	o.status = status
	o.ResponseWriter.WriteHeader(status)
}

// Write writes to the body of the response.
func (o *outcome) Write(p []byte) (int, error) {
	if o.status == 0 {
		o.WriteHeader(http.StatusOK)
	}
	return o.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController set deadlines.
func (o *outcome) Unwrap() http.ResponseWriter { return o.ResponseWriter }

// noteReason records why a request is refused, for the log. w is the request's outcome, or the exchange (limits.go) that wraps it.
func noteReason(w http.ResponseWriter, err error) {
	if x, ok := w.(*exchange); ok {
		w = x.ResponseWriter
	}
	if o, ok := w.(*outcome); ok {
		o.reason = err.Error()
	}
}

// observe records the duration of all requests except probes, by route, and logs the refused requests.
func (s *Server) observe(routes *http.ServeMux, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		began := time.Now()
		o := &outcome{ResponseWriter: w, draining: &s.draining}
		next.ServeHTTP(o, r)
		if isProbe(r) {
			return
		}
		status := cmp.Or(o.status, http.StatusOK)
		_, pattern := routes.Handler(r)
		// The pattern becomes a label of the metric, which clients must not be able to choose. For a redirect, it can be the
		// client's own path.
		isRoute := strings.Contains(pattern, " /") // A route's pattern has the form "METHOD /PATH".
		isRedirect := status/100 == 3 && status != http.StatusNotModified
		if !isRoute || isRedirect {
			pattern = "other"
		}
		s.instruments.requests.Record(r.Context(), time.Since(began).Seconds(),
			metric.WithAttributes(attribute.String("route", strings.TrimSuffix(pattern, "{$}")), attribute.Int("status", status)))
		if status >= http.StatusBadRequest && status != statusClientGone {
			s.refusals.warn(status, "request refused", "status", status, "request", fmt.Sprintf("%.20s %.200s", r.Method, r.URL.Path),
				"client", r.RemoteAddr, "reason", fmt.Sprintf("%.300s", cmp.Or(o.reason, http.StatusText(status))))
		}
	})
}

// linesPerMinute is how many refusals of one status are logged, so that a flood of one kind hides no other.
const linesPerMinute = 10

// failedConnections is the kind of the log lines about connections, which have no HTTP status.
const failedConnections = 0

// boundedLog is a log that clients cannot flood. The kind of a line is its HTTP status, or failedConnections.
// A line says how many of its kind were left out before it.
type boundedLog struct {
	to *slog.Logger

	mu    sync.Mutex
	kinds map[int]logWindow // the current minute of each kind
}

// logWindow counts the lines of one kind in a minute.
type logWindow struct {
	began           time.Time
	logged, omitted int
}

// warn logs a line, unless its kind has used up its lines of this minute.
func (l *boundedLog) warn(kind int, message string, args ...any) {
	omitted, admitted := l.admit(kind)
	if !admitted {
		return
	}
	if omitted > 0 {
		args = append(args, "omitted", omitted)
	}
	l.to.Warn(message, args...)
}

// admit reports whether a line of a kind may be written, and how many lines of that kind were omitted before it.
func (l *boundedLog) admit(kind int) (omitted int, admitted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := l.kinds[kind]
	if time.Since(w.began) >= time.Minute {
		omitted = w.omitted
		w = logWindow{began: time.Now()}
	}
	admitted = w.logged < linesPerMinute
	if admitted {
		w.logged++
	} else {
		w.omitted++
	}
	if l.kinds == nil {
		l.kinds = map[int]logWindow{}
	}
	l.kinds[kind] = w
	return omitted, admitted
}

// Write takes a line of the HTTP server's own log, such as the report of a failed TLS handshake.
func (l *boundedLog) Write(line []byte) (int, error) {
	l.warn(failedConnections, "connection failed", "reason", strings.TrimSpace(string(line)))
	return len(line), nil
}
