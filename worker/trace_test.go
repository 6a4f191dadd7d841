package worker

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric/noop"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/metrixml/metrix/internal/train/step"
)

// All workers describe a step in one trace, with its phases and for whom the ring waited. Another run of the same name and recipe
// has other traces.
func TestAStepIsOneTrace(t *testing.T) {
	spans := tracetest.NewInMemoryExporter()
	provider := trace.NewTracerProvider(trace.WithSyncer(spans))
	before := otel.GetTracerProvider()
	otel.SetTracerProvider(provider)
	defer otel.SetTracerProvider(before)
	for range 2 {
		trainWith(t, parse(t, "train.steps=3"), 2)
	}

	steps, parts := map[[16]byte][]attribute.Value{}, map[[16]byte]map[string]bool{}
	for _, s := range spans.GetSpans() {
		id := s.SpanContext.TraceID()
		if parts[id] == nil {
			parts[id] = map[string]bool{}
		}
		parts[id][s.Name] = true
		if s.Name == "step" {
			require.False(t, s.Parent.HasSpanID())
			set := attribute.NewSet(s.Attributes...)
			rank, _ := set.Value("rank")
			steps[id] = append(steps[id], rank)
		}
	}
	require.Len(t, steps, 2*3)
	for id, ranks := range steps {
		require.ElementsMatch(t, []attribute.Value{attribute.IntValue(0), attribute.IntValue(1)}, ranks)
		for _, part := range []string{"forward", "backward", "update", "wait for rank 0", "wait for rank 1"} {
			require.Contains(t, parts[id], part)
		}
	}
	require.NoError(t, provider.Shutdown(context.Background()))
}

// BenchmarkSpans is what the trace of a step costs, of which one in a hundred is sampled.
func BenchmarkSpans(b *testing.B) {
	for name, share := range map[string]float64{"sampled": 1, "not sampled": 0} {
		b.Run(name, func(b *testing.B) {
			provider := trace.NewTracerProvider(trace.WithBatcher(tracetest.NewNoopExporter()), trace.WithSampler(trace.TraceIDRatioBased(share)))
			defer func() { require.NoError(b, provider.Shutdown(b.Context())) }()
			i, p := instruments{tracer: provider.Tracer(scope)}, newPhases(noop.Float64Histogram{})
			g := &generation{Place: &step.Place{World: 2}}
			for b.Loop() {
				_ = i.span(b.Context(), "step", g, "run", 1, func(ctx context.Context) error {
					p.trace = ctx
					for range 8 {
						p.done("a phase")
					}
					return nil
				})
			}
		})
	}
}
