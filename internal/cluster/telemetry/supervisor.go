package telemetry

import (
	"context"
	"errors"
	"net/http"
	"sync"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"

	"github.com/metrixml/metrix/internal/message/progress/counters"
)

// Supervisor serves the progress of a process that starts workers, at its first worker's address, whenever that worker does not run.
// So a pod needs only one port, and Prometheus gets its metrics also while it reads its dataset.
//
// The Supervisor does not use the process's meter provider, because the metrics of a coordinator in this process would be mistaken
// for the control plane's.
type Supervisor struct {
	address string
	meters  *sdkmetric.MeterProvider
	routes  *http.ServeMux // without probes, which are about the worker

	mu     sync.Mutex
	pauses int     // number of calls of Pause that have not been resumed; Close adds one for good
	server *Server // nil during a pause, or if the address cannot be used
}

// Supervise begins to serve. Close must be called.
func Supervise(ctx context.Context, address, id string) (*Supervisor, error) {
	meters, metrics := newMeters(resourceOf(ctx, "train", id)) // its workers warn of malformed variables
	if err := counters.ObserveProgress(meters.Meter(counters.Scope)); err != nil {
		return nil, errors.Join(err, meters.Shutdown(ctx))
	}
	s := &Supervisor{address: address, meters: meters, routes: http.NewServeMux()}
	s.routes.Handle("/metrics", metrics)
	s.addPauses(0) // There is no pause, so this starts the server.
	return s, nil
}

// Pause frees the address until resume is called. A nil Supervisor does nothing.
func (s *Supervisor) Pause() (resume func()) {
	if s == nil {
		return func() {}
	}
	s.addPauses(1)
	return func() { s.addPauses(-1) }
}

// addPauses changes the number of pauses, and serves if none is left.
func (s *Supervisor) addPauses(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pauses += n
	switch {
	case s.pauses == 0:
		s.server, _ = Listen(s.address, s.routes) // the worker reports an address that cannot be used
	case s.server != nil:
		_ = s.server.Close() // the address is free even if a scrape is slow
		s.server = nil
	}
}

// Close frees the address for good.
func (s *Supervisor) Close() {
	s.addPauses(1)
	_ = s.meters.Shutdown(context.Background()) // nothing is pending, since metrics are only scraped
}
