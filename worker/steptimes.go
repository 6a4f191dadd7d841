package worker

import (
	"context"
	"maps"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
)

// phases accumulates the time that each part of a step takes. Waiting for other workers is part of the communication phases; the
// statistics of allreduce.Ring say which rank was waited for.
type phases struct {
	total   map[string]time.Duration // the time of each phase, by its name
	earlier map[string]time.Duration // the totals as this generation began
	started time.Time                // when the current phase began
	hist    metric.Float64Histogram  // receives each duration, for the metrics
	trace   context.Context          // trace context of the current step, the parent of the phases' spans
}

func newPhases(hist metric.Float64Histogram) *phases {
	return &phases{total: map[string]time.Duration{}, hist: hist, trace: context.Background()}
}

// start begins the clock of the next phase.
func (p *phases) start() { p.started = time.Now() }

// done adds the time since the last start or done to the named phase, and begins the next phase. If the step is traced, the
// phase also gets a span.
func (p *phases) done(name string) {
	now := time.Now()
	d := now.Sub(p.started)
	if s := trace.SpanFromContext(p.trace); s.IsRecording() {
		_, part := s.TracerProvider().Tracer(scope).Start(p.trace, name, trace.WithTimestamp(p.started))
		part.End(trace.WithTimestamp(now))
	}
	p.started = now
	p.total[name] += d
	p.export(name, d)
}

// export records a duration in the metrics, and not in the totals.
func (p *phases) export(name string, d time.Duration) {
	p.hist.Record(context.Background(), d.Seconds(), metric.WithAttributes(attribute.String("phase", name)))
}

// addBetweenSteps adds time between two steps to a phase. It moves started on by as much, so that endPause does not count that
// time again.
func (p *phases) addBetweenSteps(name string, d time.Duration) {
	p.started = p.started.Add(d)
	p.total[name] += d
	p.export(name, d)
}

// endPause exports the time since the last step that no phase has, so that the exported phases add up to the time from step to step.
// The totals leave it out: they are the time of training in a run's result.
func (p *phases) endPause() { p.export("between", time.Since(p.started)) }

// seconds returns the totals so far.
func (p *phases) seconds() map[string]float64 {
	out := make(map[string]float64, len(p.total))
	for name, d := range p.total {
		out[name] = d.Seconds()
	}
	return out
}

// beginGeneration restarts ofGeneration, since times with another number of shards cannot be compared.
func (p *phases) beginGeneration() { p.earlier = maps.Clone(p.total) }

// ofGeneration returns the seconds since the generation began.
func (p *phases) ofGeneration() map[string]float64 {
	out := make(map[string]float64, len(p.total))
	for name, d := range p.total {
		out[name] = (d - p.earlier[name]).Seconds()
	}
	return out
}

// sum is the time of all phases together.
func (p *phases) sum() time.Duration {
	var total time.Duration
	for _, d := range p.total {
		total += d
	}
	return total
}
