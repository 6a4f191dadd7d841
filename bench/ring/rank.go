package main

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/zeebo/xxh3"

	"github.com/metrixml/metrix/allreduce"
	"github.com/metrixml/metrix/internal/cluster/credentials"
	"github.com/metrixml/metrix/internal/numeric/dtype"
	"github.com/metrixml/metrix/run"
)

// warmUp is the number of initial all-reduces, which open connections and fill buffers, and are not timed.
const warmUp = 2

// result is what one all-reduce costs a rank.
type result struct {
	seconds float64 // median elapsed time
	cpu     float64 // mean CPU time, in seconds
	sent    int64   // bytes sent
	hash    uint64  // hash of the summed gradients
}

// rank is one member of the ring.
type rank struct {
	options
	cfg       allreduce.Config
	nc        *nats.Conn
	ring      *allreduce.Ring
	gradients *gradients
}

// takePart connects to the other ranks and measures. Without -nats, rank 0 also runs the NATS server, until all ranks have left.
func takePart(cfg allreduce.Config, o options) (_ result, err error) {
	creds, err := o.load(credentials.Worker)
	if err != nil {
		return result{}, err
	}
	var ownServer *server
	if cfg.Rank == 0 && !o.nats {
		if ownServer, err = startServer(o, cfg.World); err != nil {
			return result{}, err
		}
	}
	r := &rank{options: o, cfg: cfg}
	if r.gradients, err = newGradients(cfg, o); err != nil {
		return result{}, err
	}
	if err := r.join(creds); err != nil {
		return result{}, err
	}
	measured, err := r.measure(context.Background())
	err = errors.Join(err, leave(r.nc))
	if err == nil && ownServer != nil {
		err = ownServer.wait()
	}
	return measured, err
}

// join connects to NATS and forms the ring. Without -nats, the gradients go over direct connections.
func (r *rank) join(creds *credentials.Credentials) (err error) {
	if r.nc, err = connect(r.options, creds); err != nil {
		return err
	}
	t, err := allreduce.NATS(r.nc, r.cfg)
	if err != nil {
		return err
	}
	if !r.nats {
		t = allreduce.Direct(t, r.cfg, &allreduce.Links{NATS: r.nc, TLS: creds.With(credentials.Worker), Plaintext: r.plaintext, Logger: slog.Default()})
	}
	r.ring, err = allreduce.New(r.cfg, t)
	return err
}

// measure runs all rounds, and summarises those after the warm-up.
func (r *rank) measure(ctx context.Context) (all result, err error) {
	var times []float64
	for i := range warmUp + r.rounds {
		one, err := r.round(ctx, run.Step(i))
		if err != nil {
			return all, err
		}
		if i >= warmUp {
			times = append(times, one.seconds)
			all.cpu += one.cpu / float64(r.rounds)
			all.sent = one.sent
		}
	}
	slices.Sort(times)
	all.seconds = times[len(times)/2]
	all.hash = xxh3.Hash(dtype.Bytes(r.gradients.Sums))
	return all, nil
}

// round measures one all-reduce. Its CPU time includes what this rank still does for slower ranks.
func (r *rank) round(ctx context.Context, step run.Step) (one result, err error) {
	r.gradients.refill()
	cpuBefore, err := r.cpuSeconds()
	if err != nil {
		return one, err
	}
	if err := r.ring.Barrier(ctx, step, "start"); err != nil {
		return one, err
	}
	start, sentBefore := time.Now(), r.ring.Stats().BytesSent
	if err := r.gradients.sum(ctx, r.ring, step); err != nil {
		return one, err
	}
	one.seconds = time.Since(start).Seconds()
	one.sent = r.ring.Stats().BytesSent - sentBefore
	if err := r.ring.Barrier(ctx, step, "end"); err != nil {
		return one, err
	}
	cpuAfter, err := r.cpuSeconds()
	one.cpu = cpuAfter - cpuBefore
	return one, err
}

// cpuSeconds returns the CPU time that counts for this rank. With -nats, rank 0 adds the CPU time of the server.
func (r *rank) cpuSeconds() (float64, error) {
	if !r.nats || r.cfg.Rank != 0 {
		return cpuSeconds(), nil
	}
	server, err := serverCPUSeconds(r.nc)
	return server + cpuSeconds(), err
}
