package allreduce

import (
	"context"
	"fmt"
	"slices"
)

// A vector that fits into one frame uses recursive doubling, which needs ceil(log2 World) rounds for any World, instead of the
// ring's World-1 hops. Rank r has the data of the n ranks [r-n+1, r], at first with n = 1. In a round it sends this data to rank
// r+d, and receives the data of the preceding ranks from r-d. If World is not a power of two, d is n-1 in some rounds, and the
// sender then leaves out its own data:
//
//	World = 6    n    d    rank 5 receives          and then has the data of
//	round 1      1    1    from 4 the data of 4     4, 5
//	round 2      2    1    from 4 that of 3         3, 4, 5
//	round 3      3    3    from 2 that of 0, 1, 2   0, 1, 2, 3, 4, 5
//
// An all-gather collects segments in this way. A reduce-scatter runs the rounds in reverse order and direction: each rank sends
// partial sums of the segments that it would have received in a round to the rank that would have sent them. An all-reduce sums
// whole vectors, and a sender leaves out its own data by subtracting it.
//
// No rank is ahead of another by more than one collective, as each collective needs all ranks. So the frames in flight to a
// rank are bounded without credits.
//
// l has this rank's connections, and l.peerAt(offset) is the rank that many places after this one, or before it for a negative offset.
// c.segments[i] is the range of elements that belongs to rank i. c.wire is the format in which floats travel. Integers are packed in
// blocks, each with a head of blockHead bytes (packed.go).

// round is one round of recursive doubling. A rank receives from the rank that is distance positions before it. ranksBefore and
// ranksAfter are the numbers of ranks whose data it has before and after the round, including itself.
type round struct{ distance, ranksBefore, ranksAfter int }

// segmentCount is the number of segments that a rank sends in the round, and that it receives.
func (r round) segmentCount() int { return r.ranksAfter - r.ranksBefore }

// ownLeftOut is 1 if the sender leaves out its own data in the round, and otherwise 0.
func (r round) ownLeftOut() int { return r.ranksBefore - r.distance }

// roundsOf returns the rounds of an all-gather in a world, the same for all ranks.
func roundsOf(world int) []round {
	var rounds []round
	// The rounds are found from the last to the first, by halving the number of ranks that a round must reach.
	for n := world; n > 1; n = (n + 1) / 2 {
		rounds = append(rounds, round{distance: n / 2, ranksBefore: (n + 1) / 2, ranksAfter: n})
	}
	slices.Reverse(rounds)
	return rounds
}

// wholeInts is the most integers that an all-reduce sends as a whole vector in every round. Longer vectors are cheaper as a
// reduce-scatter and an all-gather, which need twice as many rounds and send less in each.
const wholeInts = 1 << 15

// fitsOneFrame reports whether all n elements of a collective fit into one frame, in two pieces if necessary. Such a
// collective uses recursive doubling. A second piece (see segmentsUpTo) may begin a further block, hence the blockHead.
func fitsOneFrame(l *peerLinks, c *call, n int) bool {
	return c.payloadBytes(n)+blockHead <= floatBytes*l.chunkFloats // The right side is the largest payload of a frame.
}

// doubling runs collectives by recursive doubling. A call c is one collective as this rank sees it. It copies the floats c.values,
// or sums integers: c.summands.Load gives this rank's, and c.summands.Finish takes the sums over the other ranks.
type doubling struct {
	rounds    []round
	peers     []*peer // the peers of all rounds; some occur twice, which is harmless
	connected bool    // the handshakes with all peers are done
	scratch   []int64 // memory for the vectors of sums
}

// newDoubling prepares the rounds of a world, and lists the two peers of each.
func newDoubling(l *peerLinks) doubling {
	d := doubling{rounds: roundsOf(l.cfg.World)}
	for _, r := range d.rounds {
		d.peers = append(d.peers, l.peerAt(r.distance), l.peerAt(-r.distance))
	}
	return d
}

