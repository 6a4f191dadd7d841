package allreduce

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/metrixml/metrix/run"
)

// Ring is one rank's place in the ring of one generation. One goroutine at a time runs a
// collective; all ranks run the same collectives in the same order. After the first error the ring
// is dead: every later call returns that error, and the worker needs a new generation.
//
// It has many methods, as all collectives, and the steps that they consist of, use the same peers with their credits
// and sequence numbers.
type Ring struct {
	cfg        Config
	t          Transport
	shared     *directTransport // t, if it shares memory with peers; or nil
	run        uint64           // hash of the run id
	chunk      int              // floats of a full chunk
	depth      int              // chunks of one segment that travel together
	share      int              // chunks that may be under way from one rank to another in an exchange
	grantEvery uint64           // consumed chunks for one credit frame, at most share

	prev, next *peer   // the same one if World == 2; nil if World == 1
	rounds     []round // of short collectives
	known      bool    // all peers of these have been met; owned by whoever set busy
	busy       atomic.Bool
	calls      uint64  // collectives begun; owned by whoever set busy
	spare      []int64 // for the sums of rounds; owned by whoever set busy
	dead       error   // owned by whoever set busy

	pool *pool

	mu    sync.Mutex
	peers map[run.Rank]*peer // with whom this rank has to do: its neighbours, and with an exchange all
	stats Stats
}

// New returns the ring of cfg over t, which must be the transport of the same rank and generation.
// It sends nothing: the first collective that needs a peer meets it, wherever it is in starting up.
// With World 1 the transport may be nil.
func New(cfg Config, t Transport) (*Ring, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	r := &Ring{cfg: cfg, t: t, run: hash(cfg.Run), chunk: cfg.ChunkBytes / 4}
	r.stats.Late = make([]time.Duration, cfg.World)
	if cfg.World == 1 {
		return r, nil
	}
	if t == nil {
		return nil, fmt.Errorf("ring: a world of %d ranks needs a transport", cfg.World)
	}
	r.shared, _ = t.(*directTransport)
	r.chunk = min(cfg.ChunkBytes, t.MaxFrame()-headerBytes) / 4
	if r.chunk < 4 {
		return nil, fmt.Errorf("ring: the transport takes frames of %d bytes, but a header and 16 bytes need %d: raise max_payload of the NATS server", t.MaxFrame(), headerBytes+16)
	}
	r.depth = max(1, cfg.Window/2)
	r.share = max(1, min(cfg.Window, exchangeWindows*cfg.Window/(cfg.World-1)))
	r.grantEvery = uint64(max(1, min(cfg.Window/4, r.share/2)))
	r.pool = &pool{most: cfg.Window, size: headerBytes + 4*r.chunk}
	if r.shared != nil {
		r.pool = r.shared.pool
	}
	r.peers = map[run.Rank]*peer{}
	r.prev, r.next = r.at(-1), r.at(1)
	r.rounds = roundsOf(cfg.World)
	for _, s := range r.rounds { // from now on they are told if this ring dies
		r.at(s.distance)
		r.at(-s.distance)
	}
	return r, nil
}

// at returns the peer offset ranks after this one, around the ring.
func (r *Ring) at(offset int) *peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	rank := run.Rank(mod(int(r.cfg.Rank)+offset, r.cfg.World))
	if r.peers[rank] == nil {
		r.peers[rank] = newPeer(rank)
	}
	return r.peers[rank]
}

// Busy reports whether a collective is running.
func (r *Ring) Busy() bool { return r.busy.Load() }

// Awaits returns the rank whose first chunk a collective waits for, or waited for when the ring died.
func (r *Ring) Awaits() (rank run.Rank, waits bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for o := range r.cfg.World { // from the rank before this one on
		rank = run.Rank(mod(int(r.cfg.Rank)-1-o, r.cfg.World))
		if p := r.peers[rank]; p != nil && p.awaited.Load() {
			return rank, true
		}
	}
	return 0, false
}

// Close closes the transport, which ends a collective in progress with an error.
func (r *Ring) Close() error {
	if r.t == nil {
		return nil
	}
	return r.t.Close()
}

// do runs one collective, alone, and makes its error the ring's.
func (r *Ring) do(ctx context.Context, c *call, work func(context.Context, *call) error) error {
	if !r.busy.CompareAndSwap(false, true) {
		return fmt.Errorf("ring: %v: another collective is running: one goroutine at a time uses a ring", c)
	}
	defer r.busy.Store(false)
	if r.dead != nil {
		return r.dead
	}
	r.calls++
	if err := r.attempt(ctx, c, work); err != nil {
		r.dead = &Error{Call: c.String(), Err: err}
		r.abort(ctx, err)
	}
	return r.dead
}

func (r *Ring) attempt(ctx context.Context, c *call, work func(context.Context, *call) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if c.invalid != nil {
		return c.invalid
	}
	if err := r.shared.enter(); err != nil {
		return err
	}
	defer r.shared.leave()
	return work(ctx, c)
}

// abortTime bounds how long a dying ring tries to tell its peers, and smallWorld to how many it has nothing to do with:
// they may wait for it in an exchange that it has not begun. In larger worlds these find out when all wait, and ranks
// have no connection to every other only for sums.
const (
	abortTime  = time.Second
	smallWorld = 64
)

// abort tells the ranks with whom this one has to do that this ring is dead, so that whoever waits for it fails now
// and not when its context ends, and passes it on to those who wait for him. An ended ctx is no failure: whoever
// ended it is changing the generation. What came as an abort is passed on as it is, away from where it
// came from.
func (r *Ring) abort(ctx context.Context, err error) {
	if ctx.Err() != nil || r.cfg.World == 1 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTime)
	defer cancel()
	cause := &abortError{origin: r.cfg.Rank, via: r.cfg.Rank, reason: err.Error()}
	errors.As(err, &cause)
	for o := 1; o < min(r.cfg.World, smallWorld); o++ {
		r.at(o)
	}
	r.mu.Lock()
	peers := slices.Collect(maps.Values(r.peers))
	r.mu.Unlock()
	for _, p := range peers {
		if p.rank == cause.via || p.rank == cause.origin {
			continue
		}
		frame := append(make([]byte, headerBytes), cause.reason[:min(len(cause.reason), maxReason)]...)
		// The ring is dead already; a peer that cannot be cause finds out by itself.
		_ = r.send(ctx, p, frame, nil, header{Kind: kindAbort, Sequence: uint64(cause.origin), Sum: checksum(frame[headerBytes:])})
	}
}

// send completes h, writes it into the first bytes of frame and sends that. The frame ends with body, if that is not nil, which stays
// the caller's and needs a link.
func (r *Ring) send(ctx context.Context, to *peer, frame, body []byte, h header) (err error) {
	h.Run, h.Generation, h.Sender = r.run, r.cfg.Generation, uint32(r.cfg.Rank)
	size := len(frame) + len(body) // the frame is the transport's after Send
	encodeHeader(frame, h, size-headerBytes)
	if body == nil {
		err = r.t.Send(ctx, to.rank, frame)
	} else {
		err = r.shared.sendParts(ctx, to.rank, frame, body)
	}
	if err != nil {
		return fmt.Errorf("send to rank %d: %w", to.rank, err)
	}
	r.count(func(s *Stats) { s.FramesSent, s.BytesSent = s.FramesSent+1, s.BytesSent+int64(size) })
	return nil
}
