package allreduce

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/metrixml/metrix/run"
)

// directTransport carries frames straight to other ranks. Chunks go to ranks on the same machine through shared memory, and all
// frames go to ranks on other machines through TCP connections (a link). It wraps a transport that reaches every rank, called
// "below" in this package. That transport carries the notes (control messages) that set up the direct paths, and every frame
// that cannot go directly.
//
// A hello is a frame of the ring's handshake. With its hellos, a rank offers each peer a separate lane: an anonymous file in memory,
// identified by process ID and file descriptor. The offer also has a token, which is a random value.
// A peer that can open the lane, and finds the token of the offer in it, is on the same machine and answers. Until
// then, chunks go below. The file has no name, so nothing stays behind if a process dies. For each chunk in a lane, a note
// travels below that says in which slot it is. The ring writes chunks straight into the memory where the peer reads them, by
// means of lend, holds and giveBack. A nil *directTransport shares no memory with any peer.
//
// A peer that cannot open the lane is on another machine. Of two such ranks the higher one listens and answers
// with its address, and the lower one connects. On each connection of the link, both ends prove that they know the token:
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
// With this order no frame can overtake another. If the connection breaks, the remaining frames go below. The ring sees from
// the sequence numbers whether frames were lost with the connection.
//
// This file has the lanes' part of the handshake. listen and connect (tcp.go) set up a link.
type directTransport struct {
	Transport      // the transport below
	cfg            Config
	links          *Links       // how this rank connects to other machines; nil if it must not
	minSharedBytes int          // frames of fewer bytes do not go through shared memory
	peers          []directPeer // by rank
	pool           *pool        // spare buffers for frames, which the ring uses too

	ctx            context.Context // context of the links, which Close cancels
	cancelLinks    context.CancelFunc
	linkGoroutines sync.WaitGroup // goroutines of the links

	mu          sync.Mutex // guards the next two fields
	activeCalls int        // calls that are between enter and leave
	closed      bool
}

// directPeer is what this rank shares with another.
type directPeer struct {
	mu           sync.Mutex  // guards the lanes and the token; out may be read without it once laneAccepted is set
	out, in      *lane       // lanes: this rank writes out, and the peer writes in; nil if there is none, which find and close allow
	token        token       // token of this rank's offer; zero before the first offer
	laneAccepted atomic.Bool // the peer has opened out

	link           atomic.Pointer[link] // nil until a link is being set up; it carries frames only while it is up
	sendMu         sync.Mutex           // held while a frame is sent
	sendsOnLink    bool                 // this rank's frames go through the link; guarded by sendMu
	receivesOnLink bool                 // the peer's frames come through the link; owned by the receiving goroutine
}

// minSharedFrame is the size in bytes of the shortest frame for which shared memory is worth the extra note.
const minSharedFrame = 8 << 10

// Direct returns a transport that carries frames between ranks directly where it can: through shared memory
// on one machine, and over TCP between machines unless links is nil. Everything else goes over below, which must have been made
// with the same cfg, and which the result owns from now on. Shared memory costs at most (3/2 Window + 2) times ChunkBytes
// for each peer on the machine. Where memory cannot be shared (other systems than Linux, ranks in different containers),
// ranks are treated as if they were on different machines. One goroutine at a time may receive from a peer.
func Direct(below Transport, cfg Config, links *Links) Transport {
	direct := &directTransport{Transport: below, cfg: cfg, links: links, minSharedBytes: minSharedFrame, peers: make([]directPeer, cfg.World)}
	direct.pool = &pool{maxSpare: 4 * cfg.Window, size: direct.slotBytes()}
	direct.ctx, direct.cancelLinks = context.WithCancel(context.Background())
	return direct
}

// slotBytes is the size of a lane's slot, which holds one frame.
func (t *directTransport) slotBytes() int {
	frameBytes := min(headerBytes+t.cfg.ChunkBytes, t.MaxFrame())
	return (frameBytes + laneLine - 1) &^ (laneLine - 1) // rounded up to whole cache lines, of laneLine bytes
}

// slots is the number of frames that a lane holds: a window of chunks that the peer has not consumed, and the chunks that this
// rank has prepared for forwarding. maxWindow is the largest window that a Config may have.
func (t *directTransport) slots() int { return min(maxWindow, t.cfg.Window+t.cfg.Window/2+2) }

// enter keeps the shared memory mapped until leave, even if the transport is closed meanwhile. After Close it returns ErrClosed.
func (t *directTransport) enter() error {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return ErrClosed
	}
	t.activeCalls++
	return nil
}

