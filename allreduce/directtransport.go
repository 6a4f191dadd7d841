package allreduce

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/metrixml/metrix/run"
)

// directTransport carries frames straight to other ranks, with a transport below it that reaches everybody and
// arranges how: chunks to ranks on the same machine through shared memory, everything to ranks on others through
// connections of their own (link). What cannot go directly goes below.
//
// A rank offers each peer a lane of its own with its hellos: an anonymous file in memory, named by
// process and descriptor. A peer that can open it, and finds in it the token of the offer, is on the
// same machine and answers; chunks go as before until it does. The file has no name, so nothing stays behind
// whatever dies. For a chunk that lies in memory a note travels below, which says where. The ring writes chunks
// where the peer reads them: what lend, holds and giveBack are for. A nil transport shares nothing with anybody.
//
// A peer that cannot open the lane is on another machine. Of two such ranks the higher one listens and answers
// with the address, and the lower one connects. Each connection of the link has its own proofs:
//
//	lower rank                                 higher rank
//	offer: token, my address  ---- below ---->
//	                          <--- below ----  listening at this address
//	proof of the token        ==== link ====>
//	                          <=== link =====  proof of the token; no longer listening
//	proof that it has come    ==== link ====>
//	follow the link           ---- below ---->
//	frames                    ==== link ====>  and the same the other way
//
// So no frame can overtake another. If the connection breaks, the rest goes below; whether frames were lost
// with it the ring sees by their numbers.
type directTransport struct {
	Transport
	cfg   Config
	links *Links
	least int // frames shorter than this do not go through memory
	peers []directPeer
	pool  *pool

	ctx     context.Context // of the links
	end     context.CancelFunc
	running sync.WaitGroup // goroutines of the links

	mu     sync.Mutex
	users  int // between enter and leave
	closed bool
}

// directPeer is what this rank shares with another.
type directPeer struct {
	mu       sync.Mutex
	out, in  *lane       // written by this rank, and by the peer
	token    token       // of what this rank has offered; zero before
	accepted atomic.Bool // the peer has opened out

	link    atomic.Pointer[link]
	sending sync.Mutex // held while a frame is sent
	moved   bool       // what this rank sends goes through the link; owned by who is sending
	follows bool       // what the peer sends comes through the link; owned by who receives
}

// leastShared is the shortest frame in bytes for which a note pays.
const leastShared = 8 << 10

// Direct returns a transport that carries frames between ranks directly where it can: through shared memory
// on one machine, and with links that are not nil over TCP between machines. All else goes over t, which must be
// that of the same cfg and belongs to it from now on. Shared memory costs at most 3/2 Window + 2 times ChunkBytes
// for each peer on the machine. Where memory cannot be shared (other systems than Linux, ranks in different
// containers) ranks are as on different machines. One goroutine at a time may receive from a peer.
func Direct(t Transport, cfg Config, links *Links) Transport {
	d := &directTransport{Transport: t, cfg: cfg, links: links, least: leastShared, peers: make([]directPeer, cfg.World)}
	d.pool = &pool{most: 4 * cfg.Window, size: d.slotBytes()}
	d.ctx, d.end = context.WithCancel(context.Background())
	return d
}

// slotBytes is the room for one frame.
func (t *directTransport) slotBytes() int {
	return (min(headerBytes+t.cfg.ChunkBytes, t.MaxFrame()) + 63) &^ 63
}

// slots is how many frames can lie in a lane: a window that the peer has not consumed, and what this
// rank prepares to pass on.
func (t *directTransport) slots() int { return min(maxWindow, t.cfg.Window+t.cfg.Window/2+2) }

// enter keeps the shared memory until leave, whoever closes the transport; after Close it is ErrClosed.
func (t *directTransport) enter() error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return ErrClosed
	}
	t.users++
	return nil
}

func (t *directTransport) leave() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.users--; t.users == 0 && t.closed {
		t.free()
	}
}

// free gives all lanes back. Nobody uses them any more.
func (t *directTransport) free() {
	for i := range t.peers {
		t.peers[i].out.close()
		t.peers[i].in.close()
	}
}

// lend returns n bytes of the memory shared with a peer, for a frame that will be sent to it; nil if
// there is no room or no such memory.
func (t *directTransport) lend(to run.Rank, n int) []byte {
	if t == nil {
		return nil
	}
	p := &t.peers[to]
	if n < t.least || !p.accepted.Load() {
		return nil
	}
	slot, ok := p.out.claim(n)
	if !ok {
		return nil
	}
	return p.out.slot(slot)[:n:n]
}

// holds reports whether a frame lies in memory shared with a peer: lent for it, or received from it.
func (t *directTransport) holds(peer run.Rank, frame []byte) bool {
	if t == nil {
		return false
	}
	p := &t.peers[peer]
	p.mu.Lock()
	defer p.mu.Unlock()
	_, out := p.out.find(frame)
	_, in := p.in.find(frame)
	return out || in
}

// giveBack ends the use of a frame that was received from a peer, if it lies in shared memory.
func (t *directTransport) giveBack(from run.Rank, frame []byte) bool {
	if t == nil {
		return false
	}
	p := &t.peers[from]
	p.mu.Lock()
	defer p.mu.Unlock()
	slot, ok := p.in.find(frame)
	if ok {
		p.in.free(slot)
	}
	return ok
}

// linked reports whether frames to a peer go through a link, for which they need not lie in one piece.
func (t *directTransport) linked(to run.Rank) bool {
	if t == nil {
		return false
	}
	l := t.peers[to].link.Load()
	return l != nil && l.up.Load()
}

