package allreduce

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/metrixml/metrix/run"
)

// peerLinks is the point-to-point layer between one rank and its peers, on which all algorithms are built. It frames and
// checks messages (here and in peer.go), does the handshake (handshake.go) and controls the flow of chunks (chunks.go).
// It works over any Transport, whether or not that has TCP connections of its own (Links).
type peerLinks struct {
	cfg         Config
	transport   Transport        // may be nil if World == 1
	direct      *directTransport // transport, if it is a directTransport; otherwise nil
	pool        *pool            // spare buffers for frames
	runHash     uint64           // hash of the run id
	chunkFloats int              // floats of a full chunk
	pairWindow  int              // chunks that may be in flight to one peer if all ranks send to it; cfg.Window is for a single sender
	grantEvery  uint64           // a receiver sends a credit frame after this many consumed chunks; at most pairWindow

	prev, next *peer // the neighbours in the ring; the same one if World == 2, and nil if World == 1

	mu    sync.Mutex         // guards peers and stats
	peers map[run.Rank]*peer // created on first use
	stats Stats

	inFlight  int       // collectives, or buckets of one, that are in progress
	busySince time.Time // when inFlight last rose from 0
}

// newPeerLinks derives the chunk size and the windows from a valid cfg and the transport. It sends nothing.
func newPeerLinks(cfg Config, t Transport) (*peerLinks, error) {
	l := &peerLinks{cfg: cfg, transport: t, runHash: hash(cfg.Run), chunkFloats: cfg.ChunkBytes / floatBytes}
	l.stats.Late = make([]time.Duration, cfg.World) // Late adds up how long this rank has waited for each other one.
	if cfg.World == 1 {
		return l, nil
	}
	if t == nil {
		return nil, fmt.Errorf("ring: a world of %d ranks needs a transport", cfg.World)
	}
	l.direct, _ = t.(*directTransport)
	l.chunkFloats = min(cfg.ChunkBytes, t.MaxFrame()-headerBytes) / floatBytes
	if l.chunkFloats < 4 {
		return nil, fmt.Errorf("ring: the transport takes frames of %d bytes, but a header and 16 bytes need %d: raise max_payload of the NATS server", t.MaxFrame(), headerBytes+16)
	}
	// When all ranks send to one, they divide exchangeWindows full windows among them.
	senders := cfg.World - 1
	l.pairWindow = max(1, min(cfg.Window, exchangeWindows*cfg.Window/senders))
	// Credit is granted well before either window is used up.
	l.grantEvery = uint64(max(1, min(cfg.Window/4, l.pairWindow/2)))
	l.pool = &pool{maxSpare: 2 * cfg.Window, size: headerBytes + floatBytes*l.chunkFloats}
	// A direct transport has a pool of its own, which replaces the one above. It also wraps another transport, which is then base.
	base := t
	if l.direct != nil {
		l.pool = l.direct.pool
		base = l.direct.Transport
	}
	// The NATS transport copies each frame that it sends, so it can return the buffer to the pool.
	if overNATS, ok := base.(*natsTransport); ok {
		overNATS.pool = l.pool
	}
	l.peers = map[run.Rank]*peer{}
	l.prev, l.next = l.peerAt(-1), l.peerAt(1)
	return l, nil
}

// peerAt returns the peer offset ranks after this one, around the ring. From the first call on, abort notifies that peer.
func (l *peerLinks) peerAt(offset int) *peer {
	l.mu.Lock()
	defer l.mu.Unlock()
	rank := run.Rank(mod(int(l.cfg.Rank)+offset, l.cfg.World))
	if l.peers[rank] == nil {
		l.peers[rank] = newPeer(rank)
	}
	return l.peers[rank]
}

// awaited returns the rank whose first chunk a collective waits for, or waited for when it failed.
func (l *peerLinks) awaited() (rank run.Rank, waits bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for back := range l.cfg.World { // backwards around the ring, starting with the predecessor
		rank = run.Rank(mod(int(l.cfg.Rank)-1-back, l.cfg.World))
		p := l.peers[rank]
		// A peer has two streams of chunks: main, and returned for the sums of a pipelined all-reduce.
		if p != nil && (p.main.awaited.Load() || p.returned.awaited.Load()) {
			return rank, true
		}
	}
	return 0, false
}

// send completes the header h, writes it into the first headerBytes of frame, and sends the frame, which then belongs to the transport.
// The caller sets the fields that describe the message, including h.Sum, the payload's checksum. If body is not nil, it is appended on
// the wire without a copy, and stays the caller's. That needs a direct transport with a TCP link to the peer.
func (l *peerLinks) send(ctx context.Context, to *peer, frame, body []byte, h header) (err error) {
	h.Run, h.Generation, h.Sender = l.runHash, l.cfg.Generation, uint32(l.cfg.Rank)
	size := len(frame) + len(body) // taken first, since the transport owns the frame after Send
	encodeHeader(frame, h, size-headerBytes)
	if body == nil {
		err = l.transport.Send(ctx, to.rank, frame)
	} else {
		err = l.direct.sendParts(ctx, to.rank, frame, body)
	}
	if err != nil {
		return fmt.Errorf("send to rank %d: %w", to.rank, err)
	}
	l.count(func(s *Stats) { // count calls the function with l.stats.
		s.FramesSent++
		s.BytesSent += int64(size)
	})
	return nil
}

const (
	// abortTime bounds how long a failed rank tries to notify its peers.
	abortTime = time.Second
	// smallWorld is the largest world in which a failed rank notifies all ranks, even those with which it has not communicated. They may
	// wait for it in an exchange that it has not begun. In a larger world it notifies only its peers and the smallWorld - 1 ranks after
	// it, which saves a connection between every pair of ranks. The rest find out when all ranks are waiting.
	smallWorld = 64
)

// abort notifies the peers that this rank has failed, so that a rank that waits for it fails at once instead of when its
// context ends, and notifies its own peers in turn. An ended ctx is no failure: the caller is changing the generation. A
// received abort is forwarded unchanged, except to its origin and to the peer that sent it.
func (l *peerLinks) abort(ctx context.Context, err error) {
	if ctx.Err() != nil || l.cfg.World == 1 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTime)
	defer cancel()
	// If err is an abort from another rank, errors.As replaces cause by it, which keeps its origin and its reason.
	// origin is the rank that failed first, and via the rank that sent the abort to this one.
	cause := &abortError{origin: l.cfg.Rank, via: l.cfg.Rank, reason: err.Error()}
	errors.As(err, &cause)
	// Register the first ranks after this one as peers, so that they are notified too.
	for offset := 1; offset < min(l.cfg.World, smallWorld); offset++ {
		l.peerAt(offset)
	}
	l.mu.Lock()
	peers := slices.Collect(maps.Values(l.peers))
	l.mu.Unlock()
	for _, p := range peers {
		if p.rank == cause.via || p.rank == cause.origin {
			continue
		}
		// The payload of an abort is its reason, and the header's field Sequence has its origin.
		frame := append(make([]byte, headerBytes), cause.reason[:min(len(cause.reason), maxReason)]...)
		// The ring is dead already; a peer that cannot be notified finds out by itself.
		_ = l.send(ctx, p, frame, nil, header{Kind: kindAbort, Sequence: uint64(cause.origin), Sum: checksum(frame[headerBytes:])})
	}
}