// leave undoes enter. The last call that leaves a closed transport releases the shared memory.
func (t *directTransport) leave() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.activeCalls--
	if t.activeCalls == 0 && t.closed {
		t.closeLanes()
	}
}

// closeLanes closes all lanes. No call may be using them any more.
func (t *directTransport) closeLanes() {
	for i := range t.peers {
		t.peers[i].out.close()
		t.peers[i].in.close()
	}
}

// lend returns n bytes of the memory shared with a peer, for a frame that will be sent to it; nil if
// there is no room or no such memory, or if the frame is too short to be worth it. The caller fills the bytes and passes them to Send,
// all between enter and leave. The peer frees the slot with giveBack.
func (t *directTransport) lend(to run.Rank, n int) []byte {
	if t == nil {
		return nil
	}
	p := &t.peers[to]
	if n < t.minSharedBytes || !p.laneAccepted.Load() {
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
	_, isLent := p.out.find(frame)
	_, isReceived := p.in.find(frame)
	return isLent || isReceived
}

// giveBack frees the slot of a frame that was received from a peer. It reports whether the frame was in shared memory.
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

// linked reports whether frames to a peer go through a link, which can send header and payload from separate buffers.
func (t *directTransport) linked(to run.Rank) bool {
	if t == nil {
		return false
	}
	l := t.peers[to].link.Load()
	return l != nil && l.isUp.Load()
}

// encrypted reports whether frames to a peer go through an encrypted link, in which they need no checksum.
func (t *directTransport) encrypted(to run.Rank) bool {
	if !t.linked(to) {
		return false
	}
	// All connections of a link are of one kind, so the first stands for all.
	_, isEncrypted := t.peers[to].link.Load().conns[0].(*encrypted)
	return isEncrypted
}

// Send sends a frame to a peer, on the path that sendParts chooses.
func (t *directTransport) Send(ctx context.Context, to run.Rank, frame []byte) error {
	return t.sendParts(ctx, to, frame, nil)
}

// sendParts sends frame followed by body as one frame. The transport owns frame from now on, but the caller keeps body. The frame
// goes through the link if that is up. Otherwise it goes below, as a note if it lies in the lane.
func (t *directTransport) sendParts(ctx context.Context, to run.Rank, frame, body []byte) error {
	if err := checkPeer(to, t.cfg.Rank, t.cfg.World); err != nil {
		return err
	}
	if err := t.enter(); err != nil {
		return err
	}
	defer t.leave()
	p := &t.peers[to]
	p.sendMu.Lock()
	defer p.sendMu.Unlock()
	peerLink := p.link.Load()
	// An offer precedes each hello, until the peer has accepted the lane or a link is being set up.
	if isHello(frame) && !p.laneAccepted.Load() && peerLink == nil {
		if err := t.offer(ctx, to); err != nil {
			return err
		}
	}
	if peerLink != nil && peerLink.isUp.Load() {
		sent, err := t.sendLink(ctx, to, peerLink, frame, body)
		if sent || err != nil {
			return err
		}
	}
	// A frame in memory from lend is in the lane already, so only a note that points to it is sent in its place.
	if p.laneAccepted.Load() {
		if slot, ok := p.out.find(frame); ok {
			frame = note{Kind: noteChunk, Slot: uint64(slot), Bytes: uint64(len(frame))}.encode()
		}
	}
	frame = append(frame, body...)
	// A frame that was prepared for an encrypted link has no checksum, but needs one below. addChecksum leaves others as they are.
	if peerLink != nil {
		addChecksum(frame)
	}
	return t.Transport.Send(ctx, to, frame)
}

// sendLink sends a frame through the link, unless that has broken. If sent is false without an error, the caller must
// send the frame below. The caller holds the peer's sendMu.
func (t *directTransport) sendLink(ctx context.Context, to run.Rank, l *link, frame, body []byte) (sent bool, err error) {
	// Before the first frame on the link, a note below tells the peer to read from the link from now on.
	if p := &t.peers[to]; !p.sendsOnLink {
		if err := t.Transport.Send(ctx, to, note{Kind: noteFollow}.encode()); err != nil {
			return false, err
		}
		p.sendsOnLink = true
	}
	if err := l.write(ctx, frame, body); err != nil { // the link has broken, so the frame goes below
		return false, nil
	}
	t.pool.keep(frame) // The buffer can now be used again.
	return true, nil
}

// Receive returns the next frame of a peer, from the link or from below. On the way it handles the notes that set up the direct paths.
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
		if p.receivesOnLink {
			frame, err := p.link.Load().next(ctx)
			if frame != nil || err != nil {
				return frame, err
			}
			p.receivesOnLink = false // the link has broken
		}
		frame, err := t.Transport.Receive(ctx, from)
		if err != nil {
			return nil, err
		}
		control, isNote := decodeNote(frame)
		if !isNote { // This is an ordinary frame.
			return frame, nil
		}
		// Only a note of a chunk yields a frame. After any other, the loop waits for the next message.
		switch control.Kind {
		case noteOffer:
			err = t.handleOffer(p, from, control)
		case noteAnswer:
			t.handleAnswer(p, control)
		case noteListening: // The peer is on another machine, and waits for this rank to connect.
			t.connect(p, from, control)
		case noteFollow: // The peer's further frames come through the link.
			p.receivesOnLink = p.link.Load() != nil
		case noteChunk:
			frame, err = t.fetch(p, control)
			if err != nil {
				err = fmt.Errorf("rank %d: %w", from, err)
			}
			return frame, err
		}
		if err != nil {
			return nil, err
		}
	}
}

