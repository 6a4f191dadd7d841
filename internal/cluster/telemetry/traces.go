package telemetry

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

const (
	// tracedShare is the fraction of steps that are traced unless OTEL_TRACES_SAMPLER says otherwise.
	tracedShare = 0.01
	// flushLimit bounds the wait for the last spans: a collector that is away must not hold a finished run back.
	flushLimit = 3 * time.Second
)

// installTraces sets the process's tracer provider if the variables name a collector. shutdown sends the pending spans.
func installTraces(ctx context.Context, res *resource.Resource, warn func(string)) (shutdown func()) {
	variable, endpoint := firstSet(endpoints())
	off := strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") || strings.EqualFold(os.Getenv("OTEL_TRACES_EXPORTER"), "none")
	if off || variable == "" {
		return func() {}
	}
	if problem := collectorProblem(); problem != "" {
		warn("tracing is off, because " + problem)
		return func() {}
	}
	dropMalformed(warn)
	warnOfBadBooleans(warn)
	for _, name := range exporterVariables("OTEL_EXPORTER_OTLP_HEADERS") {
		dropMalformedPairs(name, warn)
	}
	address, _ := url.Parse(endpoint) // collectorProblem has validated the endpoint
	name := fmt.Sprintf("the collector at %s://%s%s (%s)", address.Scheme, address.Host, address.Path, variable)
	exporter, err := newExporter(context.WithoutCancel(ctx))
	if err != nil {
		warn(fmt.Sprintf("tracing is off, because %s cannot be used: %v", name, err))
		return func() {}
	}
	c := &collector{SpanExporter: exporter, name: name, warn: warn}
	var abandon context.CancelFunc
	c.exportCtx, abandon = context.WithCancel(context.Background())
	options := []sdktrace.TracerProviderOption{sdktrace.WithBatcher(c), sdktrace.WithResource(res)}
	if os.Getenv("OTEL_TRACES_SAMPLER") == "" {
		options = append(options, sdktrace.WithSampler(sdktrace.ParentBased(sdktrace.TraceIDRatioBased(tracedShare))))
	}
	traces := sdktrace.NewTracerProvider(options...)
	otel.SetTracerProvider(traces)
	return func() {
		limit := time.AfterFunc(flushLimit, abandon)
		defer limit.Stop()
		defer abandon()
		c.report(traces.Shutdown(context.Background()))
	}
}

// newExporter sends traces by the protocol that the variables name, HTTP if they name none.
func newExporter(ctx context.Context) (*otlptrace.Exporter, error) {
	if _, protocol := firstSet(protocols()); protocol == "grpc" {
		return otlptracegrpc.New(ctx)
	}
	return otlptracehttp.New(ctx)
}

// collector is an exporter whose first failure is a warning, and whose later ones are silent.
type collector struct {
	sdktrace.SpanExporter
	exportCtx context.Context // cancelling it aborts all exports
	name      string
	warn      func(string)
	warnOnce  sync.Once
}

// ExportSpans implements sdktrace.SpanExporter.
func (c *collector) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.exportCtx, cancel)()
	err := c.SpanExporter.ExportSpans(ctx, spans)
	if err != nil && c.exportCtx.Err() != nil {
		err = errors.New("it has not answered in time")
	}
	c.report(err)
	return nil
}

// report warns of an error, which may be nil.
func (c *collector) report(err error) {
	if err != nil {
		c.warnOnce.Do(func() { c.warn(fmt.Sprintf("spans are lost, because %s does not take them: %v", c.name, err)) })
	}
}
