// Package telemetry connects OpenTelemetry to the outside: metrics in the Prometheus text format on
// an HTTP port, traces by OTLP, with HTTP or gRPC, to whatever the standard OTEL_* environment variables
// name. Library packages use the OpenTelemetry API alone and never import this package.
package telemetry

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	otelprom "go.opentelemetry.io/otel/exporters/prometheus"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
)

// Telemetry holds what Install has set up for a process: OpenTelemetry's global providers of metrics and of traces.
type Telemetry struct {
	// Alive returns an error if this process should be restarted. Set it before Serve. If it is nil, the process is always alive.
	Alive          func() error
	metricsHandler http.Handler // serves the Prometheus text format
	meterProvider  *sdkmetric.MeterProvider
	endSpans       func() // sends the pending spans
}

// Install sets the process's meter provider and, if an OTLP endpoint is configured, its tracer provider. service is "coordinator",
// "worker" or "serve"; id tells instances apart. Telemetry never fails a process: warn gets a sentence for each problem, also from other
// goroutines, until Shutdown has returned.
func Install(ctx context.Context, service, id string, warn func(text string)) *Telemetry {
	// This removes the entries that are not key=value from the environment variable, so it must precede resourceOf, which reads it.
	dropMalformedPairs("OTEL_RESOURCE_ATTRIBUTES", warn)
	res := resourceOf(ctx, service, id)
	t := &Telemetry{endSpans: installTraces(ctx, res, warn)}
	t.meterProvider, t.metricsHandler = newMeters(res)
	otel.SetMeterProvider(t.meterProvider)
	return t
}

// newMeters returns a meter provider, and the handler that answers with its metrics and those of Go's runtime.
func newMeters(res *resource.Resource) (*sdkmetric.MeterProvider, http.Handler) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	exporter, _ := otelprom.New(otelprom.WithRegisterer(registry)) // fails only if the registry has such an exporter already
	meters := sdkmetric.NewMeterProvider(sdkmetric.WithReader(exporter), sdkmetric.WithResource(res))
	return meters, promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}

// resourceOf describes the process in metrics and traces. What the variables OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES say has precedence.
func resourceOf(ctx context.Context, service, id string) *resource.Resource {
	defaults := resource.WithAttributes(attribute.String("service.name", "metrix-"+service), attribute.String("service.instance.id", id))
	res, _ := resource.New(ctx, defaults, resource.WithHost(), resource.WithFromEnv()) // even after an error, res has the valid attributes
	return res
}

// Shutdown sends the pending spans, for a few seconds at most.
func (t *Telemetry) Shutdown() {
	t.endSpans()
	_ = t.meterProvider.Shutdown(context.Background()) // nothing is pending, since metrics are only scraped
}

// Metrics answers with the metrics in the Prometheus text format, for a process that has an HTTP server of its own.
func (t *Telemetry) Metrics() http.Handler { return t.metricsHandler }

// Server answers probes and metric scrapes.
type Server struct {
	http.Server            // Its Addr is the address at which it listens, with the actual port.
	done        chan error // receives the result of http.Server.Serve
}

// Serve listens on addr ("host:port", port 0 for any) and serves
//
//	/healthz  200 while Alive returns nil, else 503 and the reason
//	/readyz   200 while ready returns nil, else 503 and the reason
//	/metrics  the Prometheus text format
//	/         the page, such as a dashboard, if it is not nil
//
// A nil ready means always ready. Serve returns at once, and the caller must close the Server.
func (t *Telemetry) Serve(addr string, ready func() error, page http.Handler) (*Server, error) {
	mux := http.NewServeMux()
	mux.Handle("/healthz", probe(t.Alive))
	mux.Handle("/readyz", probe(ready))
	mux.Handle("/metrics", t.metricsHandler)
	if page != nil {
		mux.Handle("/", page)
	}
	s, err := Listen(addr, mux)
	if err != nil {
		return nil, fmt.Errorf("%w; choose another address with --http or METRIX_HTTP", err)
	}
	return s, nil
}

// probe returns a handler that answers 200 if check is nil or succeeds, and otherwise 503 with the error.
func probe(check func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if check != nil {
			if err := check(); err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
				return
			}
		}
		fmt.Fprintln(w, "ok")
	}
}

// Listen serves a handler on addr, in the background, until the Server is closed.
func Listen(addr string, h http.Handler) (*Server, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("cannot listen on %s (%w)", addr, err)
	}
	s := &Server{http.Server{Addr: l.Addr().String(), Handler: h, ReadHeaderTimeout: 5 * time.Second}, make(chan error, 1)}
	go func() { s.done <- s.Serve(l) }()
	return s, nil
}

// Close stops the server, and gives running requests two seconds to end. It must be called only once.
func (s *Server) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	err := s.Shutdown(ctx) // This is the method of the embedded http.Server.
	if serveErr := <-s.done; !errors.Is(serveErr, http.ErrServerClosed) {
		err = errors.Join(err, serveErr)
	}
	return err
}
