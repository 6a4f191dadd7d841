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

// useAllToAll reports whether collectives of more than one frame use these algorithms instead of the ring.
func useAllToAll(cfg Config) bool { return cfg.Apart && cfg.World <= smallWorld }

// allToAllReduceScatter sends every segment to the rank that owns it, and sums what the others send of this rank's.
func allToAllReduceScatter(ctx context.Context, l *peerLinks, c *call) error {
	c.window = l.share
	return both(ctx, func(ctx context.Context) error {
		return forEachPeer(ctx, l, func(ctx context.Context, to *peer) error { return sendSegment(ctx, l, to, c, int(to.rank)) })
	}, func(ctx context.Context) error {
		messages := make([]message, l.cfg.World)
		for k := range c.chunks(int(l.cfg.Rank)) {
			x, _ := c.nth(int(l.cfg.Rank), k)
			err := forEachPeer(ctx, l, func(ctx context.Context, from *peer) (err error) {
				messages[from.rank], err = receiveNth(ctx, l, from, c, x, k)
				return err
			})
			if err == nil {
				err = c.finish(x, append(messages[:l.cfg.Rank:l.cfg.Rank], messages[l.cfg.Rank+1:]...))
			}
			if err == nil {
				err = forEachPeer(ctx, l, func(ctx context.Context, from *peer) error { return l.release(ctx, from, messages[from.rank]) })
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// allToAllGather sends this rank's segment to all others and receives theirs.
func allToAllGather(ctx context.Context, l *peerLinks, c *call) error {
	c.window = l.share
	if c.round {
		own := c.segments[l.cfg.Rank]
		RoundBFloat16(c.x[own.lo:own.hi])
		c.round = false // it is read by several goroutines
	}
	c.checksums = new(sync.Map)
	return both(ctx, func(ctx context.Context) error {
		return forEachPeer(ctx, l, func(ctx context.Context, to *peer) error { return sendSegment(ctx, l, to, c, int(l.cfg.Rank)) })
	}, func(ctx context.Context) error {
		return forEachPeer(ctx, l, func(ctx context.Context, from *peer) error {
			for k := range c.chunks(int(from.rank)) {
				x, _ := c.nth(int(from.rank), k)
				m, err := receiveNth(ctx, l, from, c, x, k)
				if err != nil {
					return err
				}
				c.wire.unpack(c.x[x.lo:x.hi], m.frame[headerBytes:])
				if err := l.release(ctx, from, m); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// forEachPeer calls do for all other ranks concurrently.
func forEachPeer(ctx context.Context, l *peerLinks, do func(context.Context, *peer) error) error {
	return parallel(ctx, l.cfg.World-1, func(ctx context.Context, i int) error { return do(ctx, l.at(i+1)) })
}

// parallel calls do for 0 ... n-1 at the same time. The first error ends the context of the others, and is returned.
func parallel(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	if n == 1 {
		return do(ctx, 0)
	}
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

// sendSegment sends a segment to a rank.
func sendSegment(ctx context.Context, l *peerLinks, to *peer, c *call, segment int) error {
	if err := l.handshake(ctx, to); err != nil {
		return err
	}
	if stripes := l.shared.stripes(to.rank); stripes > 1 && c.sum != nil {
		if floats, _ := c.inPlace(c.segments[segment]); floats == nil {
			return packAndSend(ctx, l, to, c, segment, stripes)
		}
	}
	for k := range c.chunks(segment) {
		x, _ := c.nth(segment, k)
		if err := l.sendOwn(ctx, to, c, x); err != nil {
			return err
		}
	}
	return nil
}

// packAndSend sends a segment of integers through a link. It packs as many chunks at a time as that has connections, because one core
// packs less than they carry.
func packAndSend(ctx context.Context, l *peerLinks, to *peer, c *call, segment, stripes int) error {
	chunks := c.chunks(segment)
	for first := 0; first < chunks; first += stripes {
		frames := make([][]byte, min(stripes, chunks-first))
		sums := make([]uint32, len(frames))
		err := parallel(ctx, len(frames), func(_ context.Context, i int) error {
			x, _ := c.nth(segment, first+i)
			frame := l.pool.take(headerBytes + c.payloadBytes(x.len()))
			n, _, err := c.load(frame[headerBytes:], x, false)
			frames[i], sums[i] = frame[:headerBytes+n], checksum(frame[headerBytes:headerBytes+n])
			return err
		})
		for i := 0; i < len(frames) && err == nil; i++ {
			err = l.awaitCredit(ctx, to, c)
			if err == nil {
				err = l.sendData(ctx, to, c, frames[i], nil, header{Sum: sums[i]})
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// receiveNth receives chunk k, the elements x, from a rank.
func receiveNth(ctx context.Context, l *peerLinks, from *peer, c *call, x span, k int) (message, error) {
	err := l.handshake(ctx, from)
	var m message
	if err == nil {
		m, err = l.receiveChunk(ctx, from, c, x.len(), k == 0 && from == l.prev)
	}
	if err != nil {
		return m, fmt.Errorf("receive from rank %d: %w", from.rank, err)
	}
	return m, nil
}

// leastPart is how many summands are worth a goroutine, which has to wake up and fetch them from the cache of another core.
const leastPart = 96 * scratchInts

// finish gives the sums of the integers x that came in messages to c.sum, on all cores.
func (c *call) finish(x span, messages []message) error {
	n := max(1, min(runtime.GOMAXPROCS(0), x.len()*len(messages)/leastPart))
	cut := func(i int) int { return x.lo + x.len()*i/n/scratchInts*scratchInts }
	return parallel(context.Background(), n, func(_ context.Context, i int) error {
		part := span{cut(i), cut(i + 1)}
		if i == n-1 {
			part.hi = x.hi
		}
		return c.sums(part, x, c.sum.Finish, messages)
	})
}
