package allreduce

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/metrixml/metrix/run"
)

// Ring is one rank's handle on the ring of one generation. One goroutine at a time runs a
// collective; all ranks run the same collectives in the same order. After the first error the ring
// is dead: every later call returns that error, and the worker needs a new generation.
type Ring struct {
	cfg   Config
	links *peerLinks

	busy     atomic.Bool
	doubling doubling // owned by the goroutine that has set busy
	dead     error    // the first error; owned by the goroutine that has set busy
}

// New returns the ring of cfg over t, which must be the transport of the same rank and generation.
// It sends nothing: the first collective that needs a peer waits for it and does the handshake.
// With World 1 the transport may be nil.
func New(cfg Config, t Transport) (*Ring, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	l, err := newPeerLinks(cfg, t)
	if err != nil {
		return nil, err
	}
	return &Ring{cfg: cfg, links: l, doubling: newDoubling(l)}, nil
}

// Busy reports whether a collective is running. AllReduceBuckets does not count while it only waits for its next bucket.
func (r *Ring) Busy() bool { return r.links.active() }

// Awaits returns the rank whose first chunk a collective waits for, or waited for when the ring died.
func (r *Ring) Awaits() (rank run.Rank, waits bool) { return r.links.awaited() }

// Close closes the transport, which ends a collective in progress with an error.
func (r *Ring) Close() error {
	if r.links.transport == nil {
		return nil
	}
	return r.links.transport.Close()
}

// algorithm carries out this rank's part of a collective.
type algorithm func(ctx context.Context, l *peerLinks, c *call) error

// do runs the collective c with the algorithm work, unless another collective is running. An error kills the ring: it is
// recorded for all later calls, and the peers are notified.
func (r *Ring) do(ctx context.Context, c *call, work algorithm) error {
	if !r.busy.CompareAndSwap(false, true) {
		return fmt.Errorf("ring: %v: another collective is running: one goroutine at a time uses a ring", c)
	}
	defer r.busy.Store(false)
	if r.dead != nil {
		return r.dead
	}
	if err := r.attempt(ctx, c, work); err != nil {
		r.dead = &Error{Call: c.String(), Err: err}
		r.links.abort(ctx, err)
	}
	return r.dead
}

// attempt runs work, unless ctx has ended or the arguments of c are wrong. Meanwhile it keeps shared memory mapped, even if the
// transport is closed, and counts the collective as in progress.
func (r *Ring) attempt(ctx context.Context, c *call, work algorithm) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if c.argsErr != nil {
		return c.argsErr
	}
	if err := r.links.direct.enter(); err != nil {
		return err
	}
	defer r.links.direct.leave()
	if !c.wrapsBuckets {
		r.links.begin()
		defer r.links.end()
	}
	return work(ctx, r.links, c)
}
