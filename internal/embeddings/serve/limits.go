package serve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"sync/atomic"
	"time"
)

// These limits keep slow and greedy clients from starving the others.
const (
	maxInFlight  = 256 << 20 // bytes of all requests and responses in progress
	largeBytes   = 8 << 20   // a larger request must leave a quarter of maxInFlight to the smaller ones
	requestBytes = 64 << 10  // bytes that a request counts as without its bodies; also the limit of its headers
	stallTime    = 10 * time.Second
	minimumRate  = 16 << 10         // bytes a second, on average, after the first stallTime of a transfer
	idleTime     = 11 * time.Minute // Load balancers keep an idle connection for up to ten minutes, and must close it first.
)

var (
	errBusy     = errors.New("the server has too many bytes in flight; send the request again in a moment")
	errTooLarge = fmt.Errorf("the request is larger than %d MB; send fewer or smaller images", MaxBody>>20)
	errTooSlow  = fmt.Errorf("the request stalled for %v, or came at less than %d KB/s; send it again", stallTime, minimumRate>>10)
)

// exchange wraps a request's body and its response. It counts the bytes of both as in flight until the request ends, and sets
// deadlines for both transfers.
type exchange struct {
	http.ResponseWriter
	control   *http.ResponseController
	body      io.ReadCloser
	inFlight  *atomic.Int64 // bytes in flight in the whole server
	heldBytes int64         // this exchange's share of inFlight

	upload, download transfer
}

// transfer is a body in progress.
type transfer struct {
	began time.Time
	bytes int64
}

// deadline is when the next bytes must have been transferred. The first call starts the transfer's clock.
func (t *transfer) deadline() time.Time {
	now := time.Now()
	if t.began.IsZero() {
		t.began = now
	}
	// earned is the moment up to which the bytes so far have paid at minimumRate. A transfer that lags behind it loses that much of
	// stallTime, and one that is ahead gains nothing.
	earned := t.began.Add(time.Duration(t.bytes) * time.Second / minimumRate)
	return now.Add(stallTime + min(0, earned.Sub(now)))
}

// limit wraps each request in an exchange. Errors of setting deadlines are ignored: they occur only on connections that have
// ended, or in tests without a connection.
func (s *Server) limit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x := &exchange{ResponseWriter: w, control: http.NewResponseController(w), body: http.MaxBytesReader(w, r.Body, MaxBody), inFlight: &s.inFlight}
		defer func() { x.inFlight.Add(-x.heldBytes) }()
		if r.ContentLength != 0 { // This also covers a body that only the HTTP server reads, to discard it.
			_ = x.control.SetReadDeadline(x.upload.deadline())
		}
		limited := *r // Copy the request, since the HTTP server inspects the body of the original.
		limited.Body = x
		switch {
		case isProbe(r): // a busy server is alive
			next.ServeHTTP(x, &limited)
		case r.ContentLength > MaxBody:
			fail(x, errTooLarge)
		// A declared length that cannot fit is refused at once. It is not reserved: Read counts the bytes as they arrive.
		case !fits(r.ContentLength, s.inFlight.Load()+r.ContentLength):
			fail(x, errBusy)
		default:
			if reserved := x.reserve(requestBytes); !reserved {
				fail(x, errBusy)
				return
			}
			next.ServeHTTP(x, &limited)
		}
	})
}

// fits reports whether an exchange may hold exchangeBytes when the whole server then holds serverBytes.
func fits(exchangeBytes, serverBytes int64) bool {
	if exchangeBytes > largeBytes {
		return serverBytes <= maxInFlight/4*3
	}
	return serverBytes <= maxInFlight
}

// reserve counts n more bytes as in flight if they fit, and reports whether they did.
func (x *exchange) reserve(n int) bool {
	serverBytes := x.inFlight.Add(int64(n))
	if !fits(x.heldBytes+int64(n), serverBytes) {
		x.inFlight.Add(-int64(n))
		return false
	}
	x.heldBytes += int64(n)
	return true
}

// Read reads the body of the request. Bytes count when they arrive, so a client cannot reserve what it does not send.
func (x *exchange) Read(p []byte) (int, error) {
	_ = x.control.SetReadDeadline(x.upload.deadline())
	n, err := x.body.Read(p)
	x.upload.bytes += int64(n)
	if err == io.EOF { // Otherwise the deadline would cancel the request while its answer is computed.
		_ = x.control.SetReadDeadline(time.Time{})
	}
	reserved := x.reserve(n)
	switch {
	case !reserved:
		return n, errBusy
	case errors.As(err, new(*http.MaxBytesError)):
		return n, errTooLarge
	case errors.Is(err, os.ErrDeadlineExceeded):
		return n, errTooSlow
	}
	return n, err
}

// Close closes the body of the request.
func (x *exchange) Close() error { return x.body.Close() }

// Unwrap returns the response below the exchange.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// Write writes to the body of the response.
func (x *exchange) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		_ = x.control.SetWriteDeadline(x.download.deadline())
		var n int
		// Each write is one second's worth at minimumRate, so that the deadline moves on while a slow client makes progress.
		n, err = x.ResponseWriter.Write(p[written:min(len(p), written+minimumRate)])
		written += n
		x.download.bytes += int64(n)
	}
	return written, err
}

// send responds with a complete body, so that a slow client holds only those bytes and no other resource.
func send(w http.ResponseWriter, contentType string, body []byte) {
	if x, ok := w.(*exchange); ok && !x.reserve(len(body)) {
		fail(w, errBusy)
		return
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body) // the client may have gone
}

// statusClientGone is nginx's status for a request that its client has given up, which is no failure of the server.
const statusClientGone = 499

// fail responds with an error and its status.
func fail(w http.ResponseWriter, err error) {
	statusOfLimit := map[error]int{
		errBusy: http.StatusServiceUnavailable, errTooLarge: http.StatusRequestEntityTooLarge, errTooSlow: http.StatusRequestTimeout,
	}
	for limit, status := range statusOfLimit {
		if errors.Is(err, limit) {
			if limit == errBusy {
				w.Header().Set("Retry-After", "1")
			}
			w.Header().Set("Connection", "close") // without waiting for the rest of the request
			refuse(w, status, limit)
			return
		}
	}
	switch {
	case errors.As(err, new(badRequest)):
		refuse(w, http.StatusBadRequest, err)
	case errors.As(err, new(notFound)):
		refuse(w, http.StatusNotFound, err)
	case errors.Is(err, context.Canceled):
		refuse(w, statusClientGone, errors.New("the client has closed the connection"))
	default:
		refuse(w, http.StatusInternalServerError, err)
	}
}
