// Package counters has the metrics with which a worker counts its work. Its process makes them before it reads any data, since
// Prometheus cannot tell a counter that is absent from one that does not rise, and misses the first increase of a new series.
package counters

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"

	"github.com/metrixml/metrix/internal/message/progress"
)

// Scope names the workers in metrics and traces.
const Scope = "github.com/metrixml/metrix/worker"

// Worker has the counters of a worker. All workers of one process add to the same series.
type Worker struct {
	Steps, Images, Generations, RingBytes metric.Int64Counter
}

// New returns the counters, whose series then exist.
func New() (Worker, error) {
	m := otel.Meter(Scope)
	var w Worker
	var errs [5]error
	w.Steps, errs[0] = m.Int64Counter("metrix.steps", metric.WithDescription("Training steps done by this worker."))
	w.Images, errs[1] = m.Int64Counter("metrix.images", metric.WithDescription("Images of this worker's own shards in its steps."))
	w.Generations, errs[2] = m.Int64Counter("metrix.generations", metric.WithDescription("Sets of workers that this worker has trained in."))
	w.RingBytes, errs[3] = m.Int64Counter("metrix.ring.sent", metric.WithUnit("By"), metric.WithDescription("Bytes sent to other workers."))
	errs[4] = ObserveProgress(m)
	if err := errors.Join(errs[:]...); err != nil {
		return w, err
	}
	for _, counter := range []metric.Int64Counter{w.Steps, w.Images, w.Generations, w.RingBytes} {
		counter.Add(context.Background(), 0)
	}
	return w, nil
}

// ObserveProgress exports progress.Advances as a counter. The meter registers it only once, however often this is called.
func ObserveProgress(m metric.Meter) error {
	observe := func(_ context.Context, o metric.Int64Observer) error {
		o.Observe(progress.Advances())
		return nil
	}
	_, err := m.Int64ObservableCounter("metrix.progress", metric.WithDescription("Rises with each step, and whenever other long work advances."),
		metric.WithInt64Callback(observe))
	return err
}
