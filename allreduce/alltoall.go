package allreduce

import (
	"context"
	"fmt"
	"runtime"
	"sync"
)

// Ranks that are all on machines of their own do not pass long vectors around the ring: everybody sends each rank what it
// needs, at the same time, in chunks. Nothing waits for a third rank, so no circle of ranks can wait for itself. Compared with
// the ring a sum takes one hop, what is sent is never a sum, which may need more bytes than its summands, and the work for
// every other rank has a core of its own.

// straight reports whether a long collective takes this way.
func (r *Ring) straight() bool { return r.cfg.Apart && r.cfg.World <= smallWorld }

// collect is a reduce-scatter: each rank adds what all others have of its segment.
func (r *Ring) collect(ctx context.Context, c *call) error {
	c.window = r.share
	return both(ctx, func(ctx context.Context) error {
		return r.withAll(ctx, func(ctx context.Context, to *peer) error { return r.deliver(ctx, to, c, int(to.rank)) })
	}, func(ctx context.Context) error {
		messages := make([]message, r.cfg.World)
		for k := range c.chunks(int(r.cfg.Rank)) {
			x, _ := c.nth(int(r.cfg.Rank), k)
			err := r.withAll(ctx, func(ctx context.Context, from *peer) (err error) {
				messages[from.rank], err = r.accept(ctx, from, c, x, k)
				return err
			})
			if err == nil {
				err = c.finish(x, append(messages[:r.cfg.Rank:r.cfg.Rank], messages[r.cfg.Rank+1:]...))
			}
			if err == nil {
				err = r.withAll(ctx, func(ctx context.Context, from *peer) error { return r.release(ctx, from, messages[from.rank]) })
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// spread is an all-gather: each rank sends its segment to all others.
func (r *Ring) spread(ctx context.Context, c *call) error {
	c.window = r.share
	if c.round {
		own := c.segments[r.cfg.Rank]
		RoundBFloat16(c.x[own.lo:own.hi])
		c.round = false // it is read by several goroutines
	}
	return both(ctx, func(ctx context.Context) error {
		return r.withAll(ctx, func(ctx context.Context, to *peer) error { return r.deliver(ctx, to, c, int(r.cfg.Rank)) })
	}, func(ctx context.Context) error {
		return r.withAll(ctx, func(ctx context.Context, from *peer) error {
			for k := range c.chunks(int(from.rank)) {
				x, _ := c.nth(int(from.rank), k)
				m, err := r.accept(ctx, from, c, x, k)
				if err != nil {
					return err
				}
				c.wire.unpack(c.x[x.lo:x.hi], m.frame[headerBytes:])
				if err := r.release(ctx, from, m); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// withAll calls do for all other ranks at the same time.
func (r *Ring) withAll(ctx context.Context, do func(context.Context, *peer) error) error {
	return parallel(ctx, r.cfg.World-1, func(ctx context.Context, i int) error { return do(ctx, r.at(i+1)) })
}

// parallel calls do for 0 ... n-1 at the same time. The first error ends the context of the others, and is returned.
func parallel(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	failed := make(chan error, n)
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() {
			if err := do(ctx, i); err != nil {
				failed <- err
				cancel()
			}
		})
	}
	running.Wait()
	select {
	case err := <-failed:
		return err
	default:
		return nil
	}
}

// deliver sends a segment to a rank.
func (r *Ring) deliver(ctx context.Context, to *peer, c *call, segment int) error {
	if err := r.meet(ctx, to); err != nil {
		return err
	}
	for k := range c.chunks(segment) {
		x, _ := c.nth(segment, k)
		if err := r.sendOwn(ctx, to, c, x); err != nil {
			return err
		}
	}
	return nil
}

// accept receives chunk k, the elements x, from a rank.
func (r *Ring) accept(ctx context.Context, from *peer, c *call, x span, k int) (message, error) {
	err := r.meet(ctx, from)
	var m message
	if err == nil {
		m, err = r.receiveChunk(ctx, from, c, x.len(), k == 0 && from == r.prev)
	}
	if err != nil {
		return m, fmt.Errorf("receive from rank %d: %w", from.rank, err)
	}
	return m, nil
}

// release ends the use of a chunk.
func (r *Ring) release(ctx context.Context, from *peer, m message) error {
	r.recycle(from, m.frame)
	return r.grant(ctx, from)
}

// leastPart is how many integers are worth a goroutine.
const leastPart = 16 * scratchInts

// finish gives the sums of the integers x that came in messages to c.sum, on all cores.
func (c *call) finish(x span, messages []message) error {
	n := max(1, min(runtime.GOMAXPROCS(0), x.len()/leastPart))
	cut := func(i int) int { return x.lo + x.len()*i/n/scratchInts*scratchInts }
	return parallel(context.Background(), n, func(_ context.Context, i int) error {
		part := span{cut(i), cut(i + 1)}
		if i == n-1 {
			part.hi = x.hi
		}
		return c.sums(part, x, c.sum.Finish, messages)
	})
}
