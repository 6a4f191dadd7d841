package allreduce

import (
	"context"
	"fmt"
	"slices"
)

// What fits into one frame does not go around the ring: it needs World-1 hops there, and ceil(log2 World) rounds here, for any
// World. A rank knows what the ranks [r-n+1, r] have, at first n = 1. In a round it tells this to rank r+d, and learns from
// r-d what comes before that. If World is no power of two, d is n-1 in some rounds; then the sender leaves out its own:
//
//	World = 6        d    rank 5 knows what
//	                      5 has
//	  round 1        1    4, 5
//	  round 2        1    3, 4, 5          (4 tells what 3 has)
//	  round 3        3    0, 1, 2, 3, 4, 5 (2 tells what 0, 1, 2 have)
//
// An all-gather collects segments in this way. A reduce-scatter is the same backwards: in the last round's place each rank
// sends sums of the segments that it would have received there to where they would have come from. An all-reduce sums whole
// vectors, and to leave out is to subtract.
//
// Nobody is ahead of another rank by more than one collective, as each of them needs all ranks. So what is under way to a
// rank is bounded without credits.

// round is one of them: a rank that knows what so many ranks before it have learns from the rank that is distance before it
// what more have.
type round struct{ distance, known, after int }

// roundsOf returns the rounds of an all-gather in a world, the same for all ranks.
func roundsOf(world int) []round {
	var rounds []round
	for n := world; n > 1; n = (n + 1) / 2 {
		rounds = append(rounds, round{distance: n / 2, known: (n + 1) / 2, after: n})
	}
	slices.Reverse(rounds)
	return rounds
}

// wholeInts is how many integers at most go whole from rank to rank in every round. More are cheaper as a reduce-scatter and
// an all-gather, which need twice as many rounds and send less in each.
const wholeInts = 1 << 15

// brief reports whether all n elements of a collective fit into a frame, in two pieces if need be. Then it takes this way.
func (r *Ring) brief(c *call, n int) bool { return c.payloadBytes(n)+blockHead <= 4*r.chunk }

// inRounds runs work once this rank has met all with which it has rounds.
func (r *Ring) inRounds(work func(context.Context, *call) error) func(context.Context, *call) error {
	return func(ctx context.Context, c *call) error {
		c.free = true
		if err := r.know(ctx); err != nil {
			return err
		}
		return work(ctx, c)
	}
}

// know meets all ranks with which this one has rounds, all at once: one after the other could wait in a circle.
func (r *Ring) know(ctx context.Context) error {
	if r.known {
		return nil
	}
	var peers []*peer
	for _, s := range r.rounds {
		peers = append(peers, r.at(s.distance), r.at(-s.distance)) // some of them twice, which is harmless
	}
	err := parallel(ctx, len(peers), func(ctx context.Context, i int) error { return r.meet(ctx, peers[i]) })
	r.known = err == nil
	return err
}

// tell sends a payload of n elements, which write writes, to the rank at an offset.
func (r *Ring) tell(ctx context.Context, c *call, offset, n int, write func(payload []byte) int) error {
	p, size := r.at(offset), headerBytes+c.payloadBytes(n)+blockHead
	frame := r.shared.lend(p.rank, size)
	if frame == nil {
		frame = r.pool.take(size)
	}
	return r.sendChunk(ctx, p, c, frame[:headerBytes+write(frame[headerBytes:])], nil, 0)
}

// hear gives read the payload of n elements that comes from the rank at an offset.
func (r *Ring) hear(ctx context.Context, c *call, offset, n int, prompt bool, read func(payload []byte) error) error {
	p := r.at(offset)
	m, err := r.receiveChunk(ctx, p, c, n, prompt)
	if err == nil {
		err = read(m.frame[headerBytes:])
		r.recycle(p, m.frame)
	}
	if err != nil {
		return fmt.Errorf("receive from rank %d: %w", p.rank, err)
	}
	return nil
}

// before returns the elements of n segments, of which the last one is that of the rank at an offset, in the order of the
// segments. They lie in two pieces if they go around the end.
func (r *Ring) before(c *call, offset, n int) (pieces []span, total int) {
	last := mod(int(r.cfg.Rank)+offset, r.cfg.World)
	first := last - n + 1
	if n > 0 && first < 0 {
		pieces = append(pieces, span{c.segments[first+r.cfg.World].lo, c.segments[r.cfg.World-1].hi})
		first = 0
	}
	if n > 0 {
		pieces = append(pieces, span{c.segments[first].lo, c.segments[last].hi})
	}
	for _, x := range pieces {
		total += x.len()
	}
	return pieces, total
}

