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

// result is what one all-reduce costs a rank. round fills it for a single all-reduce, without the hash, and measure summarises all rounds.
type result struct {
	seconds float64 // median elapsed time
	cpu     float64 // mean CPU time, in seconds
	sent    int64   // bytes sent in the last round
	hash    uint64  // hash of the summed gradients
}

// rank is one member of the ring.
type rank struct {
	options                    // the flags; r.nats, r.plaintext and r.rounds are -nats, -plaintext and -rounds
	cfg       allreduce.Config // has this rank's number (Rank), and the number of ranks (World)
	nc        *nats.Conn
	ring      *allreduce.Ring
	gradients *gradients // the synthetic gradients; an all-reduce leaves its result in their Sums
}

// takePart connects to the other ranks and measures. Without -nats, rank 0 also runs the NATS server, until all ranks have left.
// With -nats, the gradients go through the server, which is then a process of its own. An error ends the program, so nothing is closed.
func takePart(cfg allreduce.Config, o options) (_ result, err error) {
	creds, err := o.load(credentials.Worker) // reads a worker's certificate from the folder -certificates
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
	err = errors.Join(err, leave(r.nc)) // leave tells the server that this rank no longer needs it.
	if err == nil && ownServer != nil {
		err = ownServer.wait() // wait stops the server once all ranks have left.
	}
	return measured, err
}

// join connects to NATS and forms the ring. Without -nats, the gradients go over direct connections.
func (r *rank) join(creds *credentials.Credentials) (err error) {
	if r.nc, err = connect(r.options, creds); err != nil {
		return err
	}
	transport, err := allreduce.NATS(r.nc, r.cfg)
	if err != nil {
		return err
	}
	if !r.nats {
		// Direct wraps the NATS transport, and uses it to set up shared memory or TCP connections to the other ranks.
		transport = allreduce.Direct(transport, r.cfg, &allreduce.Links{NATS: r.nc, TLS: creds.With(credentials.Worker), Plaintext: r.plaintext, Logger: slog.Default()})
	}
	r.ring, err = allreduce.New(r.cfg, transport)
	return err
}

// measure runs all rounds, and summarises those after the warm-up.
func (r *rank) measure(ctx context.Context) (summary result, err error) {
	var times []float64
	for i := range warmUp + r.rounds {
		ofRound, err := r.round(ctx, run.Step(i))
		if err != nil {
			return summary, err
		}
		if i >= warmUp {
			times = append(times, ofRound.seconds)
			summary.cpu += ofRound.cpu / float64(r.rounds)
			summary.sent = ofRound.sent
		}
	}
	slices.Sort(times)
	summary.seconds = times[len(times)/2]
	summary.hash = xxh3.Hash(dtype.Bytes(r.gradients.Sums))
	return summary, nil
}

// round measures one all-reduce. Its CPU time includes what this rank still does for slower ranks. step numbers the round; like
// the names of the barriers, it must be the same on all ranks.
func (r *rank) round(ctx context.Context, step run.Step) (measured result, err error) {
	r.gradients.refill() // The last all-reduce may have overwritten the gradients.
	cpuBefore, err := r.cpuSeconds()
	if err != nil {
		return measured, err
	}
	if err := r.ring.Barrier(ctx, step, "start"); err != nil {
		return measured, err
	}
	start, sentBefore := time.Now(), r.ring.Stats().BytesSent
	if err := r.gradients.sum(ctx, r.ring, step); err != nil {
		return measured, err
	}
	measured.seconds = time.Since(start).Seconds()
	measured.sent = r.ring.Stats().BytesSent - sentBefore
	if err := r.ring.Barrier(ctx, step, "end"); err != nil {
		return measured, err
	}
	cpuAfter, err := r.cpuSeconds()
	measured.cpu = cpuAfter - cpuBefore
	return measured, err
}

// cpuSeconds returns the CPU time that counts for this rank. With -nats, rank 0 adds the CPU time of the server.
// The function of the same name returns the time of this process, and serverCPUSeconds asks the server for its own.
func (r *rank) cpuSeconds() (float64, error) {
	if !r.nats || r.cfg.Rank != 0 {
		return cpuSeconds(), nil
	}
	ofServer, err := serverCPUSeconds(r.nc)
	return ofServer + cpuSeconds(), err
}
