package allreduce

import (
	"context"
	"fmt"

	"github.com/metrixml/metrix/run"
)

// exchangeWindows bounds the chunks that all ranks together have in flight to one rank in an exchange, in
// windows. With the default Config it is 32 MiB, half of what a NATS server holds for a client.
const exchangeWindows = 4

// Exchange is an all-to-all of vectors: recv[p] on this rank becomes send[own] of rank
// p, where own is the number of this rank. send and recv have one entry for each rank. send[q] on rank p
// must be as long as recv[p] on rank q, and may be empty. All ranks must pass the same
// wire. Lengths are compared, not transmitted: ranks that disagree get an error. send is only read
// and must not overlap recv, except that send[own] may be recv[own].
//
// With BFloat16 every number is rounded as by RoundBFloat16, also from send[own] to recv[own], so
// that the result does not depend on which rank owns what. A rank sends 4 or 2 bytes for each number
// straight to the rank it is for. It may have to wait while others send to others.
//
// # Rounds
//
// In round o = 1..World-1 rank r sends to r+o and receives from r-o, so that no two ranks send to
// the same one as long as they keep pace. Sending and receiving go through the rounds independently:
//
//	round   rank 0     rank 1     rank 2     rank 3
//	  1     0>1 3>0    1>2 0>1    2>3 1>2    3>0 2>3
//	  2     0>2 2>0    1>3 3>1    2>0 0>2    3>1 1>3
//	  3     0>3 1>0    1>0 2>1    2>1 3>2    3>2 0>3
//
// The ranks cannot deadlock, whatever the lengths and the window. Call (round, chunk)
// the position of a sender or a receiver, ordered by round first. A receiver that waits for a chunk
// waits for a sender at its own position or before, since that chunk has not been sent. A sender that waits
// for credit waits for a receiver strictly before it: once the receiver has consumed all chunks that were sent, less than
// a window of them is unreported, and the sender has credit. A sender and a receiver do their
// handshake at the same position, so whichever waits there waits for a side that is before it. There are
// no other waits: received chunks are stored at once, not forwarded. So positions decrease along a chain of
// waits, in which senders and receivers alternate, and the chain ends at a rank that is making progress.
func (r *Ring) Exchange(ctx context.Context, step run.Step, phase string, send, recv [][]float32, wire Wire) error {
	own, world := int(r.cfg.Rank), r.cfg.World
	leg := func(x []float32) *call { // leg returns the call that sends all of x to one rank, or receives it from one
		c := r.newCall(opExchange, step, phase, wire.size(), wire, len(x))
		c.values, c.wire, c.window = x, wire, r.links.pairWindow
		c.setOneSegment(len(x))
		return c
	}
	// This call carries no data. It only names the exchange in errors and reports wrong arguments.
	c := r.newCall(opExchange, step, phase, wire.size())
	if len(send) != world || len(recv) != world || len(send[own]) != len(recv[own]) {
		c.argsErr = fmt.Errorf("%d vectors to send and %d to receive do not fit %d ranks, or those of rank %d differ", len(send), len(recv), world, own)
	}
	for o := 1; o < world; o++ {
		r.links.peerAt(o) // registers the peer, so that it is notified if this ring dies
	}
	return r.do(ctx, c, func(ctx context.Context, l *peerLinks, _ *call) error {
		copy(recv[own], send[own])
		wire.round(recv[own])
		return sendAndReceive(ctx, func(ctx context.Context) error {
			for o := 1; o < world; o++ {
				to := l.peerAt(o)
				out := leg(send[to.rank])
				// A leg has one segment, number 0. It is sent or stored but never forwarded, so the queue of forwarded frames is nil.
				out.ownSegment = 0
				if err := sendHops(ctx, l, to, out, nil); err != nil {
					return err
				}
			}
			return nil
		}, func(ctx context.Context) error {
			for o := 1; o < world; o++ {
				from := l.peerAt(-o)
				in := leg(recv[from.rank])
				in.hops = []hop{{segment: 0}}
				// Only the peer of the first round sends as soon as it enters the exchange, so only that wait counts in Stats.Late.
				in.timesFirstWait = o == 1
				if err := receiveHops(ctx, l, from, in, nil); err != nil {
					return err
				}
			}
			return nil
		})
	})
}
