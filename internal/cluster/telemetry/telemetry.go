// Package telemetry connects OpenTelemetry to the outside: metrics in the Prometheus text format on
// an HTTP port, traces by OTLP, with HTTP or gRPC, to whatever the standard OTEL_* environment variables
// name. Library packages use the OpenTelemetry API alone and never import this package.
package telemetry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	otelprom "go.opentelemetry.io/otel/exporters/prometheus"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// tracedShare is how many steps are traced unless OTEL_TRACES_SAMPLER says otherwise.
const tracedShare = 0.01

// Telemetry is a process's installed providers.
type Telemetry struct {
	Alive    func() error // why this process should be started again, or nil; set before Serve; nil: it never should
	metrics  http.Handler // in the Prometheus text format
	shutdown []func(context.Context) error
}

// Install sets the process's meter provider and, if an OTLP endpoint is configured, its tracer
// provider. service is "coordinator", "worker", "serve" or "metrix"; id tells instances apart.
func Install(ctx context.Context, service, id string) (*Telemetry, error) {
	res, err := resourceOf(ctx, service, id)
	if err != nil {
		return nil, fmt.Errorf("telemetry: %w", err)
	}
	meters, metrics, err := newMeters(res)
	if err != nil {
		return nil, err
	}
	otel.SetMeterProvider(meters)
	t := &Telemetry{metrics: metrics, shutdown: []func(context.Context) error{meters.Shutdown}}
	off := strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") || strings.EqualFold(os.Getenv("OTEL_TRACES_EXPORTER"), "none")
	if off || os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT") == "" && os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") == "" {
		return t, nil
	}
	spans, err := newExporter(ctx)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("telemetry: traces: %w", err), meters.Shutdown(ctx))
	}
	options := []sdktrace.TracerProviderOption{sdktrace.WithBatcher(spans), sdktrace.WithResource(res)}
	if os.Getenv("OTEL_TRACES_SAMPLER") == "" {
		options = append(options, sdktrace.WithSampler(sdktrace.ParentBased(sdktrace.TraceIDRatioBased(tracedShare))))
	}
	traces := sdktrace.NewTracerProvider(options...)
	otel.SetTracerProvider(traces)
	t.shutdown = append(t.shutdown, traces.Shutdown)
	return t, nil
}

// newMeters returns a meter provider, and the handler that answers with its metrics and those of Go's runtime.
func newMeters(res *resource.Resource) (*sdkmetric.MeterProvider, http.Handler, error) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	exporter, err := otelprom.New(otelprom.WithRegisterer(registry))
	if err != nil {
		return nil, nil, fmt.Errorf("telemetry: metrics: %w", err)
	}
	meters := sdkmetric.NewMeterProvider(sdkmetric.WithReader(exporter), sdkmetric.WithResource(res))
	return meters, promhttp.HandlerFor(registry, promhttp.HandlerOpts{}), nil
}

// resourceOf describes the process. What the variables OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES say has precedence.
func resourceOf(ctx context.Context, service, id string) (*resource.Resource, error) {
	return resource.New(ctx, resource.WithAttributes(attribute.String("service.name", "metrix-"+service), attribute.String("service.instance.id", id)),
		resource.WithHost(), resource.WithFromEnv())
}

// newExporter sends traces by the protocol that the variables name, HTTP if they name none.
func newExporter(ctx context.Context) (*otlptrace.Exporter, error) {
	switch p := cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"), os.Getenv("OTEL_EXPORTER_OTLP_PROTOCOL"), "http/protobuf"); p {
	case "grpc":
		return otlptracegrpc.New(ctx)
	case "http/protobuf", "http/json":
		return otlptracehttp.New(ctx)
	default:
		return nil, fmt.Errorf("OTEL_EXPORTER_OTLP_PROTOCOL is %q; it must be grpc, http/protobuf or http/json", p)
	}
}

// Shutdown flushes what is pending, at most for a few seconds: a collector that is away must not
// hold a finished run back.
func (t *Telemetry) Shutdown() error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	var errs []error
	for _, f := range t.shutdown {
		errs = append(errs, f(ctx))
	}
	return errors.Join(errs...)
}

// Metrics answers with the metrics in the Prometheus text format, for a process that has an HTTP server of its own.
func (t *Telemetry) Metrics() http.Handler { return t.metrics }

// Server answers probes and metric scrapes.
type Server struct {
	http.Server
	done chan error
}

// Serve listens on addr ("host:port", port 0 for any) and serves
//
//	/healthz  200 while Alive returns nil, else 503 and the reason
//	/readyz   200 while ready returns nil, else 503 and the reason
//	/metrics  the Prometheus text format
//	/         the page, if it is not nil
func (t *Telemetry) Serve(addr string, ready func() error, page http.Handler) (*Server, error) {
	mux := http.NewServeMux()
	mux.Handle("/healthz", probe(t.Alive))
	mux.Handle("/readyz", probe(ready))
	mux.Handle("/metrics", t.metrics)
	if page != nil {
		mux.Handle("/", page)
	}
	s, err := Listen(addr, mux)
	if err != nil {
		return nil, fmt.Errorf("%w; choose another address with --http or METRIX_HTTP", err)
	}
	return s, nil
}

// probe answers whether something is as it should be, which nil always is.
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

// Listen serves a handler on addr.
func Listen(addr string, h http.Handler) (*Server, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("cannot listen on %s (%w)", addr, err)
	}
	s := &Server{http.Server{Addr: l.Addr().String(), Handler: h, ReadHeaderTimeout: 5 * time.Second}, make(chan error, 1)}
	go func() { s.done <- s.Serve(l) }()
	return s, nil
}

// Close stops the server and waits for it.
func (s *Server) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	err := s.Shutdown(ctx)
	if e := <-s.done; !errors.Is(e, http.ErrServerClosed) {
		err = errors.Join(err, e)
	}
	return err
}
