package serve

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"time"
)

const (
	// lingerTime is how long a stopping server leaves idle connections open. A request may be on its way in any of them, and would fail.
	lingerTime = time.Second
	// drainTime is how long accepted requests may take after lingerTime. Kubernetes and systemd have shorter limits of their own.
	drainTime = 10 * time.Minute
)

// Serve answers on a listener, which it closes. When stop is closed, it takes no more connections, and returns once the accepted
// requests are answered. When ctx ends, it abandons these requests.
func (s *Server) Serve(ctx context.Context, listener net.Listener, stop <-chan struct{}) error {
	var connections activity
	web := &http.Server{
		Handler: s.Handler(), ReadHeaderTimeout: stallTime, IdleTimeout: idleTime, MaxHeaderBytes: requestBytes, ErrorLog: log.New(s.refusals, "", 0),
		ConnState: func(_ net.Conn, state http.ConnState) {
			switch state {
			case http.StateNew:
				connections.begin()
			case http.StateClosed, http.StateHijacked:
				connections.end()
			}
		},
	}
	defer web.Close()
	ended := make(chan error, 1)
	go func() { ended <- web.Serve(listener) }()
	select {
	case err := <-ended:
		return err
	case <-stop:
	case <-ctx.Done():
	}
	s.draining.Store(true)
	_ = listener.Close() // web.Serve then returns an error, which says only that the listener was closed.
	<-ended

	lingering, cancel := context.WithTimeout(ctx, lingerTime)
	defer cancel()
	connections.wait(lingering)
	finishing, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	err := web.Shutdown(finishing)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("requests were still in progress %v after the server was stopped, and were given up", drainTime)
	case ctx.Err() != nil:
		return nil
	}
	return err
}