// offer sends a peer the location of this rank's lane to it, and the address of this machine. An offer precedes every hello,
// so it is repeated whenever the hello is. Without a lane, the offer still needs a token, for the link.
func (t *directTransport) offer(ctx context.Context, to run.Rank) error {
	p := &t.peers[to]
	p.mu.Lock()
	if p.token == (token{}) { // This is the first offer to the peer.
		// A lane that cannot be made is no error: the chunks then take another path.
		p.out, _ = newLane(t.slots(), t.slotBytes())
		if p.out != nil {
			p.token = p.out.token
		} else {
			_, _ = rand.Read(p.token[:]) // never fails
		}
	}
	// The fields of a note are reused. In an offer, Port is the number of connections that this rank would open, Slot is the
	// number of slots of the lane, and Bytes is the size of a slot.
	n := note{Kind: noteOffer, Token: p.token, Host: t.links.ownIP(), Port: uint32(t.links.connections(t.cfg.World))}
	if p.out != nil {
		n.Place = p.out.place // the process ID and the file descriptor by which the peer opens the lane
		n.Slot = uint64(p.out.slots)
		n.Bytes = uint64(p.out.slotBytes)
	}
	p.mu.Unlock()
	return t.Transport.Send(ctx, to, n.encode())
}

// handleOffer opens the lane of the offer n, and confirms that to the peer. If the peer is on another machine, the higher of the two
// ranks listens for a link instead. The answer must not be lost, since nothing repeats it. The peer already receives from below, as it
// has sent the offer, and the answer is sent under t.ctx, so that the end of Receive's context does not stop it.
func (t *directTransport) handleOffer(p *directPeer, from run.Rank, n note) error {
	p.mu.Lock()
	if p.in == nil {
		p.in, _ = openLane(n.Place, n.Token, n.Slot, n.Bytes) // This fails if the peer is on another machine.
	}
	sharesMemory := p.in != nil && p.in.token == n.Token
	p.mu.Unlock()
	if !sharesMemory {
		return t.listen(p, from, n)
	}
	return t.Transport.Send(t.ctx, from, note{Kind: noteAnswer, Token: n.Token}.encode())
}

// handleAnswer records that the peer has opened this rank's lane. It ignores an answer with another token.
func (t *directTransport) handleAnswer(p *directPeer, n note) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.out != nil && p.out.token == n.Token {
		p.laneAccepted.Store(true)
	}
}

// fetch returns the frame that a note points to in the peer's lane, without a copy. Its slot stays taken until giveBack.
func (t *directTransport) fetch(p *directPeer, n note) ([]byte, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.in == nil || n.Slot >= uint64(p.in.slots) || n.Bytes > uint64(p.in.slotBytes) {
		return nil, fmt.Errorf("it left a chunk of %d bytes in slot %d of memory that this rank has not opened", n.Bytes, n.Slot)
	}
	return p.in.slot(int(n.Slot))[:n.Bytes:n.Bytes], nil
}

// Close ends the calls in progress and the links. The shared memory is released when the last call has returned.
func (t *directTransport) Close() error {
	err := t.Transport.Close()
	t.cancelLinks()
	t.linkGoroutines.Wait()
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.closed = true
		if t.activeCalls == 0 {
			t.closeLanes()
		}
	}
	return err
}
