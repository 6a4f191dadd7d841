package serve

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

const scope = "github.com/metrixml/metrix/serve"

// instruments are the metrics of a server.
type instruments struct {
	requests    metric.Float64Histogram
	images      metric.Int64Counter
	predictions metric.Int64Counter
}

func (i *instruments) register(s *Server) error {
	m := otel.Meter(scope)
	var errs [5]error
	i.requests, errs[0] = m.Float64Histogram("metrix.serve.request.duration", metric.WithUnit("s"),
		metric.WithDescription("Seconds until a request was answered, by route and status."),
		metric.WithExplicitBucketBoundaries(.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60))
	i.images, errs[1] = m.Int64Counter("metrix.serve.images", metric.WithDescription("Images that were embedded."))
	i.predictions, errs[2] = m.Int64Counter("metrix.serve.predictions", metric.WithDescription("Predictions, by whether they were a class or unknown."))
	gauge := func(value func(*pair) int) metric.Int64ObservableOption {
		return metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			if s.isLoaded() {
				p := s.shelf.now.Load()
				o.Observe(int64(value(p)), metric.WithAttributes(attribute.String("model", p.model.Name)))
			}
			return nil
		})
	}
	_, errs[3] = m.Int64ObservableGauge("metrix.serve.index.images", metric.WithDescription("Images in the index that is searched."), gauge((*pair).rows))
	_, errs[4] = m.Int64ObservableGauge("metrix.serve.stale", metric.WithDescription("1 while the model or the index that answers is not the one in its files, otherwise 0."),
		gauge(func(*pair) int {
			if s.shelf.stale.Load() != nil {
				return 1
			}
			return 0
		}))
	return errors.Join(errs[:]...)
}

// predicted counts a prediction, which may be nil.
func (i *instruments) predicted(ctx context.Context, p *Prediction) {
	if p == nil {
		return
	}
	answer := "class"
	if p.Class == nil {
		answer = "unknown"
	}
	i.predictions.Add(ctx, 1, metric.WithAttributes(attribute.String("answer", answer)))
}
