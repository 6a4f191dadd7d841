package worker

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/metrixml/metrix/internal/message/progress/counters"
	"github.com/metrixml/metrix/run"
)

// scope names this package in metrics and traces.
const scope = counters.Scope

// instruments are the metrics and traces of a worker. Without an installed provider they cost
// nothing.
type instruments struct {
	counters.Worker
	tracer   trace.Tracer
	traceKey string // random seed of the trace ids; all ranks of a generation adopt one rank's key
	loss     metric.Float64Gauge
	recall   metric.Float64Gauge
	fault    metric.Int64Gauge
	phase    metric.Float64Histogram
}

func newInstruments() (*instruments, error) {
	m := otel.Meter(scope)
	i := &instruments{tracer: otel.Tracer(scope), traceKey: rand.Text()[:16]}
	var errs [5]error
	i.Worker, errs[0] = counters.New()
	i.loss, errs[1] = m.Float64Gauge("metrix.loss", metric.WithDescription("Loss of the global batch in the last step."))
	i.recall, errs[2] = m.Float64Gauge("metrix.recall_at_1", metric.WithDescription("Recall@1 of the last evaluation, 0 to 1."))
	i.fault, errs[3] = m.Int64Gauge("metrix.output.fault", metric.WithDescription("1 while this worker cannot write the output folder, otherwise 0."))
	i.phase, errs[4] = m.Float64Histogram("metrix.step.phase.duration", metric.WithUnit("s"),
		metric.WithDescription("Seconds spent in one phase of a training step."),
		metric.WithExplicitBucketBoundaries(.0005, .001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2, 5, 10))
	return i, errors.Join(errs[:]...)
}

// span runs f inside a span of this worker, in a trace that all workers have in common: the trace id is a hash of traceKey, the span's
// name and the step. Samplers decide by the id, so all workers keep the same traces.
func (i *instruments) span(ctx context.Context, name string, g *generation, id run.ID, step run.Step, f func(context.Context) error) error {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d", i.traceKey, name, step))
	if name != "step" {
		clear(sum[8:16]) // samplers keep the lowest ids, so these rare spans are always traced
	}
	parent := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID(sum[:16])})
	ctx, s := i.tracer.Start(trace.ContextWithSpanContext(ctx, parent), name, trace.WithAttributes(attribute.String("run", string(id)),
		attribute.Int64("step", int64(step)), attribute.Int64("generation", int64(g.number)), attribute.Int("rank", int(g.Rank)), attribute.Int("workers", g.World)))
	defer s.End()
	err := f(ctx)
	if err != nil && !errors.Is(err, context.Canceled) {
		s.RecordError(err)
		s.SetStatus(codes.Error, err.Error())
	}
	return err
}
