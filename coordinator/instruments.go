package coordinator

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/metrixml/metrix/coordinator/api"
	"github.com/metrixml/metrix/run"
)

const scope = "github.com/metrixml/metrix/coordinator"

// instruments are the metrics that a leader counts.
type instruments struct {
	commit   metric.Float64Histogram
	plans    *planCounts
	expiries metric.Int64Counter
}

func newInstruments() (i instruments, err error) {
	m := otel.Meter(scope)
	var errs [2]error
	i.commit, errs[0] = m.Float64Histogram("metrix.coordinator.commit.duration", metric.WithUnit("s"),
		metric.WithDescription("Seconds until a command was committed by a majority and applied."),
		metric.WithExplicitBucketBoundaries(.001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2))
	i.expiries, errs[1] = m.Int64Counter("metrix.coordinator.expiries", metric.WithDescription("Workers that were dropped because they sent no heartbeat."))
	if err := errors.Join(errs[:]...); err != nil {
		return i, err
	}
	i.expiries.Add(context.Background(), 0) // Prometheus misses the first increase of a new series
	i.plans = &planCounts{byRun: map[run.ID]map[api.Op]int64{}}
	return i, nil
}

// observe registers the metrics that every node reports: whether it leads, its term, and the state of the runs. The leader also
// reports how many nodes are unreachable, and how many more may fail.
func (n *Node) observe() (metric.Registration, error) {
	m := otel.Meter(scope)
	var errs [7]error
	gauge := func(i int, name, description string) (g metric.Int64ObservableGauge) {
		g, errs[i] = m.Int64ObservableGauge("metrix.coordinator."+name, metric.WithDescription(description))
		return g
	}
	leads := gauge(0, "leads", "1 if this coordinator leads the group, otherwise 0.")
	term := gauge(1, "term", "Raft's term: it rises with every election.")
	members := gauge(2, "members", "Workers of a run that has not ended, spares included.")
	generation := gauge(3, "generation", "Generation of a run.")
	unreachable := gauge(4, "unreachable", "Coordinators that do not answer the leader.")
	tolerance := gauge(5, "failure_tolerance", "Coordinators that may still fail without the loss of the majority.")
	var plans metric.Int64ObservableCounter
	plans, errs[6] = m.Int64ObservableCounter("metrix.coordinator.plans", metric.WithDescription("New plans of a run, by the command that caused them, such as join."))
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	return m.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		leading := int64(0)
		if n.Leading() {
			leading = 1
			nodes := n.consensus.nodes(raft.ServerID(n.cfg.ID))
			o.ObserveInt64(unreachable, int64(len(api.UnreachableNodes(nodes))))
			o.ObserveInt64(tolerance, int64(api.FailureTolerance(nodes)))
		}
		o.ObserveInt64(leads, leading)
		o.ObserveInt64(term, int64(n.consensus.raft.CurrentTerm()))
		n.consensus.fsm.mu.RLock()
		defer n.consensus.fsm.mu.RUnlock()
		for _, r := range n.consensus.fsm.state.runs {
			if !r.Phase.Over() {
				name := metric.WithAttributes(attribute.String("run", string(r.Spec.Run)))
				o.ObserveInt64(members, int64(len(r.Members)), name)
				o.ObserveInt64(generation, int64(r.Generation), name)
			}
		}
		n.service.proposer.metrics.plans.observe(&n.consensus.fsm.state, func(id run.ID, cause api.Op, count int64) {
			o.ObserveInt64(plans, count, metric.WithAttributes(attribute.String("run", string(id)), attribute.String("cause", string(cause))))
		})
		return nil
	}, leads, term, members, generation, unreachable, tolerance, plans)
}

// committed records a committed command: its latency, the leases that it expired and the plans that it made.
func (i *instruments) committed(cmd Command, result Result, took time.Duration) {
	ctx := context.Background()
	i.commit.Record(ctx, took.Seconds())
	i.expiries.Add(ctx, int64(len(cmd.Leases)))
	for _, id := range result.Changed {
		i.plans.add(id, cmd.Op)
	}
}