// begin exempts c from flow control and does the handshakes with the peers of all rounds. They run concurrently, because
// in sequence they could deadlock.
func (d *doubling) begin(ctx context.Context, l *peerLinks, c *call) error {
	c.creditFree = true
	if d.connected {
		return nil
	}
	err := parallel(ctx, len(d.peers), func(ctx context.Context, i int) error { return l.handshake(ctx, d.peers[i]) })
	d.connected = err == nil
	return err
}

// sendRound sends a payload of n elements to the rank at an offset. write fills the payload and returns its length in bytes.
// The frame has room for one more head, as in fitsOneFrame.
func sendRound(ctx context.Context, l *peerLinks, c *call, offset, n int, write func(payload []byte) int) error {
	p, size := l.peerAt(offset), headerBytes+c.payloadBytes(n)+blockHead
	frame := l.direct.lend(p.rank, size) // memory that is shared with p, or nil
	if frame == nil {
		frame = l.pool.take(size)
	}
	written := write(frame[headerBytes:])
	return l.sendChunk(ctx, p, c, frame[:headerBytes+written], 0) // It fills in the header. 0 sets no flags for the encoding.
}

// receiveRound receives a payload of n elements from the rank at an offset and passes it to read, which must not keep it.
// Stats.Late measures how late peers enter a collective. The wait counts in it only if isFirstRound is set, because only then does the
// peer send without waiting for others.
func receiveRound(ctx context.Context, l *peerLinks, c *call, offset, n int, isFirstRound bool, read func(payload []byte) error) error {
	p := l.peerAt(offset)
	m, err := l.receiveChunk(ctx, p, c, n, isFirstRound)
	if err == nil {
		err = read(m.frame[headerBytes:])
		l.recycle(p, m.frame)
	}
	if err != nil {
		return fmt.Errorf("receive from rank %d: %w", p.rank, err)
	}
	return nil
}

// segmentsUpTo returns the ranges of elements of count consecutive segments, in order. The last segment belongs to the rank at offset
// from this one. There are two pieces if the segments wrap around the end of the vector. total counts their elements.
func segmentsUpTo(cfg Config, c *call, offset, count int) (pieces []span, total int) {
	last := mod(int(cfg.Rank)+offset, cfg.World)
	first := last - count + 1
	if count > 0 && first < 0 {
		pieces = append(pieces, span{c.segments[first+cfg.World].lo, c.segments[cfg.World-1].hi})
		first = 0
	}
	if count > 0 {
		pieces = append(pieces, span{c.segments[first].lo, c.segments[last].hi})
	}
	for _, x := range pieces {
		total += x.len()
	}
	return pieces, total
}