// encrypted reports whether frames to a peer go through an encrypted link, in which they need no checksum.
func (t *directTransport) encrypted(to run.Rank) bool {
	if !t.linked(to) {
		return false
	}
	_, is := t.peers[to].link.Load().conns[0].(*encrypted)
	return is
}

func (t *directTransport) Send(ctx context.Context, to run.Rank, frame []byte) error {
	return t.sendParts(ctx, to, frame, nil)
}

// sendParts sends a frame that ends with body, which stays the caller's.
func (t *directTransport) sendParts(ctx context.Context, to run.Rank, frame, body []byte) error {
	if err := checkPeer(to, t.cfg.Rank, t.cfg.World); err != nil {
		return err
	}
	if err := t.enter(); err != nil {
		return err
	}
	defer t.leave()
	p := &t.peers[to]
	p.sending.Lock()
	defer p.sending.Unlock()
	l := p.link.Load()
	if isHello(frame) && !p.accepted.Load() && l == nil {
		if err := t.offer(ctx, to); err != nil {
			return err
		}
	}
	if l != nil && l.up.Load() {
		sent, err := t.sendLink(ctx, to, l, frame, body)
		if sent || err != nil {
			return err
		}
	}
	if p.accepted.Load() {
		if slot, ok := p.out.find(frame); ok {
			frame = note{Kind: noteChunk, Slot: uint64(slot), Bytes: uint64(len(frame))}.encode()
		}
	}
	frame = append(frame, body...)
	if l != nil {
		addChecksum(frame)
	}
	return t.Transport.Send(ctx, to, frame)
}

// sendLink sends a frame through the link, unless that has broken.
func (t *directTransport) sendLink(ctx context.Context, to run.Rank, l *link, frame, body []byte) (sent bool, err error) {
	if p := &t.peers[to]; !p.moved {
		if err := t.Transport.Send(ctx, to, note{Kind: noteFollow}.encode()); err != nil {
			return false, err
		}
		p.moved = true
	}
	if l.write(ctx, frame, body) != nil { // then it goes below
		return false, nil
	}
	t.pool.keep(frame)
	return true, nil
}

func (t *directTransport) Receive(ctx context.Context, from run.Rank) ([]byte, error) {
	if err := checkPeer(from, t.cfg.Rank, t.cfg.World); err != nil {
		return nil, err
	}
	if err := t.enter(); err != nil {
		return nil, err
	}
	defer t.leave()
	p := &t.peers[from]
	for {
		if p.follows {
			frame, err := p.link.Load().next(ctx)
			if frame != nil || err != nil {
				return frame, err
			}
			p.follows = false // it has broken
		}
		frame, err := t.Transport.Receive(ctx, from)
		if err != nil {
			return nil, err
		}
		n, ok := decodeNote(frame)
		if !ok {
			return frame, nil
		}
		switch n.Kind {
		case noteOffer:
			err = t.answer(p, from, n)
		case noteAnswer:
			t.answered(p, n)
		case noteListening:
			t.connect(p, from, n)
		case noteFollow:
			p.follows = p.link.Load() != nil
		case noteChunk:
			if frame, err = t.fetch(p, n); err != nil {
				err = fmt.Errorf("rank %d: %w", from, err)
			}
			return frame, err
		}
		if err != nil {
			return nil, err
		}
	}
}

// offer tells a peer where it finds this rank's lane to it, and this machine. Hellos are repeated, and offers
// with them.
func (t *directTransport) offer(ctx context.Context, to run.Rank) error {
	p := &t.peers[to]
	p.mu.Lock()
	if p.token == (token{}) {
		// What cannot be shared goes another way: no error.
		if p.out, _ = newLane(t.slots(), t.slotBytes()); p.out != nil {
			p.token = p.out.token
		} else {
			_, _ = rand.Read(p.token[:]) // never fails
		}
	}
	n := note{Kind: noteOffer, Token: p.token, Host: t.links.host(), Port: uint32(t.links.connections(t.cfg.World))}
	if l := p.out; l != nil {
		n.Place, n.Slot, n.Bytes = l.place, uint64(l.slots), uint64(l.slotBytes)
	}
	p.mu.Unlock()
	return t.Transport.Send(ctx, to, n.encode())
}

// answer opens the lane of an offer and says so, or listens for the peer if that is on another machine. The
// peer that sent it has subscribed already, so that the answer reaches it. It is sent even if who receives has
// stopped waiting, for it is sent once.
func (t *directTransport) answer(p *directPeer, from run.Rank, n note) error {
	p.mu.Lock()
	if p.in == nil {
		p.in, _ = openLane(n.Place, n.Token, n.Slot, n.Bytes)
	}
	ok := p.in != nil && p.in.token == n.Token
	p.mu.Unlock()
	if !ok {
		return t.listen(p, from, n)
	}
	return t.Transport.Send(t.ctx, from, note{Kind: noteAnswer, Token: n.Token}.encode())
}

func (t *directTransport) answered(p *directPeer, n note) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.out != nil && p.out.token == n.Token {
		p.accepted.Store(true)
	}
}

// fetch returns a frame where it lies in the lane of a peer.
func (t *directTransport) fetch(p *directPeer, n note) ([]byte, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.in == nil || n.Slot >= uint64(p.in.slots) || n.Bytes > uint64(p.in.slotBytes) {
		return nil, fmt.Errorf("it left a chunk of %d bytes in slot %d of memory that this rank has not opened", n.Bytes, n.Slot)
	}
	return p.in.slot(int(n.Slot))[:n.Bytes:n.Bytes], nil
}

// Close ends the calls in progress and the links. The memory goes with the last call.
func (t *directTransport) Close() error {
	err := t.Transport.Close()
	t.end()
	t.running.Wait()
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.closed = true
		if t.users == 0 {
			t.free()
		}
	}
	return err
}
