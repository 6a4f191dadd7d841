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

// These limits keep slow and greedy clients from starving the others. MaxBody (request.go) limits the body of a single request.
const (
	maxInFlight  = 256 << 20        // bytes of all requests and responses in progress
	largeBytes   = 8 << 20          // a larger request must leave a quarter of maxInFlight to the smaller ones
	requestBytes = 64 << 10         // bytes that a request counts as without its bodies; also the limit of its headers
	stallTime    = 10 * time.Second // the longest pause in a transfer
	minimumRate  = 16 << 10         // bytes a second, on average, after the first stallTime of a transfer
	idleTime     = 11 * time.Minute // Load balancers keep an idle connection for up to ten minutes, and must close it first.
)

var (
	errBusy     = errors.New("the server has too many bytes in flight; send the request again in a moment")
	errTooLarge = fmt.Errorf("the request is larger than %d MB; send fewer or smaller images", MaxBody>>20)
	errTooSlow  = fmt.Errorf("the request stalled for %v, or came at less than %d KB/s; send it again", stallTime, minimumRate>>10)
)

// exchange wraps a request's body and its response. It counts the bytes of both as in flight until the request ends, and sets
// deadlines for both transfers. A handler gets it twice: as its ResponseWriter, and as the Body of its request.
type exchange struct {
	http.ResponseWriter
	control   *http.ResponseController // sets the connection's deadlines
	body      io.ReadCloser            // the request's body, which fails after MaxBody bytes
	inFlight  *atomic.Int64            // bytes in flight in the whole server
	heldBytes int64                    // this exchange's share of inFlight

	upload, download transfer // the request's body, and the response's
}

// transfer is a body in progress.
type transfer struct {
	began time.Time
	bytes int64 // bytes transferred so far
}

// deadline is when the next bytes must have been transferred. The first call starts the transfer's clock.
func (t *transfer) deadline() time.Time {
	now := time.Now()
	if t.began.IsZero() {
		t.began = now
	}
	// dueAtMinimumRate is when a transfer at minimumRate would have come this far. If that is in the past, this transfer lags, and the
	// lag is taken off stallTime. A transfer that is ahead gains nothing.
	dueAtMinimumRate := t.began.Add(time.Duration(t.bytes) * time.Second / minimumRate)
	return now.Add(stallTime + min(0, dueAtMinimumRate.Sub(now)))
}

// limit wraps each request in an exchange. Errors of setting deadlines are ignored: they occur only on connections that have
// ended, or in tests without a connection.
func (s *Server) limit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		x := &exchange{ResponseWriter: w, control: http.NewResponseController(w), body: http.MaxBytesReader(w, r.Body, MaxBody), inFlight: &s.inFlight}
		defer func() { x.inFlight.Add(-x.heldBytes) }()
		if r.ContentLength != 0 { // The deadline must also hold if no handler reads the body, and net/http discards it.
			_ = x.control.SetReadDeadline(x.upload.deadline())
		}
		limited := *r // Copy the request, since the HTTP server inspects the body of the original.
		limited.Body = x
		declaredBytes := requestBytes + max(0, r.ContentLength) // An unknown length is -1.
		switch {
		case isProbe(r): // A liveness or readiness probe is never refused here, since a busy server is still healthy.
			next.ServeHTTP(x, &limited)
		case r.ContentLength > MaxBody:
			fail(x, errTooLarge)
		// A declared length that cannot fit is refused at once. It is not reserved: Read counts the bytes as they arrive.
		case !fits(declaredBytes, s.inFlight.Load()+declaredBytes):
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

// reserveResponse counts a response of n bytes as in flight. It returns errBusy only if the response would fit on an idle server.
func (x *exchange) reserveResponse(n int) error {
	exchangeBytes := x.heldBytes + int64(n)
	if !fits(exchangeBytes, exchangeBytes) {
		return badRequest{fmt.Errorf("the request and its answer have %d MB, which is too much; send fewer images, or lower top", exchangeBytes>>20)}
	}
	if !x.reserve(n) {
		return errBusy
	}
	return nil
}

// Read reads the body of the request. Bytes count when they arrive, so a client cannot reserve what it does not send.
func (x *exchange) Read(p []byte) (int, error) {
	_ = x.control.SetReadDeadline(x.upload.deadline())
	n, err := x.body.Read(p)
	x.upload.bytes += int64(n)
	if err == io.EOF { // Otherwise the deadline would cancel the request while its answer is computed.
		_ = x.control.SetReadDeadline(time.Time{})
	}
	reserved := n == 0 || x.reserve(n)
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

// Unwrap returns the response below the exchange, as http.ResponseController requires.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// Write writes to the body of the response. It does not count the bytes as in flight; send does that beforehand.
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

// send responds with a complete body, so that a slow client holds only those bytes and no other resource. If w is an exchange and
// the body does not fit among the bytes in flight, the response is an error instead.
func send(w http.ResponseWriter, contentType string, body []byte) {
	if x, ok := w.(*exchange); ok {
		if err := x.reserveResponse(len(body)); err != nil {
			fail(w, err)
			return
		}
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body) // the client may have gone
}

// statusClientGone is nginx's status for a request that its client has given up, which is no failure of the server.
const statusClientGone = 499

// fail chooses the HTTP status of an error, and has refuse write both as JSON. Handlers wrap the client's mistakes in badRequest or
// notFound. Any unknown error is the server's.
func fail(w http.ResponseWriter, err error) {
	statusOfLimit := map[error]int{
		errBusy: http.StatusServiceUnavailable, errTooLarge: http.StatusRequestEntityTooLarge, errTooSlow: http.StatusRequestTimeout,
	}
	for limitErr, status := range statusOfLimit {
		if errors.Is(err, limitErr) {
			if limitErr == errBusy {
				w.Header().Set("Retry-After", "1")
			}
			w.Header().Set("Connection", "close") // The server then need not wait for the rest of the request.
			refuse(w, status, limitErr)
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