// allGather gives every rank all segments.
func (d *doubling) allGather(ctx context.Context, l *peerLinks, c *call) error {
	if err := d.begin(ctx, l, c); err != nil {
		return err
	}
	own := c.segments[l.cfg.Rank]
	// The rank rounds its own values to the format in which they travel, so that it has the same bits as the others.
	c.wire.round(c.values[own.lo:own.hi])
	for i, r := range d.rounds {
		// The segments that are sent end with the rank's own, or just before it. Those that are received precede all that it has.
		sentPieces, elements := segmentsUpTo(l.cfg, c, -r.ownLeftOut(), r.segmentCount())
		err := sendRound(ctx, l, c, r.distance, elements, func(payload []byte) (at int) {
			for _, x := range sentPieces {
				c.wire.pack(payload[at:], c.values[x.lo:x.hi])
				at += c.elementBytes * x.len()
			}
			return at
		})
		if err != nil {
			return err
		}
		receivedPieces, elements := segmentsUpTo(l.cfg, c, -r.ranksBefore, r.segmentCount())
		err = receiveRound(ctx, l, c, -r.distance, elements, i == 0, func(payload []byte) error {
			for _, x := range receivedPieces {
				c.wire.unpack(c.values[x.lo:x.hi], payload)
				payload = payload[c.elementBytes*x.len():]
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// reduceScatter gives every rank the sums of its own segment.
func (d *doubling) reduceScatter(ctx context.Context, l *peerLinks, c *call) error {
	if err := d.begin(ctx, l, c); err != nil {
		return err
	}
	// sums starts with this rank's summands of the other segments. Its own segment starts at zero, because Finish expects the
	// sums over the other ranks only.
	sums, own := d.scratchVectors(c)[0], c.segments[l.cfg.Rank]
	clear(sums[own.lo:own.hi])
	for _, others := range []span{{0, own.lo}, {own.hi, len(sums)}} {
		if others.len() > 0 {
			if err := c.summands.Load(sums[others.lo:others.hi], others.lo); err != nil {
				return err
			}
		}
	}
	for i, r := range slices.Backward(d.rounds) {
		// The segments that allGather receives in this round are sent, and the other way round.
		sentPieces, elements := segmentsUpTo(l.cfg, c, -r.ranksBefore, r.segmentCount())
		err := sendRound(ctx, l, c, -r.distance, elements, func(payload []byte) (at int) {
			for _, x := range sentPieces {
				at += packIntegers(payload[at:], sums[x.lo:x.hi])
			}
			return at
		})
		if err != nil {
			return err
		}
		receivedPieces, elements := segmentsUpTo(l.cfg, c, -r.ownLeftOut(), r.segmentCount())
		err = receiveRound(ctx, l, c, r.distance, elements, i == len(d.rounds)-1, func(payload []byte) error {
			return addPackedToRanges(payload, sums, receivedPieces)
		})
		if err != nil {
			return err
		}
	}
	return c.summands.Finish(sums[own.lo:own.hi], own.lo)
}

// allReduce gives every rank all sums.
func (d *doubling) allReduce(ctx context.Context, l *peerLinks, c *call) error {
	if err := d.begin(ctx, l, c); err != nil {
		return err
	}
	// own has this rank's summands, and sums the sums over the ranks that it knows so far. others is the difference of the two.
	all := span{0, c.segments[l.cfg.World-1].hi}
	vectors := d.scratchVectors(c)
	own, sums, others := vectors[0], vectors[1], vectors[2]
	if err := c.summands.Load(own, 0); err != nil {
		return err
	}
	copy(sums, own)
	for i, r := range d.rounds {
		send := sums
		// In this round the sender leaves out its own data, which the receiver has already.
		if r.ownLeftOut() == 1 {
			subtract(others, sums, own)
			send = others
		}
		err := sendRound(ctx, l, c, r.distance, all.hi, func(payload []byte) int { return packIntegers(payload, send) })
		if err != nil {
			return err
		}
		err = receiveRound(ctx, l, c, -r.distance, all.hi, i == 0, func(payload []byte) error { return addPackedToRanges(payload, sums, []span{all}) })
		if err != nil {
			return err
		}
	}
	// Finish expects the sums over the other ranks only.
	subtract(others, sums, own)
	return c.summands.Finish(others, 0)
}

// scratchVectors returns three uninitialised vectors as long as the summands of c. The next call returns the same memory.
func (d *doubling) scratchVectors(c *call) (vectors [3][]int64) {
	n := c.segments[len(c.segments)-1].hi
	d.scratch = slices.Grow(d.scratch[:0], 3*n)
	for i := range vectors {
		vectors[i] = d.scratch[i*n : (i+1)*n]
	}
	return vectors
}

// subtract sets dst to a - b.
func subtract(dst, a, b []int64) {
	for i := range dst {
		dst[i] = a[i] - b[i]
	}
}

// addPackedToRanges adds the packed integers of a payload to the given ranges of sums, in order. The payload must have no others.
func addPackedToRanges(payload []byte, sums []int64, ranges []span) (err error) {
	for _, x := range ranges {
		payload, err = addPacked(sums[x.lo:x.hi], payload) // It returns the rest of the payload.
		if err != nil {
			return err
		}
	}
	if len(payload) > 0 {
		return fmt.Errorf("chunk is %d bytes too long", len(payload))
	}
	return nil
}