// gatherRounds is an all-gather.
func (r *Ring) gatherRounds(ctx context.Context, c *call) error {
	if c.round {
		own := c.segments[r.cfg.Rank]
		RoundBFloat16(c.x[own.lo:own.hi])
	}
	for i, s := range r.rounds {
		more, skip := s.after-s.known, s.known-s.distance
		send, n := r.before(c, -skip, more)
		err := r.tell(ctx, c, s.distance, n, func(payload []byte) (at int) {
			for _, x := range send {
				c.wire.pack(payload[at:], c.x[x.lo:x.hi])
				at += c.size * x.len()
			}
			return at
		})
		if err != nil {
			return err
		}
		receive, n := r.before(c, -s.known, more)
		err = r.hear(ctx, c, -s.distance, n, i == 0, func(payload []byte) error {
			for _, x := range receive {
				c.wire.unpack(c.x[x.lo:x.hi], payload)
				payload = payload[c.size*x.len():]
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// scatterRounds is a reduce-scatter.
func (r *Ring) scatterRounds(ctx context.Context, c *call) error {
	sums, own := r.integers(c)[0], c.segments[r.cfg.Rank]
	clear(sums[own.lo:own.hi])
	for _, others := range []span{{0, own.lo}, {own.hi, len(sums)}} {
		if others.len() > 0 {
			if err := c.sum.Load(sums[others.lo:others.hi], others.lo); err != nil {
				return err
			}
		}
	}
	for i, s := range slices.Backward(r.rounds) {
		more, skip := s.after-s.known, s.known-s.distance
		send, n := r.before(c, -s.known, more)
		err := r.tell(ctx, c, -s.distance, n, func(payload []byte) (at int) {
			for _, x := range send {
				at += packIntegers(payload[at:], sums[x.lo:x.hi])
			}
			return at
		})
		if err != nil {
			return err
		}
		receive, n := r.before(c, -skip, more)
		err = r.hear(ctx, c, s.distance, n, i == len(r.rounds)-1, func(payload []byte) error {
			return addAll(payload, sums, receive)
		})
		if err != nil {
			return err
		}
	}
	return c.sum.Finish(sums[own.lo:own.hi], own.lo)
}

// sumRounds gives every rank all sums.
func (r *Ring) sumRounds(ctx context.Context, c *call) error {
	all := span{0, c.segments[r.cfg.World-1].hi}
	vectors := r.integers(c)
	own, sums, others := vectors[0], vectors[1], vectors[2]
	if err := c.sum.Load(own, 0); err != nil {
		return err
	}
	copy(sums, own)
	for i, s := range r.rounds {
		send := sums
		if s.distance < s.known {
			subtract(others, sums, own)
			send = others
		}
		err := r.tell(ctx, c, s.distance, all.hi, func(payload []byte) int { return packIntegers(payload, send) })
		if err != nil {
			return err
		}
		err = r.hear(ctx, c, -s.distance, all.hi, i == 0, func(payload []byte) error { return addAll(payload, sums, []span{all}) })
		if err != nil {
			return err
		}
	}
	subtract(others, sums, own)
	return c.sum.Finish(others, 0)
}

// integers returns three vectors as long as what c sums, with anything in them. The next call returns the same memory.
func (r *Ring) integers(c *call) (vectors [3][]int64) {
	n := c.segments[r.cfg.World-1].hi
	r.spare = slices.Grow(r.spare[:0], 3*n)
	for i := range vectors {
		vectors[i] = r.spare[i*n : (i+1)*n]
	}
	return vectors
}

// subtract sets dst to a - b.
func subtract(dst, a, b []int64) {
	for i := range dst {
		dst[i] = a[i] - b[i]
	}
}

// addAll adds a payload to these elements of sums.
func addAll(payload []byte, sums []int64, to []span) (err error) {
	for _, x := range to {
		if payload, err = addPacked(sums[x.lo:x.hi], payload); err != nil {
			return err
		}
	}
	if len(payload) > 0 {
		return fmt.Errorf("chunk is %d bytes too long", len(payload))
	}
	return nil
}
